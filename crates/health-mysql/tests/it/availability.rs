//! A server that responds, but refuses queries or blocks writes, is not healthy.

use health_core::{CheckExt, CheckState};
use health_mysql::MysqlCheck;
use health_testkit::assertions::{assert_failed_with, failed_with};
use health_testkit::harness::Monitored;
use health_testkit::mysql::{self, admin, start, start_replica, start_with};
use health_testkit::server::free_port;
use mysql_async::prelude::Queryable;

use crate::check::connect;

#[tokio::test]
async fn on_mariadb_a_galera_node_that_refuses_queries_is_unhealthy() {
    let listen = format!(
        "--wsrep-provider-options=gcache.size=1M;pc.wait_prim=false;pc.announce_timeout=PT0.1S;\
         gmcast.listen_addr=tcp://127.0.0.1:{}",
        free_port()
    );
    let arguments = vec![
        "--wsrep-on",
        "--wsrep-provider=/usr/lib/galera/libgalera_smm.so",
        "--wsrep-cluster-address=gcomm://",
        "--wsrep-node-address=127.0.0.1",
        "--binlog-format=ROW",
        listen.leak(),
    ];
    let node = start_with(1, arguments.leak());
    let mut admin = admin(node.port).await;
    let check = MysqlCheck::connect(&format!("mysql://root@127.0.0.1:{}", node.port));
    let monitored = Monitored::start(check.unwrap().thresholds(1, 1));

    let join_lost_peer = format!(
        "wsrep_cluster_address = 'gcomm://127.0.0.1:{}'",
        free_port()
    );
    for (setting, words) in [
        ("wsrep_reject_queries = ALL", "wsrep_reject_queries"),
        (&join_lost_peer, "is a Galera node without quorum"),
    ] {
        admin
            .query_drop("SET GLOBAL wsrep_reject_queries = NONE")
            .await
            .unwrap();
        monitored
            .run_until("the node", CheckState::is_healthy)
            .await;

        admin
            .query_drop(format!("SET GLOBAL {setting}"))
            .await
            .unwrap();
        monitored
            .run_until(words, |state| failed_with(state, words))
            .await;
        admin
            .query_drop("SELECT * FROM mysql.db")
            .await
            .unwrap_err();
    }

    monitored.stop().await;
}

#[tokio::test]
async fn a_primary_that_waits_for_a_semi_synchronous_replica_takes_no_writes() {
    let primary = start().await;
    let replica = start_replica(&primary).await;
    let mut on_primary = admin(primary.port).await;
    let monitored = Monitored::start(connect(primary.port).expect_writable().thresholds(1, 1));
    monitored.run_until("writes", CheckState::is_healthy).await;

    mysql::enable_semi_sync_on_primary(&mut on_primary).await;
    assert_failed_with(&*monitored.run_now().await, "semi-synchronous");

    mysql::enable_semi_sync_on_replica(&mut admin(replica.port).await).await;
    monitored
        .run_until("the replica", CheckState::is_healthy)
        .await;

    // A suspended replica stays connected.
    replica.suspend();
    let (written, ()) = tokio::join!(on_primary.query_drop("CREATE DATABASE blocked"), async {
        monitored
            .run_until("the wait", |state| failed_with(state, "semi-synchronous"))
            .await;
        replica.resume();
    });
    written.unwrap();
    monitored.run_until("writes", CheckState::is_healthy).await;
    monitored.stop().await;
}
