//! Addresses as people type them.

use health_redis::RedisCheck;
use health_testkit::input::{assert_refuses_urls, padded};
use health_testkit::tls::passes;

use crate::{start, url};

#[test]
fn a_password_that_would_become_the_host_is_refused() {
    assert_refuses_urls(
        RedisCheck::connect,
        &[
            "redis://:tuna@fish/tuna@cache",
            "redis://:tuna@fish?tuna@cache",
            "redis://:tuna@fish#tuna@cache",
            "redis://:tuna@fish?tunassl=1@cache",
            "redis://app:12#fish@cache",
        ],
    );

    for url in [
        "redis://:tuna%40fish%2F@cache",
        "redis+unix:///run/redis@1.sock?pass=a@b",
        "unix:/run/redis@1.sock",
    ] {
        drop(RedisCheck::connect(url).unwrap());
    }
}

#[tokio::test]
async fn white_space_around_an_address_is_ignored() {
    let server = start(&[]);
    for url in padded(&url(&server)) {
        passes(RedisCheck::connect(&url).unwrap()).await;
    }
}
