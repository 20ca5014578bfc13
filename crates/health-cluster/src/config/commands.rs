//! What operators see and do: the commands, the rows of the page, and the metric.

use std::sync::Arc;

use futures_util::TryFutureExt;
use health_core::extension::{Command, CommandError, Field, Metric, Role, Row};
use health_core::integration::extensions::Summary;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::bake::{BakePeriod, absent};
use super::document::{Document, DocumentVersion, Proposal};
use super::records::{DocumentRecords, HISTORY};
use crate::clock::{rfc3339, system_time};
use crate::membership::member::Member;
use crate::membership::member_list::Liveness;
use crate::shared::Shared;
use crate::store::StoreError;

const MAX_BYTES: usize = 64 * 1024;
/// The heartbeats of crashed processes accumulate during a watch.
const MAX_WATCH_MS: u64 = 3_600_000;

#[derive(Deserialize)]
struct Name {
    name: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Set {
    name: String,
    document: String,
    expected: Option<u64>,
    watch_ms: Option<u64>,
    threshold: Option<f64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NameAndVersion {
    name: String,
    version: u64,
}

/// The result of `config-get`. It is a struct, because `json!` would parse the document.
#[derive(Serialize)]
struct ActiveVersion {
    name: String,
    version: u64,
    document: Option<Box<RawValue>>,
}

/// A row of `config-history`, which keeps the text of its document in the same way.
#[derive(Serialize)]
struct HistoryRow {
    version: u64,
    time: String,
    by: String,
    note: String,
    document: Option<Box<RawValue>>,
}

pub(crate) fn all(shared: &Arc<Shared>) -> Vec<Command> {
    vec![
        command(shared, "config-get", Role::Viewer, get),
        command(shared, "config-history", Role::Viewer, history),
        command(shared, "config-verdict", Role::Viewer, verdict),
        command(shared, "config-set", Role::Admin, set).summarized_by(summarize_set),
        command(shared, "config-rollback", Role::Admin, rollback).summarized_by(summarize_rollback),
    ]
}

fn summarize_set(Name { name }: Name) -> Summary {
    Summary::new("config-set", format!("document {name}"))
}

fn summarize_rollback(NameAndVersion { name, version }: NameAndVersion) -> Summary {
    Summary::new(
        "config-rollback",
        format!("document {name}, to version {version}"),
    )
}

fn command<A: DeserializeOwned + 'static, R: Serialize, F>(
    shared: &Arc<Shared>,
    name: &'static str,
    role: Role,
    run: fn(Arc<Shared>, String, A) -> F,
) -> Command
where
    F: Future<Output = Result<R, String>> + Send + 'static,
{
    let shared = Arc::clone(shared);
    Command::new(name, role, move |operator, arguments| {
        let redaction = shared.context.redaction.clone();
        run(Arc::clone(&shared), operator, arguments)
            .map_err(move |reason| CommandError::new(redaction.line(&reason)))
    })
}

/// A row for each document, without its content.
pub(crate) fn rows(shared: &Shared, members: &[Member]) -> Vec<Row> {
    let documents = shared.documents.borrow().clone();
    let rows = documents
        .iter()
        .map(|(name, document)| row(name, document, members));
    rows.collect()
}

fn row(name: &str, document: &Document, members: &[Member]) -> Row {
    let active = &document.active;
    let state = match (&document.proposal, &document.bake) {
        (Some(_), _) => "changing",
        (None, Some(_)) => "watched",
        (None, None) => "active",
    };
    let applied = describe_progress(name, active.version, members);
    let row = Row::new(name)
        .message(&active.note)
        .field("state", Field::Text(state.to_owned()))
        .field("version", Field::Text(active.version.to_string()))
        .field("applied on", Field::Text(applied));
    // Version 0 is the default, which has never been changed.
    if active.version == 0 {
        return row;
    }
    row.field("changed", Field::Time(system_time(active.at_ms)))
}

/// On how many of its users the document has reached `version`: `2 of 3 members, 1 unknown`.
fn describe_progress(name: &str, version: u64, members: &[Member]) -> String {
    let users = members
        .iter()
        .filter(|member| member.config_version(name).is_some());
    let (known, unknown): (Vec<_>, Vec<_>) = users.partition(|member| member.is_present());
    let total = known.len() + unknown.len();
    let applied = known
        .iter()
        .filter(|member| member.config_version(name) >= Some(version))
        .count();
    match unknown.len() {
        0 => format!("{applied} of {total} members"),
        unknown => format!("{applied} of {total} members, {unknown} unknown"),
    }
}

#[allow(clippy::cast_precision_loss, reason = "exact up to 2^53")]
pub(crate) fn metric(shared: &Shared) -> Metric {
    let documents = shared.documents.borrow();
    let rollbacks = documents
        .iter()
        .map(|(name, document)| ([name], document.rollbacks as f64));
    Metric::counter(
        "health_cluster_config_rollbacks_total",
        "Versions of a shared document that have failed their watch.",
    )
    .series(["document"], rollbacks)
}

async fn get(shared: Arc<Shared>, _: String, Name { name }: Name) -> Result<ActiveVersion, String> {
    let (_, Document { active, .. }) = open(&shared, &name).await?;
    Ok(ActiveVersion {
        name,
        version: active.version,
        document: active.content,
    })
}

async fn history(
    shared: Arc<Shared>,
    _: String,
    Name { name }: Name,
) -> Result<Vec<HistoryRow>, String> {
    let (records, document) = open(&shared, &name).await?;
    let latest = document.active.version;
    let mut rows = Vec::new();
    for version in latest.saturating_sub(HISTORY - 1).max(1)..=latest {
        let found = records.find_version(&document, version).await;
        if let Some(found) = found.map_err(store_unavailable)? {
            rows.push(HistoryRow {
                version,
                time: rfc3339(found.at_ms),
                by: found.by,
                note: found.note,
                document: found.content,
            });
        }
    }
    Ok(rows)
}

/// The verdict on a watched version, for which `health config set --watch` polls.
async fn verdict(
    shared: Arc<Shared>,
    _: String,
    NameAndVersion { name, version }: NameAndVersion,
) -> Result<Value, String> {
    Ok(match open(&shared, &name).await?.1.verdict(version) {
        None => json!({"verdict": "pending"}),
        Some(Ok(())) => json!({"verdict": "passed"}),
        Some(Err(reason)) => json!({"verdict": "failed", "reason": reason}),
    })
}

async fn set(shared: Arc<Shared>, by: String, set: Set) -> Result<Value, String> {
    let content = Some(parse(&set.document)?);
    let bake = match (set.watch_ms, set.threshold.unwrap_or(0.5)) {
        (None, _) if set.threshold.is_some() => return Err("a threshold needs a watch".to_owned()),
        (None, _) => None,
        (Some(ms @ 1..=MAX_WATCH_MS), threshold @ 0.0..1.0) => Some(BakePeriod::new(ms, threshold)),
        _ => {
            return Err(
                "a watch needs a duration from 1 ms to 1 h, and a threshold of at least 0 and below 1"
                    .to_owned(),
            );
        }
    };
    let (records, document) = open(&shared, &set.name).await?;
    let expected = set.expected.unwrap_or(document.active.version);
    let candidate = DocumentVersion {
        version: expected.saturating_add(1),
        content,
        by,
        ..DocumentVersion::default()
    };
    let proposal = Proposal {
        candidate,
        bake,
        ..Proposal::default()
    };
    change(records, proposal).await
}

async fn rollback(
    shared: Arc<Shared>,
    by: String,
    NameAndVersion { name, version }: NameAndVersion,
) -> Result<Value, String> {
    let (records, document) = open(&shared, &name).await?;
    let old = records.find_version(&document, version).await;
    let old = old.map_err(store_unavailable)?;
    let old = old.ok_or_else(|| format!("the history of `{name}` has no version {version}"))?;
    let candidate = DocumentVersion {
        version: document.active.version + 1,
        by,
        note: format!("rollback to version {version}"),
        ..old
    };
    let proposal = Proposal {
        candidate,
        is_rollback: true,
        ..Proposal::default()
    };
    change(records, proposal).await
}

fn parse(text: &str) -> Result<Box<RawValue>, String> {
    if text.len() > MAX_BYTES {
        return Err(format!(
            "the document is too large: {} bytes; at most 64 KiB are allowed",
            text.len()
        ));
    }
    // Unlike `RawValue`, `Value` limits the depth and the range of numbers.
    let value: Value = parse_json(text)?;
    if value.is_null() {
        return Err(
            "the document is null; to restore the default, roll back to version 0".to_owned(),
        );
    }
    parse_json(text)
}

fn parse_json<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| format!("the document is not valid JSON: {error}"))
}

/// Reads a document that a member uses. A misspelt name leaves no trace.
async fn open<'a>(
    shared: &'a Shared,
    name: &'a str,
) -> Result<(DocumentRecords<'a>, Document), String> {
    let records = DocumentRecords { shared, name };
    if records.cached().is_none() && records.users().is_empty() {
        let known: Vec<_> = shared.lock().config.keys().cloned().collect();
        let known = known.join(", ");
        return Err(format!(
            "no member uses a document named `{name}`; known documents: [{known}]"
        ));
    }
    Ok((records, records.read().await.map_err(store_unavailable)?.1))
}

/// Proposes a change, and waits for the decision and its effect. If this is cancelled, the leader
/// still decides.
async fn change(records: DocumentRecords<'_>, mut proposal: Proposal) -> Result<Value, String> {
    let shared = records.shared;
    let timings = records.shared.timings;
    proposal.id = format!("{}-{}", shared.me.incarnation, shared.next_heartbeat().beat);
    proposal.candidate.at_ms = shared.clock.unix_ms();
    proposal.absent = absent(&records.users());

    // Leaves time to replace a leader.
    let deadline =
        shared.clock.now() + records.vote_timeout() + (timings.lease + timings.interval) * 3;
    let version = loop {
        let now = shared.clock.now();
        let is_overdue = now >= deadline + timings.interval;
        match advance(records, &proposal, now >= deadline).await {
            Ok(Some(outcome)) => break outcome?,
            Err(error) if is_overdue || matches!(error, StoreError::Refused(_)) => {
                let error = store_unavailable(error);
                return Err(format!(
                    "{error}; the outcome is unknown, so check the history"
                ));
            }
            _ => sleep(timings.interval / 4).await,
        }
    };
    let document = records
        .cached()
        .filter(|document| document.active.version == version)
        .unwrap_or_default();
    let _ = timeout(records.vote_timeout(), async {
        while matches!(progress(records, version), (applied, users) if applied < users) {
            sleep(timings.interval / 4).await;
        }
    })
    .await;
    let (applied, members) = progress(records, version);
    Ok(json!({
        "name": records.name,
        "version": version,
        "applied": applied,
        "members": members,
        "note": document.active.note,
        "watched_until": document.bake.as_ref().map(|bake| rfc3339(bake.deadline_ms)),
    }))
}

/// Writes or withdraws the proposal, and returns its outcome once it has one. Safe to repeat after
/// a lost response.
async fn advance(
    records: DocumentRecords<'_>,
    proposal: &Proposal,
    withdraws: bool,
) -> Result<Option<Result<u64, String>>, StoreError> {
    let (version, mut document) = records.read().await?;
    let is_pending = document.pending_id() == Some(&proposal.id);
    let outcome = document.outcome(&proposal.id);
    if outcome.is_some() || is_pending && !withdraws {
        return Ok(outcome);
    }
    if !is_pending {
        if let Err(conflict) = document.propose(proposal.clone()) {
            return Ok(Some(Err(conflict)));
        }
        records.archive(&document.active).await?;
    }
    if withdraws {
        document.abort("no leader decided in time; nothing was changed".to_owned());
    }
    records.write(version.as_ref(), &mut document).await?;
    Ok(document.outcome(&proposal.id))
}

/// How many live users have reached `version`, and how many there are.
fn progress(records: DocumentRecords<'_>, version: u64) -> (usize, usize) {
    let mut users = records.users();
    users.retain(|user| user.liveness < Liveness::Silent);
    let applied = users
        .iter()
        .filter(|user| user.member.config_version(records.name) >= Some(version));
    (applied.count(), users.len())
}

fn store_unavailable(error: impl std::fmt::Display) -> String {
    format!("the store is unavailable: {error}")
}
