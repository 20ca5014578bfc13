//! The tests that the check of every server must pass.

use health_checks::distributed::{KeyValueCheck, PubSubCheck};
use health_core::Registration;
use health_redis::lag::{RedisPrimary, RedisReplica};
use health_redis::{RedisCheck, RedisKeyValue, RedisPubSub};
use health_testkit::conformance::{self, ServerCheck};
use health_testkit::lag::as_check;
use health_testkit::server::Server;
use redis::Client;

use crate::start;

struct Redis;

fn client(port: u16) -> Client {
    Client::open(format!("redis://127.0.0.1:{port}")).unwrap()
}

impl ServerCheck for Redis {
    const NAME: &'static str = "redis";

    async fn start() -> Server {
        start(&[])
    }

    fn own(port: u16) -> Registration {
        let check = RedisCheck::connect(&format!("redis://127.0.0.1:{port}"));
        check.unwrap().into()
    }

    fn by_name(host: &str) -> Vec<Registration> {
        let url = format!("redis://{host}");
        vec![
            RedisCheck::connect(&url).unwrap().into(),
            KeyValueCheck::new(RedisKeyValue::connect(&url).unwrap()).into(),
            PubSubCheck::new(RedisPubSub::connect(&url).unwrap()).into(),
            as_check(RedisPrimary::connect(&url, 0).unwrap()),
            as_check(RedisReplica::connect("replica", &url).unwrap()),
        ]
    }

    async fn shared(port: u16) -> Vec<Registration> {
        let manager = client(port).get_connection_manager().await.unwrap();
        let pool = deadpool_redis::Config::from_url(format!("redis://127.0.0.1:{port}"));
        let pool = pool.create_pool(Some(deadpool_redis::Runtime::Tokio1));
        vec![
            RedisCheck::new(manager).into(),
            RedisCheck::new(pool.unwrap()).into(),
        ]
    }

    async fn shared_without_reconnect(port: u16) -> Vec<Registration> {
        let client = client(port);
        let connection = client.get_multiplexed_async_connection().await.unwrap();
        vec![RedisCheck::new(connection).into()]
    }
}

#[test]
fn the_check_conforms_and_leaks_nothing() {
    conformance::run::<Redis>("conformance::the_check_conforms_and_leaks_nothing");
}

#[test]
fn a_hung_resolver_does_not_block_the_runtime() {
    conformance::run_with_hung_resolver::<Redis>(
        "conformance::a_hung_resolver_does_not_block_the_runtime",
    );
}
