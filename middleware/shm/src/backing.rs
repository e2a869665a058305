//! Memory that is there before it is written.
//!
//! A file on a tmpfs gets its pages when they are first touched. Where the file system is full by then, the kernel ends
//! the process that touches one through a mapping (SIGBUS). So whoever maps memory of ours asks for the pages first, and
//! gets an error.

use std::fs::File;
use std::path::Path;

use rustix::fs::FallocateFlags;
use rustix::io::Errno;

use crate::error::ShmError;

const PAGE: usize = 4096;

/// What iceoryx2 writes for a port of its own: the service's list of ports, the head of a segment, and one connection to
/// each port on the other side.
const PORT: u64 = 512 << 10;
const CONNECTION: u64 = 64 << 10;

/// Has pages for `len` bytes of our own `file`, from `offset` on.
pub(crate) fn back_file(
    file: &File,
    path: &Path,
    offset: usize,
    len: usize,
) -> Result<(), ShmError> {
    let reserve =
        || rustix::fs::fallocate(file, FallocateFlags::KEEP_SIZE, offset as u64, len as u64);
    // A tmpfs stops at any signal.
    match rustix::io::retry_on_intr(reserve) {
        Ok(()) => Ok(()),
        // Another file system, which gives room in its own way.
        Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => Ok(()),
        Err(Errno::NOSPC) => {
            Err(ShmError::NoMemory { topic: path.display().to_string(), bytes: len })
        }
        Err(error) => Err(ShmError::io("reserve", path, error)),
    }
}

/// Whether iceoryx2 has room for a port that connects to `others`: it touches the pages unasked.
pub(crate) fn has_room(topic: &str, others: usize) -> Result<(), ShmError> {
    let Ok(stat) = rustix::fs::statvfs("/dev/shm") else { return Ok(()) };
    let free = stat.f_bavail.saturating_mul(stat.f_frsize);
    let needed = PORT + CONNECTION * others as u64;
    if stat.f_blocks > 0 && free < needed {
        return Err(ShmError::NoMemory { topic: topic.to_owned(), bytes: needed as usize });
    }
    Ok(())
}

/// Has the pages of a mapping between two addresses. False if there is no room for them.
///
/// The kernel adds zero to a word of each page; a process that did so itself would be ended. From Linux 5.14 on
/// `MADV_POPULATE_WRITE` does the same at once.
#[cold]
pub(crate) fn back(start: usize, end: usize) -> bool {
    /// `*word += 0`, and wake nobody.
    const ADD_NOTHING: u32 = (libc::FUTEX_OP_ADD as u32) << 28;
    let operation = libc::FUTEX_WAKE_OP | libc::FUTEX_PRIVATE_FLAG;
    (start & !(PAGE - 1)..end).step_by(PAGE).all(|page| {
        // SAFETY: the kernel checks the address, and changes nothing there.
        let done = unsafe {
            libc::syscall(libc::SYS_futex, page, operation, 0, 0usize, page, ADD_NOTHING)
        };
        // Where the call is not allowed, nothing is known.
        done >= 0 || std::io::Error::last_os_error().raw_os_error() != Some(libc::EFAULT)
    })
}

/// Frees the whole pages of a shared mapping between two addresses, for all who map them. Locked ones stay.
///
/// # Safety
/// Nobody may use these bytes before they are [backed](back) again.
pub(crate) unsafe fn give_back(start: usize, end: usize) {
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
        // Where a write would end the process.
        size(2);
        assert!(!back(start, start + 3 * PAGE));
    }
}
