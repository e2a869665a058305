//! Preallocates the pages behind shared mappings.
//!
//! A tmpfs file gets its pages when they are first touched. If the file system is full by then, the
//! kernel kills the process that touches the mapping (SIGBUS). So pages are allocated before use,
//! where failure is an ordinary error. A page that is allocated is called *backed*.

use std::fs::File;
use std::path::Path;

use rustix::fs::FallocateFlags;
use rustix::io::Errno;

use crate::directory::DEV_SHM;
use crate::error::ShmError;
use crate::map::page_bytes;

/// What iceoryx2 writes for a new publisher or subscriber: the service's port list and a segment
/// header.
const PORT_BYTES: u64 = 512 << 10;
/// What iceoryx2 writes for each connection between a publisher and a subscriber.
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

/// Checks the free space for a port with this many connections, because iceoryx2 touches its pages
/// unchecked.
pub(crate) fn check_space(topic: &str, connections: usize) -> Result<(), ShmError> {
    let Ok(stat) = rustix::fs::statvfs(DEV_SHM) else { return Ok(()) };
    let free = stat.f_bavail.saturating_mul(stat.f_frsize);
    let needed = PORT_BYTES + CONNECTION_BYTES * connections as u64;
    // A tmpfs without a size limit reports zero blocks.
    if stat.f_blocks > 0 && free < needed {
        return Err(ShmError::NoMemory { topic: topic.to_owned(), bytes: needed as usize });
    }
    Ok(())
}

/// Allocates the pages of a mapping between two addresses. Returns false if the file system is
/// full.
///
/// Since Linux 5.14, `MADV_POPULATE_WRITE` does the same in one call.
#[cold]
pub(crate) fn back_pages(start: usize, end: usize) -> bool {
    let page_bytes = page_bytes();
    (page_start(start, page_bytes)..end).step_by(page_bytes).all(back_page)
}

/// Has the kernel add zero to the first word of a page. Where the same write from user space would
/// raise SIGBUS, the system call fails with EFAULT.
fn back_page(page: usize) -> bool {
    /// The futex operation `*word += 0`.
    const ADD_NOTHING: u32 = (libc::FUTEX_OP_ADD as u32) << 28;
    let operation = libc::FUTEX_WAKE_OP | libc::FUTEX_PRIVATE_FLAG;
    // The two zeros are the numbers of threads to wake.
    // SAFETY: the kernel checks the address, and changes nothing there.
    let result =
        unsafe { libc::syscall(libc::SYS_futex, page, operation, 0, 0usize, page, ADD_NOTHING) };

    // Any other error counts as success, since the call may not be permitted.
    result >= 0 || std::io::Error::last_os_error().raw_os_error() != Some(libc::EFAULT)
}

fn page_start(address: usize, page_bytes: usize) -> usize {
    address & !(page_bytes - 1)
}

/// Frees the whole pages of a shared mapping between two addresses, in all processes. Locked pages
/// stay.
///
/// # Safety
/// No process may use these bytes until they are [backed](back_pages) again.
pub(crate) unsafe fn release_pages(start: usize, end: usize) {
    // SAFETY: the caller guarantees it.
    unsafe { release_pages_of(page_bytes(), start, end) }
}

/// # Safety
/// As for [`release_pages`], and `page_bytes` is a multiple of the kernel's page size.
unsafe fn release_pages_of(page_bytes: usize, start: usize, end: usize) {
    let start = start.next_multiple_of(page_bytes);
    // IMPORTANT: the kernel rounds the length up to whole pages, which would zero the next chunk.
    let end = page_start(end, page_bytes);
    if start < end {
        // SAFETY: the caller guarantees that the bytes are unused. If the call fails, the memory is
        // kept.
        unsafe { libc::madvise(start as *mut libc::c_void, end - start, libc::MADV_REMOVE) };
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;
    use crate::map::{Mapping, SharedLayout};

    #[repr(C)]
    struct Word(AtomicU64);

    // SAFETY: repr(C), one atomic.
    unsafe impl SharedLayout for Word {}

    #[test]
    fn pages_are_there_before_they_are_written_and_keep_what_they_hold() {
        let file = tempfile::tempfile_in("/dev/shm").unwrap();
        let page = page_bytes();
        let size = |pages: usize| rustix::fs::ftruncate(&file, (pages * page) as u64).unwrap();
        let used = || rustix::fs::fstat(&file).unwrap().st_blocks as usize * 512;
        size(8);
        let map = Mapping::new(&file, Path::new("test"), 8 * page).unwrap();
        let word = &map.get::<Word>().0;
        word.store(7, Ordering::Relaxed);
        assert_eq!(used(), page);
        let start = std::ptr::from_ref(word) as usize;
        assert!(back_pages(start + 5, start + 2 * page + 1));
        assert_eq!((used(), word.load(Ordering::Relaxed)), (3 * page, 7));
        back_file(&file, Path::new("test"), 4 * page, page).unwrap();
        assert_eq!(used(), 4 * page);
        // A write there would raise SIGBUS.
        size(2);
        assert!(!back_pages(start, start + 3 * page));
    }

    /// Larger pages than the kernel's are simulated: each is a run of its pages.
    #[test]
    fn a_release_spares_the_pages_that_a_chunk_shares_with_its_neighbours() {
        for page in [page_bytes(), 4 * page_bytes(), 16 * page_bytes()] {
            let file = tempfile::tempfile_in("/dev/shm").unwrap();
            let mut bytes = vec![1; 6 * page];
            file.write_all_at(&bytes, 0).unwrap();
            let map = Mapping::new(&file, Path::new("test"), bytes.len()).unwrap();
            let base = std::ptr::from_ref(map.get::<Word>()) as usize;
            let first_page = base.next_multiple_of(page);

            // SAFETY: nothing refers to the bytes of the mapping.
            unsafe { release_pages_of(page, first_page + 1, first_page + 4 * page - 1) };

            file.read_exact_at(&mut bytes, 0).unwrap();
            let start = bytes.iter().position(|byte| *byte == 0).unwrap();
            let end = bytes.iter().rposition(|byte| *byte == 0).unwrap() + 1;
            let whole_pages = first_page + page..first_page + 3 * page;
            assert_eq!(base + start..base + end, whole_pages, "pages of {page} bytes");
        }
    }
}
