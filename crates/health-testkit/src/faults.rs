//! A message broker and a key-value store in memory, with the faults that a test injects.

mod key_value;
mod pub_sub;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use health_core::BoxError;

pub use key_value::FaultyKeyValue;
pub use pub_sub::FaultyPubSub;

/// A fault of one call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fault {
    /// The call works normally.
    #[default]
    None,
    /// The call succeeds, but has no effect.
    Drop,
    /// The call succeeds, and takes effect after this time.
    Delay(Duration),
    /// The call succeeds, with one bit in the middle changed.
    Corrupt,
    /// The call takes effect twice.
    Duplicate,
    /// The call fails, without effect.
    Fail,
    /// The call never returns, and has no effect.
    Hang,
    /// The call takes effect, but never returns.
    HangAfter,
    /// The call panics.
    Panic,
}

/// The faults of one kind of call; by default there are none. Clones share them, so a test can
/// change them at any time.
#[derive(Clone, Debug, Default)]
pub struct Faults(Arc<Mutex<FaultPlan>>);

#[derive(Debug, Default)]
struct FaultPlan {
    script: VecDeque<Fault>,
    then: Fault,
}

impl Faults {
    /// Injects this fault into each call from now on.
    pub fn always(&self, fault: Fault) {
        self.script([], fault);
    }

    /// Injects one of these faults into each call, and then always `then`.
    pub fn script(&self, faults: impl IntoIterator<Item = Fault>, then: Fault) {
        *self.plan() = FaultPlan {
            script: faults.into_iter().collect(),
            then,
        };
    }

    fn next(&self) -> Fault {
        let mut plan = self.plan();
        let next = plan.script.pop_front();
        next.unwrap_or(plan.then)
    }

    fn plan(&self) -> MutexGuard<'_, FaultPlan> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The error of a call that fails.
fn failure(call: &str) -> BoxError {
    format!("{call} failed: injected by the test").into()
}

/// `bytes` with one bit in the middle changed. Empty input becomes one byte.
fn corrupt(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let middle = bytes.len() / 2;
    match bytes.get_mut(middle) {
        Some(byte) => *byte ^= 1,
        None => bytes.push(1),
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first(faults: &Faults, calls: usize) -> Vec<Fault> {
        (0..calls).map(|_| faults.next()).collect()
    }

    #[test]
    fn a_script_is_followed_to_its_end() {
        let faults = Faults::default();
        assert_eq!(first(&faults, 2), [Fault::None; 2]);
        faults.script([Fault::Drop, Fault::Fail], Fault::Hang);
        assert_eq!(
            first(&faults.clone(), 4),
            [Fault::Drop, Fault::Fail, Fault::Hang, Fault::Hang]
        );
        faults.always(Fault::None);
        assert_eq!(first(&faults, 2), [Fault::None; 2]);
    }

    #[test]
    fn corrupt_changes_any_input() {
        for bytes in [&b""[..], b"x", b"message"] {
            assert_ne!(corrupt(bytes), bytes);
        }
    }
}
