//! Addresses as people type them.

use health_nats::NatsCheck;
use health_testkit::input::{assert_refuses_urls, padded};
use health_testkit::tls::passes;

use crate::{start, url};

#[test]
fn a_password_that_would_become_the_host_is_refused() {
    assert_refuses_urls(
        NatsCheck::connect,
        &[
            "nats://app:tuna@fish/tuna@broker",
            "nats://app:tuna@fish#tuna@broker",
            "nats://app:tuna@fish,tuna@broker",
            "nats://app:12,fish@broker",
            "nats://tuna/fish@broker",
        ],
    );

    for url in [
        "nats://app:tuna%40fish%2C@broker",
        "nats://app:tuna@a,app:tuna@b",
        "nats://app:tuna@a,nats://fish@b",
    ] {
        drop(NatsCheck::connect(url).unwrap());
    }
}

#[tokio::test]
async fn white_space_around_an_address_is_ignored() {
    let server = start(&[]);
    for url in padded(&format!("{0}, {0}", url(&server))) {
        passes(NatsCheck::connect(&url).unwrap()).await;
    }
}
