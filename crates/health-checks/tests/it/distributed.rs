//! Round trips through message brokers and key-value stores.

mod key_value;
mod leaks;
mod leftovers;
mod misbehaving_pub_sub;
mod pub_sub;
