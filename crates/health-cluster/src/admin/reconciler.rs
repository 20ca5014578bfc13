//! Applies the desired state to this member. If maintenance was set on this member while the store
//! was down, writes it to the store afterwards.

use std::collections::BTreeMap;
use std::mem::DropGuard;
use std::sync::Arc;
use std::time::Duration;

use health_core::integration::cluster::forbid_restart;
use health_core::integration::extensions::MaintenanceRequest;
use health_core::{Error, Health, ReporterSpec};
use tokio::time::{sleep, timeout};

use super::desired::{DesiredState, Maintenance};
use super::state::Applied;
use super::store;
use crate::clock::system_time;
use crate::leader::leadership::StopCause;
use crate::shared::Shared;
use crate::store::{StoreError, keys};

/// The check that keeps a node unready while it restores its maintenance.
const JOIN_CHECK: &str = "cluster-join";
/// How long a member that joins waits for the store.
const JOIN_INTERVALS: u32 = 5;
/// How often the leader and the members in maintenance read the record without an announcement. The
/// sender of a command may have crashed, or the store may have lost the record.
const POLL_INTERVALS: u32 = 10;
/// The setting of a member is removed when the member has been gone for this long, unless it has a
/// later end.
const EXPIRY: Duration = Duration::from_hours(1);

/// Applies the stored maintenance to a node that joins. The node is not ready until that is done,
/// or the store has failed for some intervals.
pub(crate) async fn restore(shared: &Shared, health: &Health) -> Result<(), Error> {
    let _reporter =
        health.register_reporter(forbid_restart(ReporterSpec::new(JOIN_CHECK).critical()))?;
    let _unregister = DropGuard::new((), |()| drop(health.unregister(JOIN_CHECK)));

    let interval = shared.timings.interval;
    let limit = shared.timings.lease.min(interval * JOIN_INTERVALS);
    let attempts = async {
        while let Err(StoreError::Unavailable(_)) = synchronize(shared, &[]).await {
            sleep(interval / 4).await;
        }
    };
    let _ = timeout(limit.max(interval), attempts).await;
    Ok(())
}

/// Runs after each exchange of heartbeats, and usually does not call the store.
pub(crate) async fn run(shared: Arc<Shared>) {
    let period = shared.timings.interval * POLL_INTERVALS;
    let mut next_poll = shared.clock.now() + period;
    // By name and version, so that a new setting for an absent member gets the whole time.
    let mut gone_since = BTreeMap::<(String, u64), Duration>::new();

    loop {
        shared.admin.wake_reconciler.notified().await;
        let now = shared.clock.now();
        expire_maintenance(&shared, now);

        let is_stored = shared.admin.applied().is_stored;
        let is_on = shared.admin.applied().maintenance.is_on();
        let is_leader = shared.leadership.epoch().is_some();
        let is_announced = announced(&shared) > shared.lock().notices.revision;
        let is_due = now >= next_poll && (is_leader || is_on);
        if is_stored && !is_announced && !is_due {
            continue;
        }

        gone_since.retain(|(name, _), _| is_leader && is_gone(&shared, name));
        let expired = gone_since
            .iter()
            .filter(|(_, since)| now > **since + EXPIRY);
        let expired: Vec<_> = expired.map(|(key, _)| key.clone()).collect();

        // After a failure, the next exchange causes a retry.
        if let Ok(desired) = synchronize(&shared, &expired).await {
            next_poll = now + period;
            let unix_ms = Some(shared.clock.unix_ms());
            let before = std::mem::take(&mut gone_since);
            for (name, setting) in desired.maintenance {
                if is_leader && is_gone(&shared, &name) && setting.until_unix_ms <= unix_ms {
                    let key = (name, setting.version);
                    let since = before.get(&key).copied().unwrap_or(now);
                    gone_since.insert(key, since);
                }
            }
        }
    }
}

/// Ends the maintenance of this member if its time is up.
fn expire_maintenance(shared: &Shared, now: Duration) {
    let mut applied = shared.admin.applied();
    if applied.expiry.take_if(|expiry| *expiry <= now).is_some() {
        let expired = applied.maintenance.expired();
        set_maintenance(shared, &mut applied, expired);
        applied.is_stored = false;
    }
}

fn is_gone(shared: &Shared, name: &str) -> bool {
    !shared.lock().member_list.lists(name)
}

/// The latest revision that a member has announced.
pub(super) fn announced(shared: &Shared) -> u64 {
    let state = shared.lock();
    let revisions = state.all_notices().map(|notices| notices.revision);
    revisions.max().unwrap_or_default()
}

/// Merges this member's setting with the stored one, and removes the `expired` settings, by name
/// and version.
pub(super) async fn synchronize(
    shared: &Shared,
    expired: &[(String, u64)],
) -> Result<DesiredState, StoreError> {
    let name = &shared.me.name;
    let announced = announced(shared);
    let own = shared.admin.applied().maintenance.clone();

    let store = store(shared);
    let update = store.update(keys::DESIRED, |desired: &mut DesiredState| {
        desired
            .maintenance
            .retain(|name, setting| !expired.contains(&(name.clone(), setting.version)));
        if own.supersedes(&desired.maintenance_of(name)) {
            desired.maintenance.insert(name.clone(), own.clone());
            desired.revise(announced);
        }
        desired.clone()
    });

    let desired = update.await?;
    apply(shared, &desired, announced);
    Ok(desired)
}

/// Acts on a record that was read after the `announced` revision, and announces the record to the
/// other members.
pub(super) fn apply(shared: &Shared, desired: &DesiredState, announced: u64) {
    let stored = desired.maintenance_of(&shared.me.name);
    let mut applied = shared.admin.applied();
    applied.is_stored = !applied.maintenance.supersedes(&stored);
    if stored.supersedes(&applied.maintenance) {
        set_maintenance(shared, &mut applied, stored);
    }

    if desired.step_down > applied.step_down && desired.step_down == shared.leadership.epoch() {
        applied.step_down = desired.step_down;
        shared.leadership.step_down(StopCause::Planned);
    }

    let notices = &mut shared.lock().notices;
    if desired.revision.max(announced) > notices.revision {
        notices.revision = desired.revision.max(announced);
        shared.context.wake_heartbeats.notify_one();
    }
}

/// Changes the maintenance of this member without the store, and returns the setting.
pub(super) fn force(shared: &Shared, reason: Option<String>, for_ms: Option<u64>) -> Maintenance {
    let mut applied = shared.admin.applied();
    let setting = applied
        .maintenance
        .next(reason, for_ms, shared.clock.unix_ms());
    applied.is_stored = false;
    set_maintenance(shared, &mut applied, setting);
    applied.maintenance.clone()
}

fn set_maintenance(shared: &Shared, applied: &mut Applied, setting: Maintenance) {
    let unix_ms = shared.clock.unix_ms();
    let for_ms = setting
        .until_unix_ms
        .map(|until| until.saturating_sub(unix_ms));
    let reason = setting.reason.clone().filter(|_| for_ms != Some(0));

    // The node itself ends the maintenance after `for_ms`, even if the store is down by then.
    if let Some(health) = shared.health.upgrade() {
        let end = setting.until_unix_ms.map(system_time);
        // The heartbeat shows if a maintenance file keeps the node out of service.
        let _ = MaintenanceRequest::new(reason, for_ms).apply_until(&health, end);
    }

    // The heartbeats confirm the setting only after it has taken effect.
    shared.lock().notices.maintenance = setting.version;
    shared.context.wake_heartbeats.notify_one();
    applied.expiry = for_ms.map(|ms| shared.clock.now() + Duration::from_millis(ms));
    applied.maintenance = setting;
}
