//! Round trips through message brokers and key-value stores.

mod key_value;
mod leaks;
mod leftovers;
mod misbehaving_pub_sub;
mod pub_sub;

use health_core::CheckState;
use serde_json::Value;

/// A detail of a check; null if there is none of this name.
fn detail(state: &CheckState, key: &str) -> Value {
    let details = state.details.as_ref();
    let detail = details.and_then(|details| details.get(key));
    detail.cloned().unwrap_or_default()
}
