//! The memory of this process: allocator settings, returning freed memory to the system, and
//! locking pages.
//!
//! The "queues" are those of samples that `tidewire_memory` accounts for. They grow during a
//! backlog, and the allocator would keep that memory afterwards.

use std::sync::Once;
use std::time::Duration;

use rustix::mm::{MlockAllFlags, mlockall};
use tidewire_memory::Share;
use tidewire_resources::host::Abilities;
use tidewire_table::part::Cache;

/// How often the size of the queues is sampled during a backlog.
const BACKLOG_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The queues must have shrunk by this much before the allocator is trimmed.
const MIN_RETURNED_BYTES: usize = 8 << 20;

/// A larger allocation is mapped by itself, and so goes back to the system when it is freed.
const MMAP_THRESHOLD_BYTES: usize = 32 << 20;
const MMAP_THRESHOLD: Share = Share::one_in(128).at_most(MMAP_THRESHOLD_BYTES);

/// The free memory that the allocator may keep at the end of each arena.
const TRIM_THRESHOLD_BYTES: usize = 128 << 20;
const TRIM_THRESHOLD: Share = Share::one_in(32).at_most(TRIM_THRESHOLD_BYTES);

/// Limits the allocator's arenas, so that query threads share freed memory. By default glibc keeps
/// eight arenas per core, and each keeps what its largest result took.
///
/// Also raises the thresholds for returning memory, as far as the limit of the process allows.
/// Batches of rows are a few MB large and short-lived: unmapping and mapping them each time costs a
/// recorder a tenth of its CPU time.
pub fn configure_allocator() {
    #[cfg(target_env = "gnu")]
    {
        let cores = std::thread::available_parallelism().map_or(2, |cores| cores.get().max(2));
        set_parameter(libc::M_ARENA_MAX, cores);
    }
    set_thresholds(MMAP_THRESHOLD.bytes(), TRIM_THRESHOLD.bytes());
}

#[cfg(target_env = "gnu")]
fn set_thresholds(mmap_bytes: usize, trim_bytes: usize) {
    set_parameter(libc::M_MMAP_THRESHOLD, mmap_bytes);
    set_parameter(libc::M_TRIM_THRESHOLD, trim_bytes);
}

#[cfg(not(target_env = "gnu"))]
fn set_thresholds(_mmap_bytes: usize, _trim_bytes: usize) {}

#[cfg(target_env = "gnu")]
fn set_parameter(parameter: libc::c_int, value: usize) {
    // SAFETY: `mallopt` sets a parameter under the allocator's own lock.
    unsafe { libc::mallopt(parameter, value.try_into().unwrap_or(libc::c_int::MAX)) };
}

/// Lets the allocator keep freed memory as it does without a limit. That is faster, and is safe for
/// a node with a `memory` of its own: the launcher has it [release](release_unused) the memory near
/// that limit, and the kernel's limit is wider.
pub fn leave_trimming_to_launcher() {
    set_thresholds(MMAP_THRESHOLD_BYTES, TRIM_THRESHOLD_BYTES);
}

/// Returns the memory that writers and the allocator have cached to the system.
pub fn release_unused() {
    tidewire_bus::trim_writers();
    trim_allocator();
}

/// Fits this process into the memory limit of a node, and returns the memory of its queues after
/// each backlog.
pub fn manage(node_limit: Option<u64>) {
    // A launcher has passed the limit to the process already, but an embedding program has not.
    if let Some(bytes) = node_limit
        && bytes < tidewire_memory::limit()
    {
        tidewire_memory::lower_limit(bytes);
        Cache::refit_shared();
    }

    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        let thread = std::thread::Builder::new().name("tidewire-memory".into());
        if let Err(error) = thread.spawn(return_memory_after_backlogs) {
            tracing::warn!(%error, "memory is not returned after a backlog");
        }
    });
}

fn return_memory_after_backlogs() {
    // The most that the queues have held since the last trim.
    let mut highest = 0;
    loop {
        if highest < MIN_RETURNED_BYTES {
            tidewire_memory::wait_for_backlog();
        }
        std::thread::sleep(BACKLOG_CHECK_INTERVAL);
        let peak = tidewire_memory::take_peak();
        highest = peak.max(highest);
        // Under a steady load the same memory is soon needed again.
        if peak < highest / 2 {
            if highest - peak >= MIN_RETURNED_BYTES {
                trim_allocator();
                tracing::debug!(bytes = highest - peak, "returned the memory of a backlog");
            }
            highest = peak;
        }
    }
}

fn trim_allocator() {
    // SAFETY: any thread may call it at any time.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0)
    };
}

/// Locks each page into memory once it is touched, if the host allows that. Otherwise the launcher
/// warns.
pub fn lock_pages() {
    let flags = MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT;
    if Abilities::may_lock()
        && let Err(error) = mlockall(flags)
    {
        tracing::warn!(%error, "memory is not locked");
    }
}
