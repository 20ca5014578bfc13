//! Addresses as people type them.

use health_etcd::EtcdCheck;
use health_testkit::input::{assert_refuses_urls, padded};
use health_testkit::tls::passes;

use crate::start;

#[test]
fn a_password_that_would_become_the_host_is_refused() {
    assert_refuses_urls(
        EtcdCheck::connect,
        &[
            "http://root:tuna@fish:1,tuna:fish@etcd:2379",
            "http://root:12,tuna:fish@etcd:2379",
            "https://root:12?tuna=fish@etcd:2379",
            "http://root:tuna@fish:1/tuna@etcd:2379",
        ],
    );

    for url in [
        "http://root:tuna%40fish%2C@etcd:2379",
        "http://root:tuna@a:1,root:tuna@b:1",
    ] {
        drop(EtcdCheck::connect(url).unwrap());
    }
}

#[tokio::test]
async fn white_space_around_an_address_is_ignored() {
    let server = start(&[]);
    for url in padded(&format!("http://127.0.0.1:{0}, 127.0.0.1:{0}", server.port)) {
        passes(EtcdCheck::connect(&url).unwrap()).await;
    }
}
