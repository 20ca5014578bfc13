//! Runs the orders for this member, each at most once.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use super::orders::{Operation, Order, Orders, Receipt};
use crate::shared::{ElectionCommand, Shared};
use crate::store::{StoreError, keys};

/// Reads the orders only while a heartbeat announces one for this member.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut finished = BTreeMap::new();
    loop {
        shared.admin.wake_executor.notified().await;
        if shared
            .lock()
            .all_notices()
            .any(|it| it.targets.contains(&shared.me.incarnation))
        {
            // The next heartbeat causes a retry.
            let _ = run_orders(&shared, &mut finished).await;
        }
    }
}

/// `finished` remembers orders beyond their expiry, because the write of a receipt may fail.
async fn run_orders(
    shared: &Shared,
    finished: &mut BTreeMap<String, Order>,
) -> Result<(), StoreError> {
    let limit = shared.timings.lease;
    let claim = |orders: &mut Orders| orders.claim(&shared.me);
    finished.retain(|_, order| !order.is_abandoned(shared.clock.unix_ms()));
    for order in shared.store.update(keys::COMMANDS, limit, claim).await? {
        let order = finished.entry(order.id.clone()).or_insert(order);
        order.receipt.get_or_insert_with(|| {
            if shared.clock.unix_ms() < order.expires_unix_ms {
                return perform(shared, &order.operation);
            }
            let reason = format!(
                "the command has expired by the clock of `{}`, and did not run",
                shared.me.name
            );
            Receipt {
                result: Err(reason),
                beat: 0,
            }
        });
        let confirm = |orders: &mut Orders| orders.get(&order.id).map(|it| it.clone_from(order));
        shared.store.update(keys::COMMANDS, limit, confirm).await?;
    }
    Ok(())
}

pub(super) fn perform(shared: &Shared, operation: &Operation) -> Receipt {
    let result = match (operation, shared.health.upgrade()) {
        (_, None) => Err("the member has stopped".to_owned()),
        (Operation::Maintenance(request), Some(health)) => {
            request.apply(&health).map_err(|error| error.to_string())
        }
        (Operation::StepDown { epoch }, _) => {
            if shared.lease.epoch() == Some(*epoch) {
                shared.send(ElectionCommand::StepDown);
            }
            Ok(Value::Null)
        }
    };
    let beat = shared.next_heartbeat().beat;
    shared.wake_heartbeats.notify_one();
    Receipt { result, beat }
}
