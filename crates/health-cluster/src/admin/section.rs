//! Shows the summaries of the latest entries of the audit log on the page.

use health_core::extension::{Field, Row, Section};

use super::chain::Action;
use crate::clock::system_time;
use crate::shared::Shared;

pub(super) fn recent_actions(shared: &Shared) -> Section {
    let recent = shared.admin.actions().recent.clone();
    Section::new("Recent actions", recent.into_iter().map(row))
}

fn row(action: Action) -> Row {
    Row::new(action.summary.action)
        .message(action.summary.outcome)
        .field("about", Field::Text(action.summary.subject))
        .field("who", Field::Text(action.who))
        .field("when", Field::Time(system_time(action.unix_ms)))
}
