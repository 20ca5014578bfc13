//! Gives each polled follower a unique name, even if several sources list the same one.
//!
//! A follower belongs to one source, because the samples of two sources may count different things.
//! Each source makes a [`Claim`] to the name. The claim with the highest [`Precedence`] gets it,
//! and the other followers get the number of their source as a suffix. A follower is renamed when a
//! stronger claim arrives, so the names do not depend on which source responds first.

use std::sync::Arc;

use crate::name::numbered_name;

/// Why a source has a follower, the strongest reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Precedence {
    /// The source reads only this replica. The service routes reads by its name.
    Single,
    /// The service expects the follower by name.
    Expected,
    Listed,
}

/// The claim of a source to a name. It identifies the follower, even after that has been renamed.
/// A stronger claim sorts first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Claim {
    pub(crate) precedence: Precedence,
    /// The number of the source.
    pub(crate) source: usize,
    pub(crate) name: Arc<str>,
}

impl Claim {
    pub(super) fn numbered_name(&self) -> Arc<str> {
        numbered_name(&self.name, self.source).into()
    }
}
