//! Sources of samples that are polled: the trait, and what a poll returns.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use health_core::integration::{MAX_MESSAGE, Redaction, truncate};
use health_core::{BoxError, Status};
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

use crate::measure::sample::Sample;

/// The length of the message that is kept with a follower, in bytes.
const MAX_SHORT_MESSAGE: usize = 256;

/// A source of the positions of a leader and its followers.
///
/// A poll is dropped at its timeout, at any await. It must not block the thread. A position that is not
/// known is an error: after an error, a timeout or a panic the followers have no data, never a lag of
/// zero.
///
/// # Examples
///
/// ```
/// use async_trait::async_trait;
/// use health_lag::{Expected, FollowerReading, LagSource, Readings, Sample, SourceError};
///
/// struct Queue;
///
/// #[async_trait]
/// impl LagSource for Queue {
///     fn expected(&self) -> Expected {
///         Expected::AtLeast(1)
///     }
///
///     async fn poll(&self) -> Result<Readings, SourceError> {
///         let written = 132_651_720;
///         let applied: Option<u64> = None;
///         let sample = applied
///             .map(|applied| Sample::new(written, applied))
///             .ok_or_else(|| SourceError::new("the worker has not reported its position"));
///         Ok(Readings::new().follower(FollowerReading::new("worker", sample)))
///     }
/// }
/// ```
#[async_trait]
pub trait LagSource: Send + Sync + 'static {
    /// Returns the followers that there should be. The monitor calls it once, before the first poll.
    fn expected(&self) -> Expected;

    /// Reads the positions. Unless all are read at once, read those of the followers first: otherwise a
    /// follower may seem to be ahead.
    ///
    /// # Errors
    ///
    /// Return an error if nothing could be read. The error of a single follower belongs in its reading.
    async fn poll(&self) -> Result<Readings, SourceError>;
}

/// The followers that a [`LagSource`] should list.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Expected {
    /// At least this many, whatever their names. Each reading counts, so two connections with one name are two.
    ///
    /// With fewer, the check is degraded and the throttle waits. After the [`silence`](crate::LagOptions::silence),
    /// or three poll intervals if that is longer, the check is unhealthy and
    /// [one alert](crate::AlertKind::TooFewFollowers) fires. Zero suits a database without replicas, as on a laptop.
    AtLeast(usize),
    /// The follower of this name, for a source that reads a single replica. It is registered before the first poll.
    Named(String),
}

/// The result of a poll.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Readings {
    pub(crate) followers: Vec<FollowerReading>,
    /// The position and the epoch of the leader.
    pub(crate) leader: Option<(u64, u64)>,
    pub(crate) is_inactive: bool,
}

impl Readings {
    /// An empty result.
    pub fn new() -> Self {
        Self::default()
    }

    /// The result of a server that has nothing to report in its current role, such as a promoted replica or a Raft
    /// node that does not lead. What the source [expects](LagSource::expected) is not required meanwhile.
    pub fn inactive() -> Self {
        Self {
            is_inactive: true,
            ..Self::default()
        }
    }

    /// Adds a follower.
    pub fn follower(mut self, reading: FollowerReading) -> Self {
        self.followers.push(reading);
        self
    }

    /// Adds the position of the leader itself, so that its progress is known while it has no followers.
    /// A new [epoch](Sample::epoch()) means a new leader.
    pub fn leader(mut self, position: u64, epoch: u64) -> Self {
        self.leader = Some((position, epoch));
        self
    }

    /// The followers.
    pub fn followers(&self) -> &[FollowerReading] {
        &self.followers
    }
}

/// The results of the polls of a source.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PollState {
    /// The number of polls.
    pub polls: u64,
    /// The number of polls that failed.
    pub failed: u64,
    /// Why the last poll failed.
    pub error: Option<SourceError>,
    /// The position of the leader when it was last read.
    pub leader_position: Option<u64>,
    /// The epoch of the leader when it was last read; see [`Sample::epoch`].
    pub epoch: Option<u64>,
    /// The last reading of each follower, by the name that the source uses.
    pub followers: BTreeMap<String, FollowerReading>,
    /// How many of the [required](Expected::AtLeast) followers were missing at the last successful poll.
    pub missing: usize,
    /// How many followers the monitor refused at the last successful poll.
    pub unmonitored: usize,
    /// When a poll last succeeded, since the monitor was created.
    #[serde(skip)]
    pub(crate) succeeded_at: Option<Duration>,
    /// The prefix of the followers' names in the monitor.
    #[serde(skip)]
    pub(crate) prefix: String,
    /// The status of the check and its message, while followers are missing.
    #[serde(skip)]
    pub(crate) shortage: Option<(Status, String)>,
    /// Whether the last successful poll was [inactive](Readings::inactive).
    #[serde(skip)]
    pub(crate) is_inactive: bool,
}

/// What a poll found out about one follower.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct FollowerReading {
    /// The name of the follower, the same in each poll.
    pub follower: String,
    /// The positions, or why they are not known.
    pub sample: Result<Sample, SourceError>,
    /// A known cause of lag, in a sentence for operators.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remark: Option<String>,
    /// Further details.
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub details: Map<String, Value>,
}

impl FollowerReading {
    /// A reading without remark and details.
    pub fn new(follower: impl Into<String>, sample: Result<Sample, SourceError>) -> Self {
        Self {
            follower: follower.into(),
            sample,
            remark: None,
            details: Map::new(),
        }
    }

    /// Adds a known cause of lag, in a sentence for operators. The check and the alerts show it.
    pub fn remark(mut self, remark: impl Into<String>) -> Self {
        self.remark = Some(remark.into());
        self
    }

    /// Adds a detail.
    pub fn detail(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.details.insert(key.to_owned(), value.into());
        self
    }

    /// Removes credentials from the texts, and truncates them.
    pub(crate) fn redacted(self, redaction: &Redaction) -> Self {
        Self {
            follower: redaction.line(&self.follower),
            sample: self.sample.map_err(|error| error.redacted(redaction)),
            remark: self
                .remark
                .map(|remark| redact(redaction, &remark, MAX_MESSAGE)),
            ..self
        }
    }
}

/// Why the positions are not known: a public message, and an error for the log.
///
/// # Examples
///
/// ```
/// use health_lag::SourceError;
///
/// let error = SourceError::new("the log is locked")
///     .with_error("flock: EAGAIN");
/// assert_eq!(error.to_string(), "the log is locked");
/// ```
#[derive(Clone)]
pub struct SourceError {
    message: Cow<'static, str>,
    is_permanent: bool,
    error: Option<Arc<dyn Error + Send + Sync>>,
}

impl SourceError {
    /// What was observed. The monitor applies the node's redaction to it.
    pub fn new(message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            message: message.into(),
            is_permanent: false,
            error: None,
        }
    }

    /// Sets whether the error lasts until a configuration is changed, like a wrong password; false by default. The
    /// source is still polled, but [`Throttle::ready`](crate::Throttle::ready) fails instead of waiting.
    pub fn permanent(mut self, is_permanent: bool) -> Self {
        self.is_permanent = is_permanent;
        self
    }

    /// Whether the error is [permanent](Self::permanent).
    pub fn is_permanent(&self) -> bool {
        self.is_permanent
    }

    /// Adds the underlying error, which only the log shows.
    pub fn with_error(mut self, error: impl Into<BoxError>) -> Self {
        self.error = Some(Arc::from(error.into()));
        self
    }

    /// The public message.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The underlying error. It may name users and hosts.
    pub(crate) fn error(&self) -> Option<&(dyn Error + Send + Sync + 'static)> {
        self.error.as_deref()
    }

    pub(crate) fn redacted(self, redaction: &Redaction) -> Self {
        Self {
            message: redact(redaction, &self.message, MAX_MESSAGE).into(),
            ..self
        }
    }
}

/// A message as it is kept with a follower.
pub(crate) fn short_message(redaction: &Redaction, text: &str) -> Arc<str> {
    redact(redaction, text, MAX_SHORT_MESSAGE).into()
}

/// Removes credentials from `text`, and shortens it to `length` bytes.
fn redact(redaction: &Redaction, text: &str, length: usize) -> String {
    truncate(&redaction.line(text), length).to_owned()
}

impl fmt::Display for SourceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Omits the underlying error.
impl fmt::Debug for SourceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SourceError")
            .field("message", &self.message)
            .field("is_permanent", &self.is_permanent)
            .finish_non_exhaustive()
    }
}

impl Error for SourceError {}

/// Serializes only the message.
impl Serialize for SourceError {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.message)
    }
}
