//! Names, addresses and keys, as people save and type them.

use health_cluster::{Cluster, MemoryStore};
use health_testkit::input::padded;
use tokio::time::sleep;

use crate::{LEASE, node};

#[tokio::test(start_paused = true)]
async fn white_space_around_a_node_id_is_ignored() {
    for (name, expected) in padded("shop 0").iter().zip(padded("shop 0")) {
        let cluster = Cluster::join(&node(name), MemoryStore::new())
            .await
            .unwrap();
        cluster.expect_members([expected, "\n".to_owned()]);
        sleep(LEASE).await;

        let members = cluster.members();
        let names: Vec<_> = members.iter().map(|member| &*member.id).collect();
        assert_eq!(names, ["shop 0"]);
    }
}

#[cfg(feature = "peers")]
#[tokio::test]
async fn an_address_may_have_white_space_but_no_login() {
    let join = async |listen: &str, advertise: &str| {
        let builder = Cluster::builder(&node("a")).listen_for_peers(listen);
        builder.advertise(advertise).join(MemoryStore::new()).await
    };
    for (listen, advertise) in padded("127.0.0.1:0").iter().zip(padded("localhost:1")) {
        let members = join(listen, &advertise).await.unwrap().members();
        let address = members.first().unwrap().address.as_deref();
        assert_eq!(address, Some("localhost:1"));
    }

    for (listen, advertise) in [
        ("127.0.0.1:0", "ann:fish@localhost:1"),
        ("127.0.0.1:0", "https://ann:tuna@fish/tuna@localhost:1"),
        ("https://ann:fish@localhost", "localhost:1"),
        ("127.0.0.1:0", "redis://localhost?password=fish"),
        ("fish", "localhost:1"),
    ] {
        let error = join(listen, advertise).await.unwrap_err().to_string();
        assert!(!error.contains("fish"), "{error}");
    }
}

#[cfg(feature = "admin")]
mod audit_key {
    use health_cluster::{Store as _, keys};
    use health_core::Health;
    use health_core::integration::extensions::extension_command;
    use health_testkit::input::marked;
    use serde_json::json;

    use super::*;

    const KEY: &str = "0123456789abcdef";

    async fn member(name: &str, key: impl AsRef<[u8]>, store: &MemoryStore) -> Health {
        let health = node(name);
        let builder = crate::builder(&health).audit_key(key);
        builder.join(store.clone()).await.unwrap();
        health
    }

    async fn verifies(key: impl AsRef<[u8]>, store: &MemoryStore) -> bool {
        let health = member("verifier", key, store).await;
        let command = extension_command(&health, "audit-verify").unwrap();
        let is_intact = command.run("ann", json!({})).await.is_ok();
        health.stop().await;
        is_intact
    }

    #[tokio::test(start_paused = true)]
    async fn a_key_is_the_same_however_it_is_saved() {
        for saved in marked(&format!("{KEY}\r\n")) {
            let store = MemoryStore::new();
            let _writer = member("writer", saved, &store).await;
            sleep(LEASE * 3).await;

            assert!(verifies(KEY, &store).await);
            assert!(!verifies(KEY.to_uppercase(), &store).await);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_entry_that_was_signed_with_the_bytes_of_the_file_verifies() {
        let [utf8, utf16, _] = marked(&format!("{KEY}\r\n"));
        for (saved, key_id, mac) in [
            (
                utf8,
                "28e98995",
                "7e80223dc16aed8b52d846172e46e7271c6d822126755dcf91a565a55b0b8517",
            ),
            (
                KEY.into(),
                "28e98995",
                "7e80223dc16aed8b52d846172e46e7271c6d822126755dcf91a565a55b0b8517",
            ),
            (
                utf16,
                "d379a9e6",
                "f3909d064ebe626fb4c675660992424ccb011c403e84ebadffaafc6ff835d8b0",
            ),
            (
                format!("{KEY}\n").into(),
                "048ac241",
                "1860883f4493758f19f6a4c0704c7fcecc32937009c359f1a53edfe89851b227",
            ),
        ] {
            let entries = json!([{
                "number": 1, "id": "1", "unix_ms": 0, "member": "a", "who": "ann",
                "what": "step-down", "result": "done",
                "summary": {"action": "", "subject": "", "outcome": ""},
                "key_id": key_id, "previous": "", "mac": mac,
            }]);
            let store = MemoryStore::new();
            let key = format!("{}0000000000", keys::AUDIT);
            store
                .put(&key, None, entries.to_string().as_bytes())
                .await
                .unwrap();

            assert!(verifies(saved, &store).await, "{key_id}");
            assert!(!verifies(KEY.to_uppercase(), &store).await);
        }
    }
}
