//! Finds the participant that a received datagram belongs to.
//!
//! Datagrams are intercepted in this crate's replacement for `recvmsg`, which is called for the
//! whole process and gets no context. But each RustDDS thread serves one participant, so a global
//! table leads from the calling thread to that participant's [`Reassembler`].

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;

use super::Reassembler;
use crate::health::RustDdsThreads;

/// The reassembler of each RustDDS thread, by kernel thread id.
static REASSEMBLERS: RwLock<BTreeMap<u32, Arc<Reassembler>>> = RwLock::new(BTreeMap::new());

/// While this lives, the datagrams that a participant's threads receive are rewritten.
pub(crate) struct Interception {
    thread_ids: Vec<u32>,
}

impl Interception {
    pub fn new(threads: &RustDdsThreads, reassembler: &Arc<Reassembler>) -> Self {
        REASSEMBLERS.write().extend(threads.ids().map(|id| (id, reassembler.clone())));
        Self { thread_ids: threads.ids().collect() }
    }

    /// Returns `None` for a thread that receives for none of our participants.
    #[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), allow(dead_code))]
    pub fn reassembler_of(thread_id: u32) -> Option<Arc<Reassembler>> {
        REASSEMBLERS.read().get(&thread_id).cloned()
    }
}

impl Drop for Interception {
    fn drop(&mut self) {
        REASSEMBLERS.write().retain(|id, _| !self.thread_ids.contains(id));
    }
}
