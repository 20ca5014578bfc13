//! `health probe`: probes a service once, or until it passes.

use std::time::Duration;

use tokio::time::sleep;

use crate::http_client::Client;
use crate::probe_result::ProbeResult;
use crate::report::Body;
use crate::target::{ProbeTarget, Transport};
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
    let result = if target.transport == Transport::Grpc {
        grpc::check(client, &target.url).await
    } else {
        let response = client.get(&target.url, &target.transport).await;
        response.map(|response| ProbeResult::from_http(response.status, &Body::of(&response)))
    };
    result.unwrap_or_else(|error| ProbeResult::failing(error.to_string()))
}
