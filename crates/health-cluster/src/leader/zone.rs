//! The time zone of a job.

use health_core::integration::text::trim;
use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

/// The time zone of [`JobBuilder::at_local`](crate::JobBuilder::at_local). Pass a name such as
/// `"Europe/Berlin"`, or a [`TimeZone`].
#[derive(Clone, Debug)]
pub struct JobZone(
    /// The error is the name of a zone that is unknown.
    Result<TimeZone, String>,
);

impl From<TimeZone> for JobZone {
    fn from(zone: TimeZone) -> Self {
        // `TimeZone::system` falls back to this zone, which behaves like UTC.
        if zone.is_unknown() {
            return Self(Err("Etc/Unknown".to_owned()));
        }
        Self(Ok(zone))
    }
}

impl From<&str> for JobZone {
    fn from(name: &str) -> Self {
        let name = trim(name);
        TimeZone::get(name).map_or_else(|_| Self(Err(name.to_owned())), Self::from)
    }
}

impl From<String> for JobZone {
    fn from(name: String) -> Self {
        name.as_str().into()
    }
}

impl From<&String> for JobZone {
    fn from(name: &String) -> Self {
        name.as_str().into()
    }
}

impl JobZone {
    /// The name of the zone, if it is unknown.
    pub(super) fn unknown_name(&self) -> Option<&str> {
        self.0.as_ref().err().map(String::as_str)
    }

    /// The Unix time at which the zone's clocks show `local_ms` after the start of 1970. A repeated
    /// time means its first occurrence, and a skipped one is later by the length of the gap.
    ///
    /// Returns `None` outside the years 1970 to 9999, and for an unknown zone.
    pub(super) fn unix_ms(&self, local_ms: u64) -> Option<u64> {
        let local = Timestamp::from_millisecond(local_ms.try_into().ok()?).ok()?;
        let local = Offset::UTC.to_datetime(local);
        let time = self.0.as_ref().ok()?.to_ambiguous_timestamp(local);
        time.compatible().ok()?.as_millisecond().try_into().ok()
    }
}
