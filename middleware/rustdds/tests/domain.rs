//! Domains that no other test uses.

use std::collections::BTreeMap;
use std::sync::Mutex;

/// The same domain for the same `number`, reserved until this process ends.
pub fn domain(number: u32) -> u16 {
    static RESERVED: Mutex<BTreeMap<u32, u16>> = Mutex::new(BTreeMap::new());
    *RESERVED.lock().unwrap().entry(number).or_insert_with(tidewire_bus::testing::free_domain)
}
