//! The tests that the check of every server must pass.

use health_checks::distributed::KeyValueCheck;
use health_core::Registration;
use health_etcd::{EtcdCheck, EtcdKeyValue};
use health_testkit::conformance::{self, ServerCheck};
use health_testkit::server::Server;

use crate::{start, wait_for_leader};

struct Etcd;

fn endpoint(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

impl ServerCheck for Etcd {
    const NAME: &'static str = "etcd";

    async fn start() -> Server {
        let server = start(&[]);
        wait_for_leader(&server).await;
        server
    }

    fn own(port: u16) -> Registration {
        EtcdCheck::connect(&endpoint(port)).unwrap().into()
    }

    fn by_name(host: &str) -> Vec<Registration> {
        let endpoint = format!("{host}:2379");
        vec![
            EtcdCheck::connect(&endpoint).unwrap().into(),
            KeyValueCheck::new(EtcdKeyValue::connect(&endpoint).unwrap()).into(),
        ]
    }

    async fn shared(port: u16) -> Vec<Registration> {
        let client = etcd_client::Client::connect([endpoint(port)], None);
        vec![EtcdCheck::new(client.await.unwrap()).into()]
    }
}

#[test]
fn the_check_conforms_and_leaks_nothing() {
    conformance::run::<Etcd>("conformance::the_check_conforms_and_leaks_nothing");
}

#[test]
fn a_hung_resolver_does_not_block_the_runtime() {
    conformance::run_with_hung_resolver::<Etcd>(
        "conformance::a_hung_resolver_does_not_block_the_runtime",
    );
}
