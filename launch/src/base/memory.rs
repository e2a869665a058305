//! The memory of this process: allocator settings, trimming and locking.

use rustix::mm::{MlockAllFlags, mlockall};
use tidewire_resources::host::Abilities;

/// Limits the allocator's arenas, so that query threads share freed memory. By default glibc keeps eight arenas per core, and each keeps
/// what its largest result took.
///
/// Also raises the thresholds for returning memory. Batches of rows are a few MB large and short-lived: unmapping and mapping them each
/// time costs a recorder a tenth of its CPU time.
#[cfg(target_env = "gnu")]
pub fn share() {
    let cores = std::thread::available_parallelism().map_or(2, |cores| cores.get().max(2));
    let cores = cores.try_into().unwrap_or(libc::c_int::MAX);
    let numbers = [
        (libc::M_ARENA_MAX, cores),
        (libc::M_MMAP_THRESHOLD, 32 << 20),
        (libc::M_TRIM_THRESHOLD, 128 << 20),
    ];
    for (name, number) in numbers {
        // SAFETY: `mallopt` sets a parameter, before any other thread exists.
        unsafe { libc::mallopt(name, number) };
    }
}

#[cfg(not(target_env = "gnu"))]
pub fn share() {}

/// Returns the memory that writers and the allocator have cached to the system.
pub fn tidy() {
    tidewire_bus::trim_writers();
    // SAFETY: any thread may call it at any time.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0)
    };
}

/// Locks each page into memory once it is touched, if the host allows that. Otherwise the launcher warns.
pub fn lock() {
    let all = MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT;
    if Abilities::may_lock() {
        mlockall(all).unwrap_or_else(|error| tracing::warn!(%error, "memory is not locked"));
    }
}
