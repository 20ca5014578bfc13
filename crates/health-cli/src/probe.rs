//! `health probe`: probes a service once, or until it passes.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::arguments::ProbeOptions;
use crate::probe_result::ProbeResult;
use crate::target::ProbeTarget;
use crate::{clock, grpc, http_client};

const RETRY_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) async fn run(probe: &ProbeOptions) -> ProbeResult {
    let start = clock::now();
    loop {
        let result = attempt(&probe.target, probe.timeout).await;
        if result.passing || start.elapsed() >= probe.wait {
            return result;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn attempt(target: &ProbeTarget, limit: Duration) -> ProbeResult {
    let exchange = async {
        match target {
            ProbeTarget::Http { url, socket } => {
                let response = http_client::get(url, socket.as_deref()).await?;
                Ok(ProbeResult::from_http(response.status, &response.body))
            }
            ProbeTarget::Grpc { url, service } => grpc::check(url, service).await,
        }
    };
    match timeout(limit, exchange).await {
        Ok(result) => result.unwrap_or_else(|error| ProbeResult::from_error(&*error)),
        Err(_) => ProbeResult::timed_out(limit),
    }
}
