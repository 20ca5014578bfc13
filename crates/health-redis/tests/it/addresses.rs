//! A name with several addresses.

use std::net::{TcpListener, TcpStream};
use std::process::Command;

use health_checks::distributed::PubSub;
use health_redis::{RedisCheck, RedisPubSub};
use health_testkit::harness::{WAIT_LIMIT, alone_with_mounts, block_on, result, run_command};
use health_testkit::server::Server;

#[test]
fn a_silent_address_is_skipped() {
    alone_with_mounts("addresses::a_silent_address_is_skipped", || {
        let is_ready = |port| TcpStream::connect(("127.0.0.3", port)).is_ok();
        let server = Server::start_until(is_ready, |directory, port| {
            let mut command = Command::new(crate::program());
            command.args(["--bind", "127.0.0.3", "--port", &port.to_string()]);
            command.current_dir(directory);
            command
        });
        let _silent = TcpListener::bind(("127.0.0.1", server.port)).unwrap();

        for (name, content) in [
            ("hosts", "127.0.0.1 cache\n127.0.0.3 cache\n"),
            ("host.conf", "multi on\n"),
        ] {
            let file = server.directory().join(name);
            std::fs::write(&file, content).unwrap();
            run_command(
                Command::new("mount")
                    .arg("--bind")
                    .arg(file)
                    .arg(format!("/etc/{name}")),
            );
        }

        block_on(async {
            let url = format!("redis://cache:{}", server.port);
            let state = result(RedisCheck::connect(&url).unwrap()).await;
            assert!(state.is_healthy(), "{state:?}");

            let broker = RedisPubSub::connect(&url).unwrap();
            let subscribed = tokio::time::timeout(WAIT_LIMIT, broker.subscribe("topic"));
            subscribed.await.unwrap().unwrap();
        });
    });
}
