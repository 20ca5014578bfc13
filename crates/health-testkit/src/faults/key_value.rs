//! A key-value store in memory, with injected faults.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use health_checks::distributed::KeyValue;
use health_core::BoxError;
use tokio::time::{Instant, sleep};

use super::{Fault, Faults, corrupt, failure};

/// A key-value store in memory, with faults. Clones share all state.
///
/// | fault | put | get | delete |
/// |---|---|---|---|
/// | `Drop` | the value is lost | the key seems to be missing | the key remains |
/// | `Delay` | the value is visible after the delay | the call takes this long | the call takes this long |
/// | `Corrupt` | the value is stored changed | the value is returned changed | none |
/// | `Duplicate` | none | none | none |
/// | `Fail`, `Hang`, `Panic` | the call does that | the call does that | the call does that |
/// | `HangAfter` | the value is stored, and the call never returns | as `Hang` | the key is deleted, and the call never returns |
#[derive(Clone, Debug, Default)]
pub struct FaultyKeyValue {
    values: Arc<Mutex<BTreeMap<String, StoredValue>>>,
    on_put: Faults,
    on_get: Faults,
    on_delete: Faults,
}

/// The value of a key, and one that is not visible yet.
#[derive(Debug, Default)]
struct StoredValue {
    visible: Option<Vec<u8>>,
    delayed: Option<(Instant, Vec<u8>)>,
}

impl FaultyKeyValue {
    /// The faults of [`put`](KeyValue::put).
    pub fn on_put(&self) -> &Faults {
        &self.on_put
    }

    /// The faults of [`get`](KeyValue::get).
    pub fn on_get(&self) -> &Faults {
        &self.on_get
    }

    /// The faults of [`delete`](KeyValue::delete).
    pub fn on_delete(&self) -> &Faults {
        &self.on_delete
    }

    /// All keys, also those whose value is not visible yet.
    pub fn keys(&self) -> Vec<String> {
        self.values().keys().cloned().collect()
    }

    fn values(&self) -> MutexGuard<'_, BTreeMap<String, StoredValue>> {
        self.values.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn store(&self, key: &str, value: Vec<u8>, delay: Option<Duration>) {
        let due = delay.and_then(|delay| Instant::now().checked_add(delay));
        let mut values = self.values();
        let stored = values.entry(key.to_owned()).or_default();
        match due {
            Some(due) => stored.delayed = Some((due, value)),
            None => {
                *stored = StoredValue {
                    visible: Some(value),
                    delayed: None,
                }
            }
        }
    }

    fn visible(&self, key: &str) -> Option<Vec<u8>> {
        let now = Instant::now();
        let mut values = self.values();
        let stored = values.get_mut(key)?;
        if let Some((_, value)) = stored.delayed.take_if(|(due, _)| *due <= now) {
            stored.visible = Some(value);
        }
        stored.visible.clone()
    }
}

#[async_trait]
impl KeyValue for FaultyKeyValue {
    async fn put(&self, key: &str, value: &[u8]) -> Result<(), BoxError> {
        match self.on_put.next() {
            Fault::None | Fault::Duplicate => self.store(key, value.to_vec(), None),
            Fault::Drop => {}
            Fault::Delay(delay) => self.store(key, value.to_vec(), Some(delay)),
            Fault::Corrupt => self.store(key, corrupt(value), None),
            Fault::Fail => return Err(failure("putting")),
            Fault::Hang => pending().await,
            Fault::HangAfter => {
                self.store(key, value.to_vec(), None);
                pending::<()>().await;
            }
            Fault::Panic => panic!("putting panicked: injected by the test"),
        }
        Ok(())
    }

    async fn get(&self, key: &str) -> Result<Option<Vec<u8>>, BoxError> {
        match self.on_get.next() {
            Fault::None | Fault::Duplicate => Ok(self.visible(key)),
            Fault::Drop => Ok(None),
            Fault::Delay(delay) => {
                sleep(delay).await;
                Ok(self.visible(key))
            }
            Fault::Corrupt => Ok(self.visible(key).as_deref().map(corrupt)),
            Fault::Fail => Err(failure("getting")),
            Fault::Hang | Fault::HangAfter => pending().await,
            Fault::Panic => panic!("getting panicked: injected by the test"),
        }
    }

    async fn delete(&self, key: &str) -> Result<(), BoxError> {
        match self.on_delete.next() {
            Fault::Drop => return Ok(()),
            Fault::Delay(delay) => sleep(delay).await,
            Fault::Fail => return Err(failure("deleting")),
            Fault::Hang => pending().await,
            Fault::HangAfter => {
                self.values().remove(key);
                pending::<()>().await;
            }
            Fault::Panic => panic!("deleting panicked: injected by the test"),
            Fault::None | Fault::Corrupt | Fault::Duplicate => {}
        }
        self.values().remove(key);
        Ok(())
    }
}
