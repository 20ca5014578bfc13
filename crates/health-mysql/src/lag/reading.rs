//! Adds the state of a replication channel to its positions.

use std::time::Duration;

use health_core::integration::util::HumanDuration;
use health_lag::{FollowerReading, Sample, SourceError};

use super::reset::SKIPPED;
use crate::replication::Channel;

/// The reading of a channel. `upstream` is the channel of a primary that is itself a replica.
pub(super) fn reading(
    name: &str,
    sample: Result<Sample, SourceError>,
    channel: &Channel,
    upstream: Option<&Channel>,
) -> FollowerReading {
    let sample = sample.map(|sample| {
        sample
            .unproven(sample.is_unproven() || upstream.is_some())
            .stopped(!(channel.runs() && upstream.is_none_or(Channel::runs)))
    });
    let mut reading = FollowerReading::new(name, sample)
        .detail("receives", channel.receives)
        .detail("applies", channel.applies);
    if let Some(seconds) = channel.seconds_behind {
        reading = reading.detail("seconds_behind", seconds);
    }
    match cause(channel, upstream) {
        Some(cause) => reading.remark(cause),
        None => reading,
    }
}

/// Says why the positions prove nothing. The cause of a lag is more urgent, but must not hide that
/// a running replica needs a repair: a configured delay never ends.
pub(super) fn add_doubt(reading: &mut FollowerReading, doubt: Option<&str>) {
    let runs = reading.sample.as_ref().is_ok_and(|sample| !sample.stopped);
    if reading.remark.is_none() || (runs && doubt == Some(SKIPPED)) {
        reading.remark = doubt.map(str::to_owned);
    }
}

/// The known cause of a lag. It has only the number of an error, as its text may contain row data.
fn cause(channel: &Channel, upstream: Option<&Channel>) -> Option<String> {
    let stopped = match (channel.receives, channel.applies) {
        (true, true) => return cause_while_running(channel, upstream),
        (true, false) => "its SQL thread is stopped",
        (false, true) => "it is not connected to its primary: its IO thread is stopped",
        (false, false) => "replication is stopped",
    };
    Some(match channel.error {
        Some(error) => format!("{stopped} after error {error}"),
        None => stopped.to_owned(),
    })
}

fn cause_while_running(channel: &Channel, upstream: Option<&Channel>) -> Option<String> {
    let cause = match upstream {
        Some(upstream) if !upstream.runs() => "its primary is itself a replica, and has stopped",
        _ if channel.waits_for_lock => "it is waiting for a lock",
        _ if channel.delay > 0 => {
            let delay = HumanDuration(Duration::from_secs(channel.delay));
            return Some(format!("it is delayed by {delay} on purpose"));
        }
        Some(_) => "its primary is itself a replica",
        None => return None,
    };
    Some(cause.to_owned())
}
