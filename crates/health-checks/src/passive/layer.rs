//! Feeds a rate check from a tower service.

use std::mem::DropGuard;
use std::pin::Pin;
use std::task::{Context, Poll};

use health_core::integration::requests::HealthResponse;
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

/// A tower service that records each HTTP request in a [`RateRecorder`], with the time until the
/// head of its response.
///
/// To create one, add the recorder to a router as a layer.
///
/// A 5xx status, an error and a panic count as errors. A cancelled request counts with its latency
/// only.
///
/// Responses from `health-http` are not recorded. Otherwise the 503 of a readiness probe would be
/// an error, and keep the node from becoming ready again.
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
        let recorder = self.recorder.clone();
        let started = recorder.now();
        // The guard records the request, even if its future is dropped.
        let mut state = DropGuard::new(RequestState::Pending, move |state| {
            let is_ok = match state {
                RequestState::Pending | RequestState::Succeeded => !std::thread::panicking(),
                RequestState::Failed => false,
                RequestState::Probe => return,
            };
            recorder.record(is_ok, recorder.now().saturating_sub(started));
        });

        let response = self.inner.call(request);
        Box::pin(async move {
            let response = response.await;
            *state = RequestState::from_result(&response);
            drop(state);
            response
        })
    }
}

/// What has become of a request.
#[derive(Clone, Copy)]
enum RequestState {
    /// There is no response yet. A request that is dropped in this state was cancelled, or its
    /// handler panicked.
    Pending,
    Succeeded,
    /// The service returned an error, or a 5xx status.
    Failed,
    /// The response comes from `health-http`, and is not recorded.
    Probe,
}

impl RequestState {
    fn from_result<B, E>(result: &Result<Response<B>, E>) -> Self {
        match result {
            Ok(response) if response.extensions().get::<HealthResponse>().is_some() => Self::Probe,
            Ok(response) if !response.status().is_server_error() => Self::Succeeded,
            _ => Self::Failed,
        }
    }
}
