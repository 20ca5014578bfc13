//! `health probe`: probes a service once, or until it passes.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::arguments::Probe;
use crate::target::Target;
use crate::verdict::Verdict;
use crate::{clock, grpc, http_client};

const PAUSE: Duration = Duration::from_millis(250);

pub(crate) async fn run(probe: &Probe) -> Verdict {
    let start = clock::now();
    loop {
        let verdict = attempt(&probe.target, probe.timeout).await;
        if verdict.passing || start.elapsed() >= probe.wait {
            return verdict;
        }
        sleep(PAUSE).await;
    }
}

async fn attempt(target: &Target, limit: Duration) -> Verdict {
    let answer = async {
        match target {
            Target::Http { url, socket } => {
                let response = http_client::get(url, socket.as_deref()).await?;
                Ok(Verdict::of_http(response.status, &response.body))
            }
            Target::Grpc { url, service } => grpc::check(url, service).await,
        }
    };
    match timeout(limit, answer).await {
        Ok(answer) => answer.unwrap_or_else(|failure| Verdict::failed(&*failure)),
        Err(_) => Verdict::late(limit),
    }
}
