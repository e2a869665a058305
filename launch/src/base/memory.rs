//! The memory of this process: how the allocator keeps it, giving it back, locking it.

use rustix::mm::{MlockAllFlags, mlockall};
use tidewire_resources::host::Abilities;

/// Threads that answer questions give their memory back to others. Unless told, the allocator keeps eight times as many
/// pools as there are cores, and each keeps what its largest answer took.
///
/// Batches of rows are some MB large, and soon gone. To give their memory back to the system each time, and to get it again, takes
/// a recorder a tenth of its time.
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
        // SAFETY: it sets a number, before there are other threads.
        unsafe { libc::mallopt(name, number) };
    }
}

#[cfg(not(target_env = "gnu"))]
pub fn share() {}

/// Gives the system what writers and the allocator keep for later.
pub fn tidy() {
    tidewire_bus::tidy_writers();
    // SAFETY: any thread may call it at any time.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0)
    };
}

/// Keeps every page in memory once it has been used, if the host allows that. The launcher says so where it does not.
pub fn lock() {
    let all = MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT;
    if Abilities::may_lock() {
        mlockall(all).unwrap_or_else(|error| tracing::warn!(%error, "memory is not locked"));
    }
}
