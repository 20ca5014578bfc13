//! The commands of a cluster: each changes the desired state, and waits until heartbeats show the
//! effect.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::TryFutureExt;
use health_core::extension::{Command, CommandError, Extension, Role, Section};
use health_core::integration::extensions::{AuditLog, MaintenanceRequest, Summary};
use health_core::integration::json::Timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::desired::{DesiredState, Maintenance};
use super::{audit, reconciler, section, store};
use crate::clock::system_time;
use crate::leader::election::LeaseRecord;
use crate::membership::member::{Heartbeat, Member};
use crate::shared::Shared;
use crate::store::{StoreError, keys};

/// The name of the extension.
pub(crate) const NAME: &str = "cluster-operations";

pub(crate) struct AdminExtension(pub(crate) Arc<Shared>);

impl Extension for AdminExtension {
    fn commands(&self) -> Vec<Command> {
        let me = self.0.me.name.clone();
        let receiver = me.clone();
        vec![
            self.command("members", Role::Viewer, members),
            self.command(MaintenanceRequest::COMMAND, Role::Operator, maintenance)
                .urgent_if(move |arguments| is_forced_on(&me, arguments))
                .summarized_by(move |request| summarize_maintenance(&receiver, &request)),
            self.command("step-down", Role::Operator, step_down)
                .summarized_by(|_: Value| Summary::new("step-down", "the leader")),
            self.command("audit-show", Role::Viewer, audit::show),
            self.command("audit-verify", Role::Viewer, audit::verify),
        ]
    }

    fn audit_log(&self) -> Option<Arc<dyn AuditLog>> {
        Some(self.0.clone())
    }

    fn sections(&self) -> Vec<Section> {
        vec![section::recent_actions(&self.0)]
    }
}

impl AdminExtension {
    fn command<A, F>(
        &self,
        name: &'static str,
        role: Role,
        handler: fn(Arc<Shared>, A) -> F,
    ) -> Command
    where
        A: DeserializeOwned + 'static,
        F: Future<Output = Result<Value, String>> + Send + 'static,
    {
        let shared = Arc::clone(&self.0);
        Command::new(name, role, move |_, arguments| {
            handler(Arc::clone(&shared), arguments).map_err(CommandError::new)
        })
    }
}

/// Whether `arguments` request the forced maintenance of the member called `name`.
fn is_forced_on(name: &str, arguments: &Value) -> bool {
    MaintenanceRequest::deserialize(arguments)
        .is_ok_and(|request| request.force && request.is_for(name))
}

fn summarize_maintenance(receiver: &str, request: &MaintenanceRequest) -> Summary {
    let action = if request.on {
        "maintenance on"
    } else {
        "maintenance off"
    };
    Summary::of_member(action, request.member.as_deref().unwrap_or(receiver))
}

#[allow(clippy::unused_async, reason = "a handler returns a future")]
async fn members(shared: Arc<Shared>, _: Value) -> Result<Value, String> {
    let state = shared.cluster_state();
    let rows = state.members.iter().map(|member| {
        json!({
            "member": member.id, "leader": state.leads(member), "status": member.status,
            "ready": member.readiness(), "version": member.version, "maintenance": member.maintenance,
            "until": member.maintenance_end().map(Timestamp), "failing": member.failing,
            "jobs": member.jobs.keys().collect::<Vec<_>>(), "seen": member.seen.map(|seen| seen.as_secs()),
        })
    });
    Ok(rows.collect())
}

async fn maintenance(shared: Arc<Shared>, request: MaintenanceRequest) -> Result<Value, String> {
    let name = request.member.as_deref().unwrap_or(&shared.me.name);
    let reason = request.reason().map(|text| {
        let line = shared.context.redaction.line(text);
        line.chars().take(256).collect()
    });

    if request.force && name == shared.me.name {
        let setting = reconciler::force(&shared, reason, request.for_ms);
        if shared.lock().store_failure.is_none() {
            let publish = async {
                reconciler::synchronize(&shared, &[]).await.ok()?;
                wait_for_heartbeat(&shared, name, setting.version).await
            };
            let _ = timeout(shared.timings.interval * 2, publish).await;
        }
        return describe(&shared.member(), &setting);
    }

    let desired = change(&shared, |desired, members| {
        if !desired.maintenance.contains_key(name)
            && !members.iter().any(|member| member.id == name)
        {
            return Err(format!("the member `{name}` is unknown"));
        }
        if request.on && !request.force && !desired.has_substitute(name, members) {
            return Err(format!(
                "maintenance of `{name}` would leave no ready member; use --force to do it anyway"
            ));
        }
        let setting = desired.maintenance.entry(name.to_owned()).or_default();
        *setting = setting.next(reason.clone(), request.for_ms, shared.clock.unix_ms());
        Ok(())
    });
    let setting = desired.await?.maintenance_of(name);

    match wait_for_heartbeat(&shared, name, setting.version).await {
        Some(heartbeat) if heartbeat.notices.maintenance == setting.version => {
            describe(&heartbeat.member, &setting)
        }
        Some(_) => Err(format!(
            "the maintenance of `{name}` has expired, or a later command has changed it"
        )),
        None => Err(format!(
            "the change is stored, but `{name}` has not confirmed it; it applies when the member returns"
        )),
    }
}

/// The result of a command that has turned the maintenance of `member` on or off.
fn describe(member: &Member, setting: &Maintenance) -> Result<Value, String> {
    let on = setting.is_on();
    let until = setting.until_unix_ms.filter(|_| on).map(system_time);
    match &member.maintenance {
        Some(reason) if !on => Err(format!(
            "a maintenance file or the application keeps the node in maintenance: {reason}"
        )),
        None if on && member.ready => Err(format!(
            "the maintenance has already expired by the clock of `{}`",
            member.id
        )),
        reason => Ok(json!({
            "member": member.id, "ready": member.ready, "maintenance": reason,
            "until": until.map(Timestamp),
        })),
    }
}

async fn step_down(shared: Arc<Shared>, _: Value) -> Result<Value, String> {
    let lease = store(&shared).get::<LeaseRecord>(keys::LEADER).await;
    let (holder, epoch) = lease
        .map_err(store_failed)?
        .and_then(|(_, lease)| Some((lease.leader?, lease.epoch)))
        .ok_or("the cluster has no leader at the moment")?;
    let leader = &holder.name;

    change(&shared, |desired, members| {
        // A job that the successor lacks would stop running.
        let leading = members.iter().filter(|member| member.member_id() == holder);
        let jobs = leading.flat_map(|member| member.jobs.keys());
        let mut candidates = members.to_vec();
        candidates.retain(|member| jobs.clone().all(|job| member.jobs.contains_key(job)));
        if !desired.has_substitute(leader, &candidates) {
            return Err(format!(
                "no other member is ready and has all the jobs of `{leader}`"
            ));
        }
        desired.step_down = desired.step_down.max(Some(epoch));
        Ok(())
    })
    .await?;

    let successor = poll(&shared, || async {
        shared.lock().leader().filter(|(_, later)| *later > epoch)
    });
    match successor.await {
        Some((name, epoch)) if name != *leader => Ok(json!({ "leader": name, "epoch": epoch })),
        _ => Err(format!(
            "`{leader}` was asked to step down in epoch {epoch}, but no other member has taken over yet; \
             its jobs may still be running"
        )),
    }
}

/// Applies `edit` to the desired state by compare-and-set, and announces the result. `edit` gets
/// the members, and returns the reason to refuse the command. It runs again after a conflict or a
/// lost response.
async fn change(
    shared: &Shared,
    edit: impl Fn(&mut DesiredState, &[Member]) -> Result<(), String>,
) -> Result<DesiredState, String> {
    let may_be_stored = AtomicBool::new(false);
    let result = poll(shared, || async {
        try_change(shared, &edit, &may_be_stored).await.transpose()
    })
    .await;
    match result.unwrap_or_else(|| Err("timed out writing to the store".to_owned())) {
        Err(error) if may_be_stored.into_inner() => Err(format!(
            "{error}; the change may have been stored, so check the members"
        )),
        result => result,
    }
}

/// Makes one attempt of a [`change`], and returns `None` if it must be repeated. `may_be_stored`
/// stays set after a write whose result is unknown, even if the attempt is cancelled.
async fn try_change(
    shared: &Shared,
    edit: &impl Fn(&mut DesiredState, &[Member]) -> Result<(), String>,
    may_be_stored: &AtomicBool,
) -> Result<Option<DesiredState>, String> {
    let store = store(shared);
    let announced = reconciler::announced(shared);
    let stored = store.load::<DesiredState>(keys::DESIRED).await;
    let (version, mut desired) = stored.map_err(store_failed)?;
    edit(&mut desired, &read_members(shared).await?)?;
    desired.revise(announced);

    let before = may_be_stored.swap(true, Ordering::Relaxed);
    let written = store.put(keys::DESIRED, version.as_ref(), &desired);
    match written.await {
        Ok(_) => {
            reconciler::apply(shared, &desired, announced);
            Ok(Some(desired))
        }
        Err(StoreError::Unavailable(_)) => Ok(None),
        Err(error) => {
            may_be_stored.store(before, Ordering::Relaxed);
            match error {
                StoreError::Conflict => Ok(None),
                error => Err(store_failed(error)),
            }
        }
    }
}

/// Reads the store, because the member list may not show the effect of the latest command yet. A
/// member is ready only if it is known to run. This member counts with its current state, which may
/// be newer than its heartbeat.
async fn read_members(shared: &Shared) -> Result<Vec<Member>, String> {
    let heartbeats = store(shared).list(keys::MEMBERS).await;
    let heartbeats: Vec<Heartbeat> = heartbeats.map_err(store_failed)?;

    let me = shared.member();
    let now = shared.clock.now();
    let state = shared.lock();
    let others = heartbeats
        .into_iter()
        .filter(|heartbeat| heartbeat.member.member_id() != shared.me)
        .map(|heartbeat| Member {
            ready: heartbeat.member.ready && state.member_list.is_alive(&heartbeat, now),
            ..heartbeat.member
        });
    Ok(others.chain([me]).collect())
}

/// Waits until a heartbeat of `name` confirms this `version` of its maintenance or a later one, and
/// adds that heartbeat to the member list.
async fn wait_for_heartbeat(shared: &Shared, name: &str, version: u64) -> Option<Heartbeat> {
    let prefix = format!("{}{name}/", keys::MEMBERS);
    let heartbeat = poll(shared, || async {
        let heartbeats: Vec<Heartbeat> = store(shared).list(&prefix).await.ok()?;
        heartbeats.into_iter().find(|heartbeat| {
            heartbeat.member.id == name && heartbeat.notices.maintenance >= version
        })
    })
    .await?;

    let member_list = &mut shared.lock().member_list;
    member_list.observe_peer(heartbeat.clone(), shared.clock.now());
    Some(heartbeat)
}

/// Repeats `attempt` until it has a result, for as long as an announcement can take. In a large
/// cluster that passes through the leader's summary and lease.
async fn poll<T, F: Future<Output = Option<T>>>(
    shared: &Shared,
    attempt: impl Fn() -> F,
) -> Option<T> {
    let interval = shared.lock().member_list.longest_interval();
    let limit = (interval * 4 + shared.timings.lease * 2).max(Duration::from_secs(5));

    let repeat = async {
        loop {
            if let Some(result) = attempt().await {
                return result;
            }
            sleep(shared.timings.interval / 8).await;
        }
    };
    timeout(limit, repeat).await.ok()
}

fn store_failed(error: impl std::fmt::Display) -> String {
    format!(
        "the store is unavailable: {error}; only local maintenance with --force works without it"
    )
}
