//! Preallocates the pages behind shared mappings.
//!
//! A tmpfs file gets its pages when they are first touched. If the file system is full by then, the
//! kernel kills the process that touches the mapping (SIGBUS). So pages are allocated before use,
//! where failure is an ordinary error.

use std::fs::File;
use std::path::Path;

use rustix::fs::FallocateFlags;
use rustix::io::Errno;

use crate::error::ShmError;

const PAGE: usize = 4096;

/// What iceoryx2 writes for a new port: the service's port list and a segment header, plus one
/// connection per peer port.
const PORT_BYTES: u64 = 512 << 10;
const CONNECTION_BYTES: u64 = 64 << 10;

/// Allocates `len` bytes of our own `file`, starting at `offset`.
pub(crate) fn back_file(
    file: &File,
    path: &Path,
    offset: usize,
    len: usize,
) -> Result<(), ShmError> {
    let reserve =
        || rustix::fs::fallocate(file, FallocateFlags::KEEP_SIZE, offset as u64, len as u64);
    // On a tmpfs, any signal interrupts the call.
    match rustix::io::retry_on_intr(reserve) {
        Ok(()) => Ok(()),
        // This file system cannot preallocate.
        Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => Ok(()),
        Err(Errno::NOSPC) => {
            Err(ShmError::NoMemory { topic: path.display().to_string(), bytes: len })
        }
        Err(error) => Err(ShmError::io("reserve", path, error)),
    }
}

/// Checks the free space for a port with `others` connections, because iceoryx2 touches its pages unchecked.
pub(crate) fn check_space(topic: &str, others: usize) -> Result<(), ShmError> {
    let Ok(stat) = rustix::fs::statvfs("/dev/shm") else { return Ok(()) };
    let free = stat.f_bavail.saturating_mul(stat.f_frsize);
    let needed = PORT_BYTES + CONNECTION_BYTES * others as u64;
    if stat.f_blocks > 0 && free < needed {
        return Err(ShmError::NoMemory { topic: topic.to_owned(), bytes: needed as usize });
    }
    Ok(())
}

/// Allocates the pages of a mapping between two addresses. Returns false if the file system is full.
///
/// The kernel adds zero to a word of each page; doing so in user space would raise SIGBUS. Since
/// Linux 5.14, `MADV_POPULATE_WRITE` does the same in one call.
#[cold]
pub(crate) fn back(start: usize, end: usize) -> bool {
    /// `*word += 0`, without waking any thread.
    const ADD_NOTHING: u32 = (libc::FUTEX_OP_ADD as u32) << 28;
    let operation = libc::FUTEX_WAKE_OP | libc::FUTEX_PRIVATE_FLAG;
    (start & !(PAGE - 1)..end).step_by(PAGE).all(|page| {
        // SAFETY: the kernel checks the address, and changes nothing there.
        let done = unsafe {
            libc::syscall(libc::SYS_futex, page, operation, 0, 0usize, page, ADD_NOTHING)
        };
        // If the call is not permitted, assume success.
        done >= 0 || std::io::Error::last_os_error().raw_os_error() != Some(libc::EFAULT)
    })
}

/// Frees the whole pages of a shared mapping between two addresses, in all processes. Locked pages stay.
///
/// # Safety
/// No process may use these bytes until they are [backed](back) again.
pub(crate) unsafe fn release_pages(start: usize, end: usize) {
    let (start, end) = (start.next_multiple_of(PAGE), end & !(PAGE - 1));
    if start < end {
        // SAFETY: the caller's promise. Where it fails, the memory is kept.
        unsafe { libc::madvise(start as *mut libc::c_void, end - start, libc::MADV_REMOVE) };
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;
    use crate::map::{Mapping, Shared};

    #[repr(C)]
    struct Word(AtomicU64);

    // SAFETY: repr(C), one atomic.
    unsafe impl Shared for Word {}

    #[test]
    fn pages_are_there_before_they_are_written_and_keep_what_they_hold() {
        let file = tempfile::tempfile_in("/dev/shm").unwrap();
        let size = |pages: usize| rustix::fs::ftruncate(&file, (pages * PAGE) as u64).unwrap();
        let used = || rustix::fs::fstat(&file).unwrap().st_blocks as usize * 512;
        size(8);
        let map = Mapping::new(&file, Path::new("test"), 8 * PAGE).unwrap();
        let word = &map.get::<Word>().0;
        word.store(7, Ordering::Relaxed);
        assert_eq!(used(), PAGE);
        let start = std::ptr::from_ref(word) as usize;
        assert!(back(start + 5, start + 2 * PAGE + 1));
        assert_eq!((used(), word.load(Ordering::Relaxed)), (3 * PAGE, 7));
        back_file(&file, Path::new("test"), 4 * PAGE, PAGE).unwrap();
        assert_eq!(used(), 4 * PAGE);
        // A write there would raise SIGBUS.
        size(2);
        assert!(!back(start, start + 3 * PAGE));
    }
}
