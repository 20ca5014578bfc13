//! A primary whose commits wait for a synchronous standby takes no writes.

use health_core::CheckState;
use health_postgres::PostgresCheck;
use health_testkit::assertions::failed_with;
use health_testkit::harness::Monitored;
use health_testkit::postgres::{address, admin, client, end, start, start_standby};

use crate::{run, set};

#[tokio::test]
async fn commits_need_their_synchronous_standbys() {
    const TOO_FEW: Option<&str> = Some("too few synchronous standbys");
    let primary = start().await;
    let standby = start_standby(&primary);
    let admin = admin(primary.port).await;
    let checks = ["app", "postgres"].map(|user| {
        Monitored::start(
            PostgresCheck::connect(&address(user, primary.port))
                .unwrap()
                .expect_writable(),
        )
    });
    let expect = async |failure: Option<&str>| {
        for check in &checks {
            match failure {
                Some(words) => {
                    check
                        .run_until(words, |state| failed_with(state, words))
                        .await
                }
                None => check.run_until("writes", CheckState::is_healthy).await,
            };
        }
    };
    for (names, failure) in [
        ("other", TOO_FEW),
        (r#"ANY 1 (other, "WalReceiver")"#, None),
        ("ANY 2 (other, walreceiver)", TOO_FEW),
        ("other, walreceiver", None),
        ("FIRST 2 (*)", TOO_FEW),
        ("*", None),
    ] {
        set(&admin, "synchronous_standby_names", names).await;
        expect(failure).await;
    }

    standby.suspend();
    let app = client(primary.port).await;
    tokio::join!(run(&app, "CREATE TABLE hangs ()"), async {
        expect(Some("a commit keeps waiting")).await;
        standby.resume();
    });
    expect(None).await;

    end(standby);
    expect(TOO_FEW).await;
    set(&admin, "synchronous_commit", "local").await;
    expect(None).await;
    for check in checks {
        check.stop().await;
    }
    end(primary);
}
