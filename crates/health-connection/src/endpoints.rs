//! Connects to one of several hosts or addresses.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::time::timeout;

use crate::error::{ErrorKind, ServerError};
use crate::responses::{count_as_response, on_response};

/// The head start of an endpoint over the next one, as in Happy Eyeballs (RFC 8305).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Returns the first connection that succeeds. The caller sets the timeout. Cancel safe.
///
/// Endpoints are tried in order. An attempt starts when the previous one has failed or has taken
/// 250 ms. While an endpoint is silent, those that failed are tried again each second.
///
/// # Errors
///
/// Fails if each endpoint has failed, or if one has a permanent error and the rest is silent. The
/// error of a server is preferred to that of an unreachable endpoint.
pub async fn connect_to_any<'a, E, C, F>(
    endpoints: &'a [E],
    connect: impl Fn(&'a E) -> F,
) -> Result<C, ServerError>
where
    F: Future<Output = Result<C, ServerError>>,
{
    let mut waiting: VecDeque<_> = endpoints.iter().collect();
    let mut failed = VecDeque::new();
    let has_response = &AtomicBool::new(false);
    let mut is_retry = false;
    let mut attempts = FuturesUnordered::new();
    let mut reason = ServerError::new(ErrorKind::Unreachable);
    loop {
        if let Some(endpoint) = waiting.pop_front() {
            let attempt = connect(endpoint);
            // The responses of an endpoint that keeps failing would excuse a silent one.
            let observe = move || {
                has_response.fetch_or(!is_retry, Ordering::Relaxed);
            };
            attempts.push(async move { (endpoint, on_response(pin!(attempt), observe).await) });
        }

        let delay = if waiting.is_empty() {
            RETRY_DELAY
        } else {
            ATTEMPT_DELAY
        };
        let mut next = pin!(timeout(delay, attempts.next()));
        let next = poll_fn(|cx| {
            let poll = next.as_mut().poll(cx);
            // The timers and the failed attempts wake the task too.
            count_as_response(poll.is_ready() || has_response.swap(false, Ordering::Relaxed));
            poll
        });
        match next.await {
            Ok(Some((_, Ok(connection)))) => return Ok(connection),
            Ok(Some((endpoint, Err(error)))) => {
                failed.push_back(endpoint);
                reason = std::cmp::max_by_key(reason, error, relevance);
            }
            Ok(None) => return Err(reason),
            Err(_) if !waiting.is_empty() => {}
            Err(_) if reason.kind().is_permanent() => return Err(reason),
            Err(_) => {
                is_retry = true;
                waiting.append(&mut failed);
            }
        }
    }
}

fn relevance(error: &ServerError) -> u8 {
    match error.kind() {
        ErrorKind::Refused | ErrorKind::Unreachable => 0,
        kind if kind.is_permanent() => 2,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock;

    #[tokio::test(start_paused = true)]
    async fn one_bad_endpoint_does_not_hide_the_others() {
        for (endpoints, expected) in [
            (["first", "second"], Ok("first")),
            (["down", "second"], Ok("second")),
            (["denies", "second"], Ok("second")),
            (["silent", "second"], Ok("second")),
            (["silent", "starting"], Ok("starting")),
            (["silent", "denies"], Err(ErrorKind::Credentials)),
            (["starting", "down"], Err(ErrorKind::NotReady)),
        ] {
            let started = clock::now() + RETRY_DELAY * 3;
            let result = connect_to_any(&endpoints, |&endpoint| async move {
                Err(ServerError::new(match endpoint {
                    "silent" => std::future::pending().await,
                    "down" => ErrorKind::Refused,
                    "denies" => ErrorKind::Credentials,
                    "starting" if clock::now() < started => ErrorKind::NotReady,
                    _ => return Ok(endpoint),
                }))
            });
            let result = result.await.map_err(|error| error.kind().clone());
            assert_eq!(result, expected, "{endpoints:?}");
        }
    }
}
