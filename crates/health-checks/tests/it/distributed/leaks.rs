//! Many round trips leak nothing.

use health_checks::distributed::{KeyValueCheck, PubSubCheck};
use health_checks::testing::{MemoryKeyValue, MemoryPubSub};

use crate::harness::{alone, leaks_nothing};
use crate::support::block_on;

#[test]
fn publishing_and_subscribing() {
    alone("distributed::leaks::publishing_and_subscribing", || {
        let events = MemoryPubSub::default();
        block_on(leaks_nothing(PubSubCheck::new(events.clone())));
        assert_eq!(events.subscriptions(), 0);
    });
}

#[test]
fn putting_and_getting() {
    alone("distributed::leaks::putting_and_getting", || {
        let store = MemoryKeyValue::default();
        block_on(leaks_nothing(KeyValueCheck::new(store.clone())));
        assert_eq!(store.keys(), [""; 0]);
    });
}
