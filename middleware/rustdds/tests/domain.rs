//! Domains that no other test uses.

use std::collections::BTreeMap;
use std::sync::Mutex;

/// Returns a free domain, which stays reserved until this process ends. `number` is only a label:
/// the same one gives the same domain again.
pub fn domain(number: u32) -> u16 {
    static RESERVED: Mutex<BTreeMap<u32, u16>> = Mutex::new(BTreeMap::new());
    *RESERVED.lock().unwrap().entry(number).or_insert_with(tidewire_bus::testing::free_domain)
}
