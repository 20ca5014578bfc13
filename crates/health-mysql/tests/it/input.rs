//! Addresses as people type them.

use health_mysql::MysqlCheck;
use health_testkit::input::assert_refuses_urls;

#[test]
fn a_password_that_would_become_the_host_is_refused() {
    assert_refuses_urls(
        MysqlCheck::connect,
        &[
            "mysql://app:tuna@fish/tuna@db/shop",
            "mysql://app:tuna@fish#tuna@db/shop",
            "mysql://app:tuna@fish?tuna=fish@db/shop",
            "mysql://app:12/fish@db/shop",
        ],
    );

    for url in [
        "mysql://app:tuna%40fish%2F@db/shop",
        "mysql://app:tuna@db/shop?socket=/run/mysql@1.sock",
    ] {
        drop(MysqlCheck::connect(url).unwrap());
    }
}
