//! The tests that the check of every server must pass.

use health_checks::distributed::PubSubCheck;
use health_core::Registration;
use health_nats::{NatsCheck, NatsPubSub};
use health_testkit::conformance::{self, ServerCheck};
use health_testkit::server::Server;

use crate::start;

struct Nats;

fn url(port: u16) -> String {
    format!("nats://127.0.0.1:{port}")
}

impl ServerCheck for Nats {
    const NAME: &'static str = "nats";

    async fn start() -> Server {
        start(&[])
    }

    fn own(port: u16) -> Registration {
        NatsCheck::connect(&url(port)).unwrap().into()
    }

    fn by_name(host: &str) -> Vec<Registration> {
        let url = format!("nats://app:secret@{host}");
        vec![
            NatsCheck::connect(&url).unwrap().into(),
            PubSubCheck::new(NatsPubSub::connect(&url).unwrap()).into(),
        ]
    }

    async fn shared(port: u16) -> Vec<Registration> {
        let client = async_nats::connect(url(port)).await.unwrap();
        vec![NatsCheck::new(client).into()]
    }
}

#[test]
fn the_check_conforms_and_leaks_nothing() {
    conformance::run::<Nats>("conformance::the_check_conforms_and_leaks_nothing");
}

#[test]
fn a_hung_resolver_does_not_block_the_runtime() {
    conformance::run_with_hung_resolver::<Nats>(
        "conformance::a_hung_resolver_does_not_block_the_runtime",
    );
}
