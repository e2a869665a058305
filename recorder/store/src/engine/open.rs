//! Opens a recording for writing: completes its folder, recovers it, and builds the state that the
//! threads start from. A *seq* is the number that the journal gives each write.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};

use parking_lot::{Condvar, Mutex};
use tidewire_table::part::Cache;

use super::create::create;
use super::expiry_time::ExpiryTime;
use super::shared::Shared;
use super::state::EngineState;
use crate::base::{FORMAT_VERSION, JOURNAL, Manifest, PARTS, StoreError, StoreOptions, mount};
use crate::index::{LateRows, TierAccess};
use crate::journal::queue::CommitQueue;
use crate::recovery::{RecoveredJournal, Recovery, log_recovery, recover};
use crate::samples::Topics;
use crate::v1::period_ns;

/// Creates what the recording's folder lacks, and returns its manifest.
pub fn open_folder(
    dir: &Path,
    options: &StoreOptions,
    existed: bool,
) -> Result<Manifest, StoreError> {
    // Copies omit empty folders, and the journal of a closed recording is empty.
    let journal = dir.join(JOURNAL);
    fs::create_dir_all(&journal).map_err(StoreError::io(&journal, "create"))?;
    options.files.sync_dir(dir).map_err(StoreError::io(dir, "sync"))?;

    let mut manifest = if existed { Manifest::read(dir)? } else { create(dir, options)? };
    if manifest.format < FORMAT_VERSION {
        // The LMDB environments of format 1 stay where they are. New data is in a format that older
        // releases cannot read.
        manifest.format = FORMAT_VERSION;
        manifest.write(&*options.files, dir)?;
    }

    // A running copy lists the folders when it begins. It has to find the files that replace the
    // journal meanwhile.
    let parts = dir.join(PARTS);
    fs::create_dir_all(&parts).map_err(StoreError::io(&parts, "create"))?;
    Ok(manifest)
}

/// A recording that has been recovered, and has no threads yet.
pub struct InitialState {
    pub shared: Arc<Shared>,
    /// The commit thread continues this journal.
    pub journal: RecoveredJournal,
    pub recovery: Recovery,
}

/// Reads the index and replays the journal. The caller must hold the recording's lock.
pub fn recover_state(
    dir: PathBuf,
    manifest: &Manifest,
    options: StoreOptions,
    tier: TierAccess,
    simulated_clock: Option<Arc<AtomicI64>>,
) -> Result<InitialState, StoreError> {
    // A recording keeps the partitioning that it was created with.
    let options = StoreOptions { partition: manifest.partition, ..options };
    let period_ns = period_ns(manifest);
    let recovered = recover(&dir, tier, &options, period_ns)?;
    log_recovery(&dir, &recovered.report);
    warn_if_remote(&dir);

    // New writes are numbered above every seq that an earlier run may have assigned.
    let last_seq = recovered.floor;
    let state = EngineState {
        journal: CommitQueue::after(last_seq),
        topics: Topics::new(recovered.catalog),
        samples: recovered.samples,
        deferred: recovered.deferred,
        charge: Default::default(),
        tables: recovered.tables,
        flush: Default::default(),
        subscribers: Default::default(),
        closing: false,
    };

    let shared = Arc::new(Shared {
        // The write path.
        state: Mutex::new(state),
        wake_commit: Condvar::new(),
        wake_encoders: Condvar::new(),
        wake_seal: Condvar::new(),
        wake_flush: Condvar::new(),
        wake_maintenance: Condvar::new(),
        progress: Condvar::new(),
        acknowledged: AtomicU64::new(last_seq),
        sync_listeners: Default::default(),
        first_loading_seq: AtomicU64::new(u64::MAX), // No bulk load is running.
        sealed_below: AtomicU64::new(0),
        written: AtomicU64::new(0),

        // Data files.
        next_file_number: AtomicU64::new(recovered.index.listing.next_file_number.max(1)),
        index: Mutex::new(recovered.index),
        known_format: manifest.format.into(),
        shipping: Default::default(),
        cache: Arc::new(Cache::shared()),

        // Changes to stored data.
        rewrite_lock: Default::default(),
        deletion_lock: Mutex::new(()),
        deletion_count: AtomicU64::new(0),
        change_count: AtomicU64::new(0),

        // Retention.
        simulated_clock,
        expiry: ExpiryTime::read(&dir),
        evicted_before: AtomicI64::new(i64::MIN),
        late_rows: Mutex::new(LateRows::read(&dir)?),

        // Tables.
        registry: recovered.registry.into(),
        series_numbers: Default::default(),
        has_lost_rows: AtomicBool::new(false),

        // Status.
        is_replica: AtomicBool::new(false),
        damage: Default::default(),
        divergence: Default::default(),
        activity: Default::default(),
        abandoned: AtomicBool::new(false),

        // Configuration.
        commit_interval: Mutex::new(options.commit_interval),
        options,
        tier,
        period_ns,
        dir,
    });
    shared.observe_clock_at_start();
    Ok(InitialState { shared, journal: recovered.journal, recovery: recovered.report })
}

fn warn_if_remote(dir: &Path) {
    if let Some(kind) = mount::remote(dir) {
        tracing::warn!(
            "{} is on a remote file system ({kind}), where recorded blocks may get damaged: record \
             to a local disk and copy the folder afterwards; it can be read from there",
            dir.display()
        );
    }
}
