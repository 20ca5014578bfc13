//! Stops the code of `docs/recipes/chat.md` while its client is behind with reading.

use axum::Router;
use axum::extract::WebSocketUpgrade;
use axum::routing::any;
use health_core::Health;
use health_shutdown::Shutdown;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::sync::{broadcast, mpsc};
use tokio::time::{Duration, sleep};

use super::{start, time_stop};

mod recipe {
    include!(concat!(env!("OUT_DIR"), "/chat.rs"));
}

type Jobs = mpsc::Sender<String>;

async fn enqueue(jobs: &Jobs, text: &str) {
    jobs.send(text.to_owned()).await.unwrap();
}

/// Starts a chat with one client, whose connection is full.
async fn start_chat() -> (Shutdown, DuplexStream, mpsc::Receiver<String>) {
    let (jobs, stored) = mpsc::channel(1);
    let room = broadcast::Sender::new(16);
    let news = room.clone();
    let join = async |upgrade: WebSocketUpgrade, stop| {
        upgrade.on_upgrade(|socket| recipe::chat(socket, stop, jobs, room))
    };
    let (shutdown, clients) = start(Router::new().route("/", any(join)), &Health::new());
    let client = clients.open_socket().await;

    sleep(Duration::from_secs(1)).await;
    news.send("x".repeat(100_000)).unwrap();
    (shutdown, client, stored)
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_a_client_begins_when_the_close_frame_is_sent() {
    let (shutdown, mut client, mut stored) = start_chat().await;

    let reply = async {
        // The drain delay takes 5 s of this.
        sleep(Duration::from_millis(6_500)).await;
        let mut received = Vec::new();
        while !received.ends_with(b"please reconnect") {
            assert!(client.read_buf(&mut received).await.unwrap() > 0);
        }
        sleep(Duration::from_secs(1)).await;
        let _ = client.write_all(b"\x81\x87\0\0\0\0crossed").await;
    };
    tokio::join!(time_stop(&shutdown, 0), reply);
    assert_eq!(stored.try_recv().as_deref(), Ok("crossed"));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_delays_the_stop_by_4_s() {
    let (shutdown, _client, _stored) = start_chat().await;
    assert_eq!(time_stop(&shutdown, 0).await, (9, 9));
}
