//! The maintenance thread, which alternates between a step of compaction and a run of retention.
//!
//! Both replace data files, so they run under the rewrite lock. The thread also saves the two small
//! files that retention depends on: the reception times of late rows, and the steady clock.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::compaction::{CALM_INTERVAL, Compactor};
use super::retention::RetentionMemo;
use crate::base::{StoreError, StoreOptions, Work};
use crate::engine::{Engine, Shared};
use crate::index::TierAccess;
use crate::lock::WriterLock;

/// How often an idle thread checks for work.
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

/// Compaction yields to other programs, but still gets a third of their share, so that it keeps up.
const NICENESS: i32 = 5;

/// The body of the thread. In a simulation it ends at once, and [`maintain_now`] takes its place.
pub fn run_maintenance_thread(shared: Arc<Shared>) {
    // On Linux this concerns the calling thread alone, and lowers its share of the disk too.
    let _ = rustix::process::nice(NICENESS);
    let mut compactor = Compactor::in_background(shared.clone());
    let mut memo = RetentionMemo::default();
    while !compactor.is_stopping() && shared.simulated_clock.is_none() {
        save_clocks(&shared, false);

        let rewrite = shared.rewrite_lock.background();
        let compaction = compactor.compact_step();
        shared.activity.note_outcome(Work::Compaction, compaction.as_ref().err());
        if let Err(error) = &compaction {
            tracing::error!(%error, "compaction failed and will be retried");
        }
        let expiry = shared.expire(&mut memo);
        shared.activity.note_outcome(Work::Expiry, expiry.as_ref().err());
        if let Err(error) = expiry {
            tracing::error!(%error, "retention failed and will be retried");
        }
        drop(rewrite);

        let has_compacted = matches!(compaction, Ok(true));
        if !has_compacted {
            wait_for_work(&shared, compaction.is_err());
        }
    }

    if !shared.is_abandoned() {
        save_clocks(&shared, true);
    }
}

fn save_clocks(shared: &Shared, is_closing: bool) {
    // Reading the clock advances it, and notices a step.
    shared.steady_now();
    // IMPORTANT: a step is saved before the clock, from which a restart could find it again.
    shared.save_late_rows();
    shared.save_steady_clock(is_closing);
}

fn wait_for_work(shared: &Shared, has_failed: bool) {
    let mut state = shared.state.lock();
    // Files with uncompressed blocks only wait for the load to drop, so they are tried again soon.
    let has_work = !state.deferred.is_empty() && !has_failed;
    let interval = if has_work { CALM_INTERVAL } else { IDLE_INTERVAL };
    if !state.closing {
        shared.wake_maintenance.wait_for(&mut state, interval);
    }
}

/// Compacts on the calling thread until no files are worth merging, then applies retention.
pub fn maintain_now(shared: &Arc<Shared>) -> Result<(), StoreError> {
    let mut compactor = Compactor::new(shared.clone());
    let _rewrite = shared.rewrite_lock.background();
    while compactor.compact_step()? {}
    shared.expire(&mut RetentionMemo::default())
}

/// Opens an existing recording with this thread and the default options, for an offline tool.
pub(super) fn start_engine(
    dir: &Path,
    tier: TierAccess,
    lock: WriterLock,
) -> Result<Engine, StoreError> {
    let existed = true;
    Engine::start(
        dir.to_owned(),
        StoreOptions::default(),
        tier,
        existed,
        lock,
        None,
        run_maintenance_thread,
    )
}
