//! Detects the death of a RustDDS thread, which is otherwise silent: samples just stop.
//!
//! RustDDS gives out no handles to its threads, so they are found in `/proc` by their names.

use std::collections::BTreeSet;
use std::fs;

use crate::procfs::numbered_entries;

/// The names of all of RustDDS's threads begin with this.
pub(crate) const THREAD_NAME_PREFIX: &str = "RustDDS";

/// The RustDDS threads of one participant.
#[derive(Clone, Debug, Default)]
pub(crate) struct RustDdsThreads {
    /// The kernel's ids of the threads. None are known without `/proc`.
    ids: BTreeSet<u32>,
}

impl RustDdsThreads {
    /// Runs `start`, and finds the threads that it has spawned. No other participant may start
    /// meanwhile.
    pub fn spawned_by<R>(start: impl FnOnce() -> R) -> (R, Self) {
        let before = running_threads();
        let result = start();
        let ids = running_threads().difference(&before).copied().collect();
        (result, Self { ids })
    }

    pub fn ids(&self) -> impl Iterator<Item = u32> {
        self.ids.iter().copied()
    }

    pub fn are_all_alive(&self) -> bool {
        self.ids.is_empty() || self.ids.is_subset(&running_threads())
    }

    pub fn is_any_alive(&self) -> bool {
        self.ids().any(has_rustdds_name)
    }
}

/// The RustDDS threads of all participants in this process.
fn running_threads() -> BTreeSet<u32> {
    numbered_entries("/proc/self/task").into_iter().filter(|id| has_rustdds_name(*id)).collect()
}

fn has_rustdds_name(thread_id: u32) -> bool {
    let name = fs::read_to_string(format!("/proc/self/task/{thread_id}/comm"));
    name.is_ok_and(|name| name.starts_with(THREAD_NAME_PREFIX))
}
