//! Feeds a rate check from a tower service.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use health_core::integration::HealthResponse;
use http::Response;
use tower_layer::Layer;
use tower_service::Service;

use super::rate::RateRecorder;

impl<S> Layer<S> for RateRecorder {
    type Service = RateService<S>;

    fn layer(&self, inner: S) -> Self::Service {
        RateService {
            inner,
            recorder: self.clone(),
        }
    }
}

/// A tower service that records each HTTP request in a [`RateRecorder`], with the time until the head of its response.
///
/// To create one, add the recorder to a router as a layer.
///
/// A 5xx status, an error and a panic count as errors. A cancelled request counts with its latency only.
///
/// The responses of `health-http` are not recorded. Otherwise the 503 of a readiness probe would be an error, and keep
/// the node from becoming ready again.
#[derive(Clone, Debug)]
pub struct RateService<S> {
    inner: S,
    recorder: RateRecorder,
}

impl<S, R, B> Service<R> for RateService<S>
where
    S: Service<R, Response = Response<B>, Future: Send + 'static>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: R) -> Self::Future {
        let sample = SampleGuard {
            recorder: self.recorder.clone(),
            started: self.recorder.now(),
            is_ok: Some(true),
        };
        let response = self.inner.call(request);
        Box::pin(async move {
            let mut sample = sample;
            let response = response.await;
            sample.is_ok = match &response {
                Ok(response) if response.extensions().get::<HealthResponse>().is_some() => None,
                Ok(response) => Some(!response.status().is_server_error()),
                Err(_) => Some(false),
            };
            drop(sample);
            response
        })
    }
}

/// Records a request when it is dropped.
struct SampleGuard {
    recorder: RateRecorder,
    started: Duration,
    /// `None` for a probe, which is not recorded.
    is_ok: Option<bool>,
}

impl Drop for SampleGuard {
    fn drop(&mut self) {
        if let Some(is_ok) = self.is_ok {
            let latency = self.recorder.now().saturating_sub(self.started);
            self.recorder
                .record(is_ok && !std::thread::panicking(), latency);
        }
    }
}
