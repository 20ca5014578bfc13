//! Multicast DNS, in a network namespace that no packet leaves.

use std::process::Command;
use std::time::Duration;

use health_cluster::{Mdns, MemoryStore};
use health_core::CheckStatus;
use health_testkit::harness::{alone_with_network, block_on, run_command, until_async};

use super::{list, node};

const NETWORK: &str = "ip link add v0 type veth peer name v1; ip address add 192.0.2.1/24 dev v0; ip link set v0 up; ip link set v1 up";

#[test]
fn an_announced_node_is_expected_until_it_stops() {
    alone_with_network("mdns::an_announced_node_is_expected_until_it_stops", || {
        run_command(Command::new("sh").args(["-ec", NETWORK]));
        block_on(async {
            let [a, b, c] = ["a", "B.example", "c"].map(node);
            let _others = [(&c, "mail"), (&b, "shop")]
                .map(|(node, service)| Mdns::announce(node, service).unwrap());
            let cluster = crate::builder(&a)
                .interval(Duration::from_millis(20))
                .join(MemoryStore::new())
                .await
                .unwrap();
            cluster.expect_members(Mdns::announce(&a, "shop").unwrap());
            let expected = ("B.example".to_owned(), CheckStatus::Unknown, false);
            until_async("the announcement", || list(&cluster).contains(&expected)).await;
            b.stop().await;
            until_async("its withdrawal", || cluster.members().len() == 1).await;
        });
    });
}
