//! A primary and its standby swap their roles.

use std::time::Duration;

use health_postgres::lag::PostgresPrimary;
use health_testkit::lag::{Pager, Polled};
use health_testkit::postgres::{admin, admin_address, end, restart_as_standby, start};
use health_testkit::proxy::Proxy;
use health_testkit::server::PASSWORD;

use crate::lag::{primary_source, start_streaming_standby, write};
use crate::{run, set};

#[tokio::test]
async fn a_switchover_is_silent_until_the_former_primary_applies_nothing() {
    let mut first = start().await;
    let second = start_streaming_standby(&first).await;
    let (to_primary, port) = Proxy::start(first.port, Duration::ZERO);
    let source = PostgresPrimary::connect(&admin_address(port), 1).unwrap();
    let mut pager = Pager::older_than_its_limit(source).await;

    let upstream = format!(
        "host=127.0.0.1 port={} user=postgres password={PASSWORD} application_name=former",
        second.port
    );
    set(&admin(first.port).await, "primary_conninfo", &upstream).await;
    restart_as_standby(&mut first);
    let on_second = admin(second.port).await;
    run(&on_second, "SELECT pg_promote()").await;
    write(&on_second, 1).await;
    // The first poll of the new primary must list the former one.
    Polled::new("former", primary_source(&second))
        .caught_up()
        .await;
    to_primary.move_to(second.port);
    pager.check_says("healthy: former").await;
    pager.assert_quiet();

    run(&admin(first.port).await, "SELECT pg_wal_replay_pause()").await;
    write(&on_second, 100).await;
    let messages = pager.receives(&["former lag firing"]).await;
    assert!(messages[0].contains("critical"), "{messages:?}");
    end(first);
    end(second);
}
