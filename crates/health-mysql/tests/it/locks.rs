//! The server ends a wait for a lock, and the service's sessions keep their settings.

use health_lag::LagSource;
use health_mysql::ConnectionSource;
use health_mysql::lag::MysqlHeartbeat;
use health_testkit::mysql::{admin, end, mariadb_or_mysql, start, start_replica};
use mysql_async::Pool;
use mysql_async::prelude::Queryable;

use crate::check::sqlx;

const HAS_DEFAULTS: &str = "SELECT @@lock_wait_timeout = @@global.lock_wait_timeout \
    AND @@innodb_lock_wait_timeout = @@global.innodb_lock_wait_timeout";

#[tokio::test]
async fn a_locked_heartbeat_times_out_on_the_server_and_leaves_no_setting() {
    let primary = start().await;
    let replica = start_replica(&primary).await;
    let [url, replica_url] =
        [primary.port, replica.port].map(|port| format!("mysql://root@127.0.0.1:{port}/service"));
    let mut operator = admin(primary.port).await;
    // Only our timeout can end a wait for a row.
    operator
        .query_drop("SET GLOBAL innodb_lock_wait_timeout = 3600")
        .await
        .unwrap();

    let sqlx = sqlx(&url, 1);
    let pool = Pool::from_url(format!(
        "{url}?pool_min=1&pool_max=1&reset_connection=false"
    ))
    .unwrap();
    let assert_defaults = async || {
        let query = ::sqlx::query_scalar::<_, bool>(HAS_DEFAULTS);
        assert!(query.fetch_one(&sqlx).await.unwrap());
        let mut connection = pool.get_conn().await.unwrap();
        assert_eq!(
            connection.query_first(HAS_DEFAULTS).await.unwrap(),
            Some(true)
        );
    };

    for source in [
        ConnectionSource::connect(&url).unwrap(),
        sqlx.clone().into(),
        pool.clone().into(),
    ] {
        let replica = ConnectionSource::connect(&replica_url).unwrap();
        let heartbeat = MysqlHeartbeat::new("r", replica, source, "service.heartbeat")
            .unwrap()
            .enable_writes();

        // MySQL limits a read by its execution time.
        let blocked_read = mariadb_or_mysql("for a lock", "execution time exceeded");
        for (lock, words) in [
            ("LOCK TABLES service.heartbeat WRITE", blocked_read),
            ("FLUSH TABLES WITH READ LOCK", "for a lock"),
            (
                "BEGIN; SELECT * FROM service.heartbeat FOR UPDATE",
                "for a lock",
            ),
        ] {
            heartbeat.poll().await.unwrap();
            assert_defaults().await;

            operator.query_drop(lock).await.unwrap();
            let error = heartbeat.poll().await.unwrap_err();
            assert!(error.message().contains(words), "{lock}: {error}");
            assert_defaults().await;

            operator
                .query_drop("ROLLBACK; UNLOCK TABLES")
                .await
                .unwrap();
        }
    }

    end(replica);
    end(primary);
}
