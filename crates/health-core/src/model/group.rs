//! Groups: named subsets of the checks with an aggregation of their own.

use std::collections::BTreeSet;

use crate::model::aggregation::Aggregation;
use crate::model::spec::Spec;

/// A named subset of the checks, by tag or by list.
///
/// A group is unhealthy while no check counts in it: none matches, for example because of a
/// misspelt tag, or all that match are disabled or informational.
///
/// # Examples
///
/// ```
/// use health_core::{Aggregation, Group, Health};
/// let health = Health::new();
/// health.group(Group::tagged("storage", "db").aggregation(Aggregation::Quorum(2)))?;
/// # Ok::<(), health_core::Error>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a group does nothing until it is added"]
pub struct Group {
    pub(crate) name: String,
    pub(crate) members: Members,
    pub(crate) aggregation: Aggregation,
}

#[derive(Clone, Debug)]
pub(crate) enum Members {
    Tag(String),
    Listed(BTreeSet<String>),
}

impl Members {
    pub(crate) fn contains(&self, spec: &Spec) -> bool {
        match self {
            Self::Tag(tag) => spec.tags.contains(tag),
            Self::Listed(names) => names.contains(&spec.name),
        }
    }
}

impl Group {
    /// All checks that carry `tag`, also those registered later.
    pub fn tagged(name: impl Into<String>, tag: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            members: Members::Tag(tag.into()),
            aggregation: Aggregation::WorstOf,
        }
    }

    /// The checks of these names, which must be registered when the node starts.
    pub fn listed<S: Into<String>>(
        name: impl Into<String>,
        checks: impl IntoIterator<Item = S>,
    ) -> Self {
        Self {
            name: name.into(),
            members: Members::Listed(checks.into_iter().map(Into::into).collect()),
            aggregation: Aggregation::WorstOf,
        }
    }

    /// How its checks become its status; worst-of by default.
    pub fn aggregation(mut self, aggregation: Aggregation) -> Self {
        self.aggregation = aggregation;
        self
    }
}
