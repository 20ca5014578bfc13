//! The tests that the check of every server must pass.

use health_core::Registration;
use health_mysql::lag::{MysqlHeartbeat, MysqlReplica};
use health_mysql::{ConnectionSource, MysqlCheck};
use health_testkit::conformance::{self, ServerCheck};
use health_testkit::lag::as_check;
use health_testkit::mysql::{self, address};
use health_testkit::server::Server;
use mysql_async::{Opts, OptsBuilder};

use crate::check::pooled;

struct Mysql;

impl ServerCheck for Mysql {
    const NAME: &'static str = "mysql";

    async fn start() -> Server {
        mysql::start().await
    }

    fn end(server: Server) {
        mysql::end(server);
    }

    fn own(port: u16) -> Registration {
        // Over TCP, so that its connections can be counted.
        let options = OptsBuilder::from_opts(Opts::from_url(&address("app", port)).unwrap());
        MysqlCheck::new(Opts::from(options.prefer_socket(false))).into()
    }

    fn by_name(host: &str) -> Vec<Registration> {
        let source = || ConnectionSource::connect(&format!("mysql://app@{host}/app")).unwrap();
        vec![
            MysqlCheck::new(source()).into(),
            as_check(MysqlReplica::new("replica", source())),
            as_check(MysqlHeartbeat::new("replica", source(), source(), "ops.heartbeat").unwrap()),
        ]
    }

    async fn shared(port: u16) -> Vec<Registration> {
        // A larger pool may grow, as a connection is given back a moment after its run.
        pooled(&address("app", port), 1).map(Into::into).into()
    }
}

#[test]
fn the_check_conforms_and_leaks_nothing() {
    conformance::run::<Mysql>("conformance::the_check_conforms_and_leaks_nothing");
}

#[test]
fn a_hung_resolver_does_not_block_the_runtime() {
    conformance::run_with_hung_resolver::<Mysql>(
        "conformance::a_hung_resolver_does_not_block_the_runtime",
    );
}
