//! Lists directories whose files other processes create and remove at any time.

use std::fs::DirEntry;
use std::path::Path;

/// Where Linux keeps POSIX shared memory. iceoryx2's segments are here, wherever the domain's own
/// directory is.
pub(crate) const DEV_SHM: &str = "/dev/shm";

/// The entries of `dir`, without those that cannot be read. An unreadable directory has none.
pub(crate) fn readable_entries(dir: impl AsRef<Path>) -> impl Iterator<Item = DirEntry> {
    let entries = std::fs::read_dir(dir).into_iter().flatten();
    entries.filter_map(Result::ok)
}
