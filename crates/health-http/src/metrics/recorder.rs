//! Warns if the `metrics` facade has no recorder.

use std::ptr;
use std::time::Duration;

use health_core::Health;
use health_core::integration::emit;
use health_core::integration::util::WeakHealth;

/// How long the application has to install its recorder.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The versions of `metrics` that the features enable.
const VERSIONS: &str = match (cfg!(feature = "metrics024"), cfg!(feature = "metrics")) {
    (true, true) => "0.24 or 0.25",
    (true, false) => "0.24",
    (false, _) => "0.25",
};

/// Warns once if no recorder is installed at the end of the grace period.
pub(super) struct RecorderWarning {
    node: WeakHealth,
    /// The node's uptime at the end of the grace period; `None` afterwards.
    due: Option<Duration>,
}

impl RecorderWarning {
    pub(super) fn new(health: &Health) -> Self {
        Self {
            node: WeakHealth::new(health),
            due: Some(health.uptime() + GRACE_PERIOD),
        }
    }

    pub(super) fn log_if_due(&mut self) {
        let Some(uptime) = self.node.upgrade().map(|health| health.uptime()) else {
            return;
        };
        if self.due.take_if(|due| *due <= uptime).is_some() && !has_recorder() {
            emit::warn!(
                "the health metrics are not exported: no recorder of `metrics` {VERSIONS} is \
                 installed; the application has no exporter, or one for another version (the \
                 `metrics` feature of health-http is for 0.25, and `metrics024` for 0.24)"
            );
        }
    }
}

fn has_recorder() -> bool {
    let installed = [
        #[cfg(feature = "metrics")]
        metrics::with_recorder(|recorder| is_installed(recorder)),
        #[cfg(feature = "metrics024")]
        metrics024::with_recorder(|recorder| is_installed(recorder)),
    ];
    installed.contains(&true)
}

/// Whether `recorder` is the application's, and not the facade's placeholder.
///
/// The facade has no function for this. Its placeholder is a zero-sized static. An installed
/// recorder is boxed, so if it is zero-sized too, its address is the dangling one: its alignment.
fn is_installed<R: ?Sized>(recorder: &R) -> bool {
    size_of_val(recorder) > 0 || ptr::from_ref(recorder).addr() == align_of_val(recorder)
}

#[cfg(all(test, feature = "metrics"))]
mod tests {
    use super::*;

    #[test]
    fn a_zero_sized_recorder_is_not_mistaken_for_the_placeholder() {
        assert!(!has_recorder());

        metrics::set_global_recorder(metrics::NoopRecorder).unwrap();
        assert!(has_recorder());
    }
}
