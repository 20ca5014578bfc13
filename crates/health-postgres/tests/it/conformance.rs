//! The tests that the check of every server must pass.

use health_core::Registration;
use health_postgres::PostgresCheck;
use health_postgres::lag::{PostgresPrimary, PostgresSlots, PostgresStandby};
use health_testkit::conformance::{self, ServerCheck};
use health_testkit::lag::as_check;
use health_testkit::postgres::{self, address};
use health_testkit::server::Server;

use crate::{connect, pools};

struct Postgres;

impl ServerCheck for Postgres {
    const NAME: &'static str = "postgres";

    async fn start() -> Server {
        postgres::start().await
    }

    fn end(server: Server) {
        postgres::end(server);
    }

    fn own(port: u16) -> Registration {
        connect(port).into()
    }

    fn by_name(host: &str) -> Vec<Registration> {
        let url = format!("postgres://app@{host}/app");
        vec![
            PostgresCheck::connect(&url).unwrap().into(),
            as_check(PostgresPrimary::connect(&url, 0).unwrap()),
            as_check(PostgresStandby::connect("standby", &url).unwrap()),
            as_check(PostgresSlots::connect(&url, 0).unwrap()),
        ]
    }

    async fn shared(port: u16) -> Vec<Registration> {
        // sqlx returns a connection in the background, so a larger pool may grow at any run, which
        // looks like a leak.
        let pools = pools(&address("app", port), 1);
        pools.map(|pool| PostgresCheck::new(pool).into()).into()
    }

    async fn shared_without_reconnect(port: u16) -> Vec<Registration> {
        vec![PostgresCheck::new(postgres::client(port).await).into()]
    }
}

#[test]
fn the_check_conforms_and_leaks_nothing() {
    conformance::run::<Postgres>("conformance::the_check_conforms_and_leaks_nothing");
}

#[test]
fn a_hung_resolver_does_not_block_the_runtime() {
    conformance::run_with_hung_resolver::<Postgres>(
        "conformance::a_hung_resolver_does_not_block_the_runtime",
    );
}
