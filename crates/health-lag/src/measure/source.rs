//! Sources of samples that are polled: the trait, and what a poll returns.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use health_core::BoxError;
use health_core::integration::{MAX_MESSAGE, Redaction, truncate};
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
/// use health_lag::{FollowerReading, LagSource, Readings, Sample, SourceError};
///
/// struct Queue;
///
/// #[async_trait]
/// impl LagSource for Queue {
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
    /// Reads the positions. Unless all are read at once, read those of the followers first: otherwise a
    /// follower may seem to be ahead.
    ///
    /// # Errors
    ///
    /// Return an error if nothing could be read. The error of a single follower belongs in its reading.
    async fn poll(&self) -> Result<Readings, SourceError>;
}

/// The result of a poll.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Readings {
    pub(crate) followers: Vec<FollowerReading>,
    /// The position and the epoch of the leader.
    pub(crate) leader: Option<(u64, u64)>,
    pub(crate) complete: bool,
}

impl Readings {
    /// An empty result.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a follower.
    pub fn follower(mut self, reading: FollowerReading) -> Self {
        self.followers.push(reading);
        self
    }

    /// Adds the position of the leader itself, so that its progress is known while it has no followers.
    /// A new [epoch](Sample::epoch()) means a new leader, whose followers are counted anew.
    pub fn leader(mut self, position: u64, epoch: u64) -> Self {
        self.leader = Some((position, epoch));
        self
    }

    /// Marks the list as the configured membership, rather than the connected followers: a follower that is not
    /// listed was removed on purpose. Without followers and [`leader`](Self::leader), it means that the server has
    /// nothing to report in its current role.
    pub fn complete(mut self) -> Self {
        self.complete = true;
        self
    }

    /// The followers.
    pub fn followers(&self) -> &[FollowerReading] {
        &self.followers
    }

    /// The epoch of the leader, or else the one that all samples share.
    pub(crate) fn epoch(&self) -> Option<u64> {
        if let Some((_, epoch)) = self.leader {
            return Some(epoch);
        }
        let mut samples = self.followers.iter().flat_map(|it| &it.sample);
        let epoch = samples.next()?.epoch;
        samples.all(|it| it.epoch == epoch).then_some(epoch)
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
    /// How many followers the monitor refused at the last successful poll.
    pub unmonitored: usize,
    /// When a poll last succeeded, since the monitor was created.
    #[serde(skip)]
    pub(crate) succeeded_at: Option<Duration>,
    /// The prefix of the followers' names in the monitor.
    #[serde(skip)]
    pub(crate) prefix: String,
    /// The leader is new, and followers of the previous one have yet to connect.
    #[serde(skip)]
    pub(crate) is_reconnecting: bool,
    /// The leader has no followers, and none are required, lost or awaited.
    #[serde(skip)]
    pub(crate) is_standalone: bool,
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
    #[serde(skip)]
    pub(crate) replied: Option<Instant>,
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
            replied: None,
            details: Map::new(),
        }
    }

    /// Adds a known cause of lag, in a sentence for operators. The check and the alerts show it.
    pub fn remark(mut self, remark: impl Into<String>) -> Self {
        self.remark = Some(remark.into());
        self
    }

    /// When the follower last replied to its leader. On an idle leader, this distinguishes a second follower of
    /// the same name from a dead connection.
    pub fn replied(mut self, at: impl Into<Option<Instant>>) -> Self {
        self.replied = at.into();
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
