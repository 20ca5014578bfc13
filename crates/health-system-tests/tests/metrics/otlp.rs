//! The function of the guide, with the OpenTelemetry SDK and its exporter for OTLP over HTTP.

use std::sync::mpsc::{Receiver, channel};

use axum::Router;
use axum::routing::post;
use opentelemetry::metrics::MeterProvider;
use opentelemetry_otlp::{MetricExporter, Protocol, WithExportConfig};
use opentelemetry_sdk::metrics::SdkMeterProvider;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use super::{DB_HEALTHY, LAG, Node, READY, Samples, series};

include!(concat!(env!("OUT_DIR"), "/opentelemetry.rs"));

/// Starts an OTLP receiver. Returns its URL and the bodies of the requests.
fn start_receiver(runtime: &Runtime) -> (String, Receiver<String>) {
    let (sender, bodies) = channel();
    let receive = post(async move |body: String| sender.send(body).unwrap());
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = format!("http://{}/v1/metrics", listener.local_addr().unwrap());
    let app = Router::new().route("/v1/metrics", receive);
    runtime.spawn(axum::serve(listener, app).into_future());
    (url, bodies)
}

/// The samples of the latest request.
fn latest(bodies: &Receiver<String>) -> Samples {
    let request: Value = serde_json::from_str(&bodies.try_iter().last().unwrap()).unwrap();
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let mut samples = Samples::new();
    for metric in items(&request["resourceMetrics"][0]["scopeMetrics"][0]["metrics"]) {
        let (kind, data) = if metric["sum"]["isMonotonic"] == true {
            ("counter", &metric["sum"])
        } else {
            ("gauge", &metric["gauge"])
        };
        for point in items(&data["dataPoints"]) {
            let label = |attribute: &Value| {
                format!(
                    "{}={}",
                    attribute["key"].as_str().unwrap(),
                    attribute["value"]["stringValue"]
                )
            };
            let labels = items(&point["attributes"]).iter().map(label).collect();
            let key = series(kind, metric["name"].as_str().unwrap(), labels);
            samples.insert(key, point["asDouble"].as_f64().unwrap());
        }
    }
    samples
}

#[test]
fn the_receiver_gets_the_series_of_the_endpoint() {
    // The exporter's HTTP client needs one if another crate has enabled its TLS.
    #[expect(deprecated, reason = "ring builds faster than aws-lc-rs")]
    let _ = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
    let runtime = Runtime::new().unwrap();
    let (url, bodies) = start_receiver(&runtime);
    let exporter = MetricExporter::builder()
        .with_http()
        .with_protocol(Protocol::HttpJson);
    let exporter = exporter.with_endpoint(url).build().unwrap();
    let provider = SdkMeterProvider::builder()
        .with_periodic_exporter(exporter)
        .build();
    let flush = || {
        provider.force_flush().unwrap();
        latest(&bodies)
    };

    // Before the runtime and all extensions.
    let health = Health::new();
    export(provider.meter("health"), &health).unwrap();
    runtime.block_on(async {
        let node = Node::start(&health).await;
        node.assert_is_exported(flush).await;
        let samples = flush();
        assert_eq!(
            [samples[READY], samples[DB_HEALTHY], samples[LAG]],
            [1.0, 1.0, 1.5]
        );

        node.remove_check_and_follower(&health);
        let samples = flush();
        assert_eq!([samples.get(DB_HEALTHY), samples.get(LAG)], [None, None]);
        node.assert_is_exported(flush).await;

        node.shutdown.request("the test is over");
        let _report = node.shutdown.run().await;
    });
    provider.shutdown().unwrap();
    assert_eq!(latest(&bodies)[READY], 0.0);
}
