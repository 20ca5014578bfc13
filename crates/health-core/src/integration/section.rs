//! Tables that a part of the service adds to the page, such as its queues.
//!
//! A section never affects the node's health; a [`Reporter`](crate::Reporter) does. Readers
//! see what was pushed last.

mod row;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;

use crate::driver::Shared;
use crate::error::Error;
use crate::model::spec::{MAX_NAME, validate_name};
use crate::sanitize::redact::Redaction;
use crate::sanitize::{MAX_MESSAGE, sanitize_line};

pub use row::{Field, NamedField, Row, Series};

/// The maximum number of sections of a node.
pub const MAX_SECTIONS: usize = 16;
/// The maximum number of rows of a section.
pub const MAX_ROWS: usize = 256;
/// The maximum number of fields of a row.
pub const MAX_FIELDS: usize = 16;
/// The maximum number of points, expected points and limits of a series, each.
pub const MAX_POINTS: usize = 120;

/// How a section is added.
#[derive(Clone)]
#[non_exhaustive]
pub struct SectionSpec {
    /// Its name.
    pub name: String,
    /// The heading on the page.
    pub title: String,
    /// The age from which it is stale.
    pub max_age: Duration,
    json: Option<Arc<dyn Fn() -> Value + Send + Sync>>,
}

impl SectionSpec {
    /// A section titled as it is named, which is stale 10 s after its last push.
    pub fn new(name: impl Into<String>) -> Self {
        let name = name.into();
        Self {
            title: name.clone(),
            name,
            max_age: Duration::from_secs(10),
            json: None,
        }
    }

    /// The heading on the page.
    pub fn title(mut self, title: impl Into<String>) -> Self {
        self.title = title.into();
        self
    }

    /// The age from which it is stale.
    pub fn max_age(mut self, age: Duration) -> Self {
        self.max_age = age;
        self
    }

    /// Sets the function that renders the section as JSON for each request. `health-http` serves the JSON of the
    /// section `cluster` at `/health/cluster`. `json` must not block.
    pub fn json(mut self, json: impl Fn() -> Value + Send + Sync + 'static) -> Self {
        self.json = Some(Arc::new(json));
        self
    }
}

impl fmt::Debug for SectionSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SectionSpec")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// The content of a section.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SectionState {
    /// How it was added.
    pub spec: Arc<SectionSpec>,
    /// The rows pushed last.
    pub rows: Vec<Row>,
    /// How many rows, fields and points were over their limits and left out.
    pub dropped: u64,
    /// The uptime of the node at the last push.
    pushed: Option<Duration>,
}

impl SectionState {
    /// How old it is when the node has been up for `uptime`; `None` if it was never pushed.
    pub fn age(&self, uptime: Duration) -> Option<Duration> {
        Some(uptime.saturating_sub(self.pushed?))
    }

    /// Whether it is stale when the node has been up for `uptime`, or was never pushed.
    pub fn is_stale(&self, uptime: Duration) -> bool {
        self.age(uptime).is_none_or(|age| age > self.spec.max_age)
    }

    /// The section as JSON at this moment; `None` if it has none.
    pub fn json(&self) -> Option<Value> {
        Some((self.spec.json.as_ref()?)())
    }
}

/// The owner's handle on a section. Dropping it removes the section.
///
/// ```
/// use health_core::{Health, integration::{Field, Row, SectionSpec}};
///
/// let health = Health::new();
/// let section = health.section(SectionSpec::new("queues").title("Queues"))?;
/// section.push([Row::new("mail").field("depth", Field::Number(3.0))]);
/// assert_eq!(health.sections().len(), 1);
/// drop(section);
/// assert!(health.sections().is_empty());
/// # Ok::<(), health_core::Error>(())
/// ```
#[must_use = "dropping the handle removes the section"]
#[derive(Debug)]
pub struct Section {
    shared: Arc<Shared>,
    name: String,
}

impl Section {
    pub(crate) fn open(shared: &Arc<Shared>, mut spec: SectionSpec) -> Result<Self, Error> {
        validate_name(&spec.name)?;
        spec.title =
            sanitize_line(Cow::Owned(spec.title), &shared.redaction, MAX_NAME).into_owned();
        let name = spec.name.clone();
        let mut sections = shared.sections.lock();
        if sections.contains_key(&name) {
            return Err(Error::Taken(name));
        }
        if sections.len() >= MAX_SECTIONS {
            return Err(Error::TooManySections);
        }
        let state = SectionState {
            spec: Arc::new(spec),
            rows: Vec::new(),
            dropped: 0,
            pushed: None,
        };
        sections.insert(name.clone(), Arc::new(state));
        let shared = Arc::clone(shared);
        Ok(Self { shared, name })
    }

    /// Replaces the rows. Those over the limits are left out and counted; credentials in texts
    /// are masked.
    pub fn push(&self, rows: impl IntoIterator<Item = Row>) {
        let (rows, dropped) = Trimmer::new(&self.shared.redaction).rows(rows);
        let pushed = Some(self.shared.clock.uptime());
        if let Some(state) = self.shared.sections.lock().get_mut(&self.name) {
            *state = Arc::new(SectionState {
                spec: Arc::clone(&state.spec),
                rows,
                dropped,
                pushed,
            });
        }
    }
}

impl Drop for Section {
    fn drop(&mut self) {
        // Dropped without the lock, because it may own another section.
        let _removed = self.shared.sections.lock().remove(&self.name);
    }
}

/// The sections of a node, by name.
#[derive(Debug, Default)]
pub(crate) struct Sections(Mutex<BTreeMap<String, Arc<SectionState>>>);

impl Sections {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<SectionState>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Cuts rows to their limits, and counts what was left out.
struct Trimmer<'a> {
    redaction: &'a Redaction,
    dropped: u64,
}

impl<'a> Trimmer<'a> {
    fn new(redaction: &'a Redaction) -> Self {
        Self {
            redaction,
            dropped: 0,
        }
    }

    fn rows(mut self, rows: impl IntoIterator<Item = Row>) -> (Vec<Row>, u64) {
        let mut rows = rows.into_iter();
        let mut kept: Vec<Row> = rows.by_ref().take(MAX_ROWS).collect();
        // Counts only some of the others: the iterator may be endless.
        self.dropped += u64::try_from(rows.take(MAX_ROWS).count()).unwrap_or(u64::MAX);
        for row in &mut kept {
            self.text(&mut row.name, MAX_NAME);
            self.text(&mut row.message, MAX_MESSAGE);
            self.cut(&mut row.fields, MAX_FIELDS);
            for named in &mut row.fields {
                self.text(&mut named.name, MAX_NAME);
                match &mut named.field {
                    Field::Text(text) if self.redaction.is_secret(&named.name) => {
                        crate::sanitize::redact::MASK.clone_into(text);
                    }
                    Field::Text(text) => self.text(text, MAX_MESSAGE),
                    Field::Series(series) => self.series(series),
                    Field::Number(_) | Field::Seconds(_) | Field::Bytes(_) | Field::Share(_) => (),
                }
            }
        }
        (kept, self.dropped)
    }

    fn series(&mut self, series: &mut Series) {
        self.text(&mut series.unit, MAX_NAME);
        self.cut_front(&mut series.points, MAX_POINTS);
        self.cut(&mut series.forecast, MAX_POINTS);
        self.cut(&mut series.limits, MAX_POINTS);
        for (name, _) in &mut series.limits {
            self.text(name, MAX_NAME);
        }
    }

    fn text(&self, text: &mut String, bound: usize) {
        *text = sanitize_line(Cow::Owned(std::mem::take(text)), self.redaction, bound).into_owned();
    }

    fn cut<T>(&mut self, items: &mut Vec<T>, max: usize) {
        self.dropped += u64::try_from(items.len().saturating_sub(max)).unwrap_or(u64::MAX);
        items.truncate(max);
    }

    /// Removes the oldest items, which come first.
    fn cut_front<T>(&mut self, items: &mut Vec<T>, max: usize) {
        let over = items.len().saturating_sub(max);
        self.dropped += u64::try_from(over).unwrap_or(u64::MAX);
        items.drain(..over);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Health;

    #[test]
    fn names_are_unique_and_sections_are_limited() {
        let health = Health::new();
        let held: Vec<Section> = (0..MAX_SECTIONS)
            .map(|i| {
                health
                    .section(SectionSpec::new(format!("s{i:02}")))
                    .unwrap()
            })
            .collect();
        let refused = |name: &str| health.section(SectionSpec::new(name)).unwrap_err();
        assert_eq!(refused("s03"), Error::Taken("s03".into()));
        assert_eq!(refused("more"), Error::TooManySections);
        assert_eq!(refused(""), Error::InvalidName(String::new()));
        let names: Vec<String> = health
            .sections()
            .iter()
            .map(|it| it.spec.name.clone())
            .collect();
        assert!(names.is_sorted());
        drop(held);
        assert!(health.sections().is_empty());
        let _again = health.section(SectionSpec::new("s03")).unwrap();
    }

    #[test]
    fn a_section_may_own_another_one() {
        let health = Health::new();
        let inner = health.section(SectionSpec::new("inner")).unwrap();
        let outer = SectionSpec::new("outer").json(move || format!("{inner:?}").into());
        drop(health.section(outer).unwrap());
        assert!(health.sections().is_empty());
    }

    #[test]
    fn rows_over_the_limits_are_cut_and_counted() {
        let health = Health::new();
        let section = health.section(SectionSpec::new("lag")).unwrap();
        let long = Row::new("n".repeat(200)).message("x\ny".repeat(1000));
        section.push([long]);
        let state = health.sections()[0].clone();
        assert!(state.rows[0].name.len() <= MAX_NAME);
        assert!(
            state.rows[0].message.len() <= MAX_MESSAGE && !state.rows[0].message.contains('\n')
        );

        section.push(
            (0..)
                .map(|i| Row::new(format!("row-{i}")))
                .take(MAX_ROWS + 5),
        );
        let state = health.sections()[0].clone();
        assert_eq!((state.rows.len(), state.dropped), (MAX_ROWS, 5));

        let points: Vec<[f64; 2]> = (0..200_i32).map(|i| [f64::from(i), f64::NAN]).collect();
        let series = Series {
            points,
            ..Series::default()
        };
        let wide = (0..20).fold(
            Row::new("wide").field("s", Field::Series(series)),
            |row, i| row.field(format!("f{i}"), Field::Number(1.0)),
        );
        section.push([wide]);
        let state = health.sections()[0].clone();
        assert_eq!(state.dropped, 5 + 80);
        let Field::Series(kept) = &state.rows[0].fields[0].field else {
            panic!("a series went in");
        };
        assert!(
            (kept.points[0][0] - 80.0).abs() < f64::EPSILON,
            "the newest stay"
        );
        let json = serde_json::to_value(&state.rows).unwrap();
        assert!(json[0]["fields"][0]["value"]["points"][0][1].is_null());
    }

    #[test]
    fn secrets_are_masked() {
        let health = Health::new();
        let section = health.section(SectionSpec::new("db")).unwrap();
        section.push([Row::new("primary")
            .message("postgres://app:hunter2@db/x is gone")
            .field("password", Field::Text("hunter2".into()))
            .field("url", Field::Text("redis://:hunter2@cache".into()))]);
        let json = serde_json::to_string(&health.sections()[0].rows).unwrap();
        assert!(!json.contains("hunter2"), "{json}");
    }

    #[test]
    fn a_section_is_stale_after_its_max_age() {
        let health = Health::new();
        let spec = SectionSpec::new("lag").max_age(Duration::from_secs(2));
        let section = health.section(spec).unwrap();
        assert!(
            health.sections()[0].is_stale(Duration::ZERO),
            "never pushed"
        );
        section.push([]);
        let state = health.sections()[0].clone();
        assert!(!state.is_stale(state.pushed.unwrap() + Duration::from_secs(2)));
        assert!(state.is_stale(state.pushed.unwrap() + Duration::from_secs(3)));
    }
}
