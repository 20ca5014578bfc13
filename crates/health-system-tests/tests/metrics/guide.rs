use health_core::{Health, extension::MetricKind};
use opentelemetry::KeyValue;
use opentelemetry::metrics::{AsyncInstrument, Meter};

fn export(meter: Meter, health: &Health) -> std::io::Result<()> {
    health_http::metrics::observe(health, move |metric, read_samples| {
        let callback = move |instrument: &dyn AsyncInstrument<f64>| {
            for sample in read_samples() {
                let labels = sample.labels.into_iter().map(|(key, value)| KeyValue::new(key, value));
                instrument.observe(sample.value, &labels.collect::<Vec<_>>());
            }
        };
        let (name, help) = (metric.name, metric.help);
        if metric.kind == MetricKind::Counter {
            meter.f64_observable_counter(name).with_description(help).with_callback(callback).build();
        } else {
            meter.f64_observable_gauge(name).with_description(help).with_callback(callback).build();
        }
    })
}
