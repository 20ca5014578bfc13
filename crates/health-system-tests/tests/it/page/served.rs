//! A server in the process of the test, for settings that the `node` example has no flag for.

use health_core::{Health, Reporter, ReporterSpec};
use health_http::server::ServerHandle;
use health_http::{HealthServer, HealthServiceBuilder};
use tokio::runtime::{Builder, Runtime};

/// A node without checks. Its server stops when this is dropped.
pub(super) struct Served {
    pub(super) health: Health,
    pub(super) address: String,
    _server: ServerHandle,
    runtime: Runtime,
}

impl Served {
    pub(super) fn new(
        service: impl FnOnce(HealthServiceBuilder) -> HealthServiceBuilder + Send + 'static,
    ) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let health = Health::builder().node_id("served").build();
        let entered = runtime.enter();
        let server = HealthServer::builder(&health).service(service);
        let server = server.bind("127.0.0.1:0").unwrap().serve().unwrap();
        let address = format!("http://{}", server.local_addr());
        health.start().unwrap();
        drop(entered);
        Self {
            health,
            address,
            _server: server,
            runtime,
        }
    }

    /// Registers a reporter that is healthy.
    pub(super) fn healthy(&self, spec: ReporterSpec) -> Reporter {
        let reporter = self.health.register_reporter(spec).unwrap();
        reporter.set_healthy();
        reporter
    }

    /// Registers this many healthy reporters, named `other-000` and so on.
    pub(super) fn others(&self, count: usize) -> Vec<Reporter> {
        let specs = (0..count).map(|number| ReporterSpec::new(format!("other-{number:03}")));
        specs.map(|spec| self.healthy(spec)).collect()
    }

    /// Runs `task` in the node's own runtime.
    pub(super) fn enter<T>(&self, task: impl FnOnce() -> T) -> T {
        let _entered = self.runtime.enter();
        task()
    }
}
