//! The memory of this process: allocator settings, returning freed memory to the system, and
//! locking pages.
//!
//! The "queues" are those of samples that `tidewire_memory` accounts for. They grow during a
//! backlog, and the allocator would keep that memory afterwards.

use std::sync::Once;
use std::time::Duration;

use rustix::mm::{MlockAllFlags, mlockall};
use tidewire_resources::host::Abilities;

/// How often the size of the queues is sampled.
const BACKLOG_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The queues must have shrunk by this much before the allocator is trimmed.
const MIN_RETURNED_BYTES: usize = 8 << 20;

/// Limits the allocator's arenas, so that query threads share freed memory. By default glibc keeps
/// eight arenas per core, and each keeps what its largest result took.
///
/// Also raises the thresholds for returning memory. Batches of rows are a few MB large and
/// short-lived: unmapping and mapping them each time costs a recorder a tenth of its CPU time.
#[cfg(target_env = "gnu")]
pub fn configure_allocator() {
    let cores = std::thread::available_parallelism().map_or(2, |cores| cores.get().max(2));
    let cores = cores.try_into().unwrap_or(libc::c_int::MAX);
    let settings = [
        (libc::M_ARENA_MAX, cores),
        (libc::M_MMAP_THRESHOLD, 32 << 20),
        (libc::M_TRIM_THRESHOLD, 128 << 20),
    ];
    for (parameter, value) in settings {
        // SAFETY: `mallopt` sets a parameter, before any other thread exists.
        unsafe { libc::mallopt(parameter, value) };
    }
}

#[cfg(not(target_env = "gnu"))]
pub fn configure_allocator() {}

/// Returns the memory that writers and the allocator have cached to the system.
pub fn release_unused() {
    tidewire_bus::trim_writers();
    trim_allocator();
}

/// Gives the queues of this process half of a node's memory limit at most, and returns their memory
/// after each backlog.
pub fn manage_queues(limit: Option<u64>) {
    if let Some(half) = limit.and_then(|bytes| usize::try_from(bytes / 2).ok()) {
        tidewire_memory::set_budget(half.min(tidewire_memory::budget()));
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
        std::thread::sleep(BACKLOG_CHECK_INTERVAL);
        let peak = tidewire_memory::take_peak();
        highest = peak.max(highest);
        // Under a steady load the same memory is soon needed again.
        if peak < highest / 2 && highest - peak >= MIN_RETURNED_BYTES {
            trim_allocator();
            tracing::debug!(bytes = highest - peak, "returned the memory of a backlog");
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
