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
            is_ok: true,
            is_probe: false,
        };
        let response = self.inner.call(request);
        Box::pin(async move {
            let mut sample = sample;
            let response = response.await;
            sample.is_ok = response
                .as_ref()
                .is_ok_and(|response| !response.status().is_server_error());
            sample.is_probe = response
                .as_ref()
                .is_ok_and(|response| response.extensions().get::<HealthResponse>().is_some());
            drop(sample);
            response
        })
    }
}

/// Records a request when it is dropped.
struct SampleGuard {
    recorder: RateRecorder,
    started: Duration,
    is_ok: bool,
    is_probe: bool,
}

impl Drop for SampleGuard {
    fn drop(&mut self) {
        if self.is_probe {
            return;
        }
        let latency = self.recorder.now().saturating_sub(self.started);
        self.recorder
            .record(self.is_ok && !std::thread::panicking(), latency);
    }
}
