//! The commands of a cluster: sends each to its target, and waits for the effect.

use std::sync::Arc;
use std::time::Duration;

use health_core::extension::{AuditLog, Command, CommandError, Extension, Role, Section};
use health_core::integration::MaintenanceRequest;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::orders::{Operation, Order, Orders, Receipt};
use super::{audit, executor};
use crate::leader::election::LeaseRecord;
use crate::membership::member::{Heartbeat, Member, MemberId};
use crate::shared::Shared;
use crate::store::{StoreError, keys};

/// The name of the extension.
pub(crate) const NAME: &str = "cluster-operations";
/// How many conflicts with other commands an order may have before it is refused.
const MAX_CONFLICTS: usize = 32;

pub(crate) struct AdminExtension(pub(crate) Arc<Shared>);

impl Extension for AdminExtension {
    fn commands(&self) -> Vec<Command> {
        let me = self.0.me.name.clone();
        let is_forced_here = move |arguments: &Value| {
            MaintenanceRequest::deserialize(arguments).is_ok_and(|it| it.force && it.is_for(&me))
        };
        vec![
            self.command("members", Role::Viewer, |shared, _: Value| async move {
                Ok(members(&shared))
            }),
            self.command(MaintenanceRequest::COMMAND, Role::Operator, maintenance)
                .urgent_if(is_forced_here),
            self.command("step-down", Role::Operator, step_down),
            self.command("audit-show", Role::Viewer, audit::show),
            self.command("audit-verify", Role::Viewer, audit::verify),
        ]
    }

    fn audit_log(&self) -> Option<Arc<dyn AuditLog>> {
        Some(self.0.clone())
    }

    fn section(&self) -> Option<Section> {
        audit::section(&self.0)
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
        F: Future<Output = Result<Value, CommandError>> + Send + 'static,
    {
        let shared = Arc::clone(&self.0);
        Command::new(name, role, move |_, arguments| {
            handler(Arc::clone(&shared), arguments)
        })
    }
}

fn members(shared: &Shared) -> Value {
    let state = shared.cluster_state();
    let rows = state.members.iter().map(|it| {
        json!({
            "member": it.id, "leader": state.leader.as_ref() == Some(&it.id), "status": it.status,
            "ready": it.ready, "version": it.version, "maintenance": it.maintenance, "failing": it.failing,
            "seen": it.seen.map(|seen| seen.as_secs()),
        })
    });
    rows.collect()
}

async fn maintenance(
    shared: Arc<Shared>,
    mut request: MaintenanceRequest,
) -> Result<Value, CommandError> {
    request.reason = request
        .reason
        .map(|it| shared.redaction.line(&it).chars().take(256).collect());
    let target = match &request.member {
        Some(name) if *name != shared.me.name => find(&shared, name).await?,
        _ => shared.me.clone(),
    };
    if !request.force || target != shared.me {
        return send(&shared, target, Operation::Maintenance(request)).await;
    }
    let receipt = executor::perform(&shared, &Operation::Maintenance(request));
    if shared.lock().store_failure.is_none() {
        let _ = timeout(
            shared.timings.interval * 2,
            wait_for_heartbeat(&shared, &target, &receipt),
        )
        .await;
    }
    receipt.result.map_err(CommandError::new)
}

async fn step_down(shared: Arc<Shared>, _: Value) -> Result<Value, CommandError> {
    let lease = shared
        .store
        .get::<LeaseRecord>(keys::LEADER, shared.timings.lease)
        .await
        .map_err(store_failed)?;
    let Some((
        _,
        LeaseRecord {
            leader: Some(leader),
            epoch,
            ..
        },
    )) = lease
    else {
        return Err(CommandError::new("no member leads at the moment"));
    };
    send(&shared, leader.clone(), Operation::StepDown { epoch }).await?;
    let successor = poll(&shared, || async {
        shared.lock().leader().filter(|(_, later)| *later > epoch)
    });
    match successor.await {
        Some((name, epoch)) if name != leader.name => Ok(json!({ "leader": name, "epoch": epoch })),
        _ => Err(CommandError::new(format!(
            "`{}` has stepped down, but no other member has taken over",
            leader.name
        ))),
    }
}

/// The running process of the member `name`.
async fn find(shared: &Shared, name: &str) -> Result<MemberId, CommandError> {
    let mut members = live_members(shared).await?;
    members.retain(|member| member.id == name);
    match members.as_slice() {
        [member] => Ok(member.member_id()),
        [] => Err(CommandError::new(format!(
            "the member `{name}` is unknown or silent"
        ))),
        _ => Err(CommandError::new(format!(
            "several processes are named `{name}`; if it has just restarted, try again"
        ))),
    }
}

/// Reads the store, because the member list may not show the effect of the latest command yet. This member counts
/// with its current state, which may be newer than its heartbeat.
async fn live_members(shared: &Shared) -> Result<Vec<Member>, CommandError> {
    let heartbeats = shared
        .store
        .list::<Heartbeat>(keys::MEMBERS, shared.timings.lease)
        .await
        .map_err(store_failed)?;
    let members = heartbeats.into_iter().map(|it| it.member);
    Ok(members
        .filter(|it| it.member_id() != shared.me)
        .filter(|it| {
            let state = shared.lock();
            !state.member_list.is_overdue(&it.member_id(), state.source)
        })
        .chain([shared.member()])
        .collect())
}

/// Has `target` perform `operation`, and returns the result.
async fn send(
    shared: &Shared,
    target: MemberId,
    operation: Operation,
) -> Result<Value, CommandError> {
    let lifetime_ms = u64::try_from(lifetime(shared).as_millis()).unwrap_or_default();
    let order = Order {
        id: shared.admin.next_id(&shared.me),
        target,
        operation,
        expires_unix_ms: shared.clock.unix_ms() + lifetime_ms,
        is_claimed: false,
        receipt: None,
    };
    submit(shared, &order).await?;
    let (limit, name) = (shared.timings.lease, &order.target.name);
    let announcement = Announcement::new(shared, &order.target);
    let receipt = poll(shared, || async {
        let (_, mut orders) = shared
            .store
            .get::<Orders>(keys::COMMANDS, limit)
            .await
            .ok()??;
        orders.get(&order.id)?.receipt.take()
    })
    .await;
    drop(announcement);
    let Some(receipt) = receipt else {
        let withdraw = |orders: &mut Orders| orders.withdraw(&order.id);
        return Err(CommandError::new(
            match shared.store.update(keys::COMMANDS, limit, withdraw).await {
                Ok(true) => {
                    format!("`{name}` did not respond; the command has expired, and did not run")
                }
                _ => format!(
                    "`{name}` did not confirm the command before it expired; check whether it has run"
                ),
            },
        ));
    };
    if wait_for_heartbeat(shared, &order.target, &receipt).await {
        // After a failure, a later command removes the order.
        let remove = |orders: &mut Orders| orders.0.retain(|it| it.id != order.id);
        let _ = shared.store.update(keys::COMMANDS, limit, remove).await;
    }
    receipt.result.map_err(CommandError::new)
}

/// Adds `order` to the store. After an error it is certain that the order is not there.
async fn submit(shared: &Shared, order: &Order) -> Result<(), CommandError> {
    let limit = shared.timings.lease;
    let attempt = || async {
        let (version, orders) = shared
            .store
            .get::<Orders>(keys::COMMANDS, limit)
            .await
            .map_err(store_failed)?
            .unzip();
        let (mut orders, live) = (orders.unwrap_or_default(), live_members(shared).await?);
        orders
            .admit(order, &live, shared.clock.unix_ms())
            .map_err(CommandError::new)?;
        match shared
            .store
            .put(keys::COMMANDS, version.as_ref(), &orders, limit)
            .await
        {
            // The write may have been applied, so the caller waits for a receipt.
            Ok(_) | Err(StoreError::Unavailable(_)) => Ok(true),
            Err(StoreError::Conflict) => Ok(false),
            Err(error) => Err(store_failed(error)),
        }
    };
    for _ in 0..MAX_CONFLICTS {
        if attempt().await? {
            return Ok(());
        }
    }
    Err(CommandError::new(
        "too many commands are running; try again",
    ))
}

/// Waits until the store has a heartbeat that shows the effect, and adds it to the member list. Returns `false` at the timeout.
async fn wait_for_heartbeat(shared: &Shared, target: &MemberId, receipt: &Receipt) -> bool {
    let observed = poll(shared, || async {
        let (_, heartbeat) = shared
            .store
            .get::<Heartbeat>(&target.key(), shared.timings.lease)
            .await
            .ok()??;
        (heartbeat.beat > receipt.beat).then(|| {
            shared
                .lock()
                .member_list
                .observe_peer(heartbeat, shared.clock.now());
        })
    });
    observed.await.is_some()
}

/// How long an order is valid. In a large cluster its announcement passes through the leader's summary and lease.
fn lifetime(shared: &Shared) -> Duration {
    (shared.timings.interval * 4 + shared.timings.lease * 2).max(Duration::from_secs(5))
}

/// Repeats `attempt` until it has a result, at most for the lifetime of an order.
async fn poll<T, F: Future<Output = Option<T>>>(
    shared: &Shared,
    attempt: impl Fn() -> F,
) -> Option<T> {
    let repeat = async {
        loop {
            if let Some(result) = attempt().await {
                return result;
            }
            sleep(shared.timings.interval / 8).await;
        }
    };
    timeout(lifetime(shared), repeat).await.ok()
}

#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn store_failed(error: StoreError) -> CommandError {
    CommandError::new(format!(
        "the store fails: {error}; only local maintenance with --force works without it"
    ))
}

/// Names the target of an order in this member's heartbeats, until it is dropped.
struct Announcement<'a> {
    shared: &'a Shared,
    target: &'a MemberId,
}

impl<'a> Announcement<'a> {
    fn new(shared: &'a Shared, target: &'a MemberId) -> Self {
        shared
            .lock()
            .notices
            .targets
            .push(target.incarnation.clone());
        shared.wake_heartbeats.notify_one();
        shared.admin.wake_executor.notify_one();
        Self { shared, target }
    }
}

impl Drop for Announcement<'_> {
    fn drop(&mut self) {
        let targets = &mut self.shared.lock().notices.targets;
        if let Some(position) = targets.iter().position(|it| *it == self.target.incarnation) {
            targets.remove(position);
        }
    }
}
