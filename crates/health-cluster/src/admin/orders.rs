//! The commands in flight between members. Pure.
//!
//! All orders share one record, so compare-and-set serializes them. The sender adds an order. The target claims it,
//! runs it and adds the receipt. The sender removes the order once the target's heartbeat shows the effect.

use health_core::integration::MaintenanceRequest;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::membership::member::{Member, MemberId};

const MAX_ORDERS: usize = 32;
/// How long an order outlasts its expiry if its sender does not remove it. The target may have run it just in time.
const GRACE_MS: u64 = 30_000;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Orders(pub(super) Vec<Order>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Order {
    pub(super) id: String,
    pub(super) target: MemberId,
    pub(super) operation: Operation,
    pub(super) expires_unix_ms: u64,
    pub(super) is_claimed: bool,
    pub(super) receipt: Option<Receipt>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Operation {
    Maintenance(MaintenanceRequest),
    StepDown { epoch: u64 },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Receipt {
    pub(super) result: Result<Value, String>,
    /// The target's heartbeats after this one show the effect.
    pub(super) beat: u64,
}

impl Order {
    pub(super) fn is_abandoned(&self, unix_ms: u64) -> bool {
        unix_ms > self.expires_unix_ms.saturating_add(GRACE_MS)
    }
}

impl Orders {
    pub(super) fn get(&mut self, id: &str) -> Option<&mut Order> {
        self.0.iter_mut().find(|order| order.id == id)
    }

    /// Adds `order`, or returns the reason to refuse it. The `live` members must have been read after the orders.
    pub(super) fn admit(
        &mut self,
        order: &Order,
        live: &[Member],
        unix_ms: u64,
    ) -> Result<(), String> {
        self.0.retain(|it| !it.is_abandoned(unix_ms));
        let name = &order.target.name;
        let has_substitute = live
            .iter()
            .any(|it| it.ready && it.id != *name && !self.takes_out(it));
        match &order.operation {
            Operation::Maintenance(request) if request.on && !request.force && !has_substitute => {
                Err(format!(
                    "maintenance of `{name}` would leave no ready member; use --force to do it anyway"
                ))
            }
            Operation::StepDown { .. } if !has_substitute => Err(format!(
                "no other member is ready to take over from `{name}`"
            )),
            _ if self.0.len() >= MAX_ORDERS => {
                Err(format!("{MAX_ORDERS} commands are running; try again"))
            }
            _ => {
                self.0.push(order.clone());
                Ok(())
            }
        }
    }

    fn takes_out(&self, member: &Member) -> bool {
        self.0.iter().any(|order| {
            order.target == member.member_id()
                && matches!(&order.operation, Operation::Maintenance(request) if request.on)
        })
    }

    /// Claims and returns the orders for `me` that have no receipt.
    pub(super) fn claim(&mut self, me: &MemberId) -> Vec<Order> {
        let open = self
            .0
            .iter_mut()
            .filter(|it| it.target == *me && it.receipt.is_none());
        open.map(|order| {
            order.is_claimed = true;
            order.clone()
        })
        .collect()
    }

    /// Removes an order unless it is claimed. Returns whether it was removed, and so never runs.
    pub(super) fn withdraw(&mut self, id: &str) -> bool {
        self.0
            .extract_if(.., |it| it.id == id && !it.is_claimed)
            .count()
            > 0
    }
}
