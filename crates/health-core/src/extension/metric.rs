//! Metrics as plain data, so that an extension needs no metrics library.

/// A metric family in the Prometheus data model.
///
/// # Examples
///
/// ```
/// use health_core::extension::Metric;
///
/// let depth = Metric::gauge("queue_depth", "Jobs that wait.")
///     .series(["queue"], [(["mail"], 3.0), (["sms"], 0.0)]);
/// assert_eq!(depth.samples[0].labels, [("queue", "mail".to_owned())]);
/// ```
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Metric {
    /// The name, such as `queue_depth`.
    pub name: &'static str,
    /// A sentence that describes the metric.
    pub help: &'static str,
    /// Gauge or counter.
    pub kind: MetricKind,
    /// The current value of each series.
    pub samples: Vec<MetricSample>,
}

/// The type of a [`Metric`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MetricKind {
    /// A value that rises and falls.
    Gauge,
    /// A value that only rises.
    Counter,
}

/// The current value of one series.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct MetricSample {
    /// The names and values of the labels.
    pub labels: Vec<(&'static str, String)>,
    /// The value.
    pub value: f64,
}

impl Metric {
    /// Creates a gauge, for a value that rises and falls. Add samples with [`value`](Self::value)
    /// or [`series`](Self::series).
    pub fn gauge(name: &'static str, help: &'static str) -> Self {
        Self {
            name,
            help,
            kind: MetricKind::Gauge,
            samples: Vec::new(),
        }
    }

    /// Creates a counter, for a value that only rises. By convention its name ends with `_total`.
    pub fn counter(name: &'static str, help: &'static str) -> Self {
        Self {
            kind: MetricKind::Counter,
            ..Self::gauge(name, help)
        }
    }

    /// Adds the sample of a metric without labels.
    pub fn value(self, value: impl Into<f64>) -> Self {
        self.series([], [([""; 0], value.into())])
    }

    /// Adds a sample for each item of `series`: the values of the `labels`, and the value of the
    /// sample.
    pub fn series<const N: usize>(
        mut self,
        labels: [&'static str; N],
        series: impl IntoIterator<Item = ([impl Into<String>; N], f64)>,
    ) -> Self {
        let samples = series.into_iter().map(|(values, value)| MetricSample {
            labels: labels.into_iter().zip(values.map(Into::into)).collect(),
            value,
        });
        self.samples.extend(samples);
        self
    }
}
