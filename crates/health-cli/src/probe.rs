//! `health probe`: probes a service once, or until it passes.

use std::time::Duration;

use tokio::time::sleep;

use crate::http_client::Client;
use crate::probe_result::ProbeResult;
use crate::target::ProbeTarget;
use crate::{clock, grpc};

const RETRY_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(crate) struct ProbeOptions {
    pub(crate) target: ProbeTarget,
    pub(crate) client: Client,
    /// How long failed attempts are retried.
    pub(crate) wait: Duration,
}

pub(crate) async fn run(probe: &ProbeOptions) -> ProbeResult {
    let start = clock::now();
    loop {
        let result = attempt(&probe.client, &probe.target).await;
        if result.passing || start.elapsed() >= probe.wait {
            return result;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn attempt(client: &Client, target: &ProbeTarget) -> ProbeResult {
    let result = match target {
        ProbeTarget::Http { url, socket } => {
            let response = client.get(url, socket.as_deref()).await;
            response.map(|it| ProbeResult::from_http(it.status, &it.body))
        }
        ProbeTarget::Grpc { url, service } => grpc::check(client, url, service).await,
    };
    result.unwrap_or_else(|error| ProbeResult::from_error(&*error))
}
