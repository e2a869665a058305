//! A file mapped for sharing between processes.
//!
//! The domain's control file and the participants' presence files are `repr(C)` structures.
//! [`Mapping::get`] gives a safe reference to one, provided that its type is a [`SharedLayout`].

use std::fs::File;
use std::path::Path;
use std::ptr::NonNull;

use rustix::mm::{MapFlags, ProtFlags};

use crate::error::ShmError;

/// No kernel has smaller pages, so every mapping is aligned to at least this.
pub(crate) const MIN_PAGE_BYTES: usize = 4096;

/// The size of the running kernel's pages. On aarch64 it may be 4, 16 or 64 KiB.
pub(crate) fn page_bytes() -> usize {
    // SAFETY: the call has no preconditions.
    let bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
    usize::try_from(bytes).expect("Linux always knows its page size")
}

/// A shared, writable mapping of the first `len` bytes of a file.
pub(crate) struct Mapping {
    start: NonNull<u8>,
    len: usize,
}

// SAFETY: the mapping belongs to the process, not to a thread; all shared words in it are accessed
// through atomics (see `get`).
unsafe impl Send for Mapping {}
// SAFETY: as above.
unsafe impl Sync for Mapping {}

/// Types that may be laid over a mapping that other processes write at the same time.
///
/// # Safety
/// `repr(C)`, valid for every bit pattern (all zero included), alignment at most 4096, and
/// everything that changes after publication is an atomic.
pub(crate) unsafe trait SharedLayout {}

impl Mapping {
    /// Maps `file`, which must be at least `len` bytes long.
    pub(crate) fn new(file: &File, path: &Path, len: usize) -> Result<Self, ShmError> {
        let file_len = file.metadata().map_err(|error| ShmError::io("stat", path, error))?.len();
        if file_len < len as u64 {
            let short = std::io::Error::from(std::io::ErrorKind::UnexpectedEof);
            return Err(ShmError::io("map", path, short));
        }

        // SAFETY: a fresh mapping chosen by the kernel aliases nothing of ours; the file is long
        // enough and our files are never truncated, so accesses stay inside it.
        let start = unsafe {
            rustix::mm::mmap(
                std::ptr::null_mut(),
                len,
                ProtFlags::READ | ProtFlags::WRITE,
                MapFlags::SHARED,
                file,
                0,
            )
        }
        .map_err(|error| ShmError::io("map", path, error))?;
        let start = NonNull::new(start.cast()).expect("mmap never returns null on success");
        Ok(Self { start, len })
    }

    /// The `T` at the start of the mapping.
    pub(crate) fn get<T: SharedLayout>(&self) -> &T {
        assert!(size_of::<T>() <= self.len && align_of::<T>() <= MIN_PAGE_BYTES);
        // SAFETY: inside the mapping and aligned (mappings start on a page); `SharedLayout`
        // promises that any bits are a valid `T` and that what others write concurrently is atomic.
        unsafe { self.start.cast::<T>().as_ref() }
    }

    /// Writes `value` at the start, before the file is published to others.
    pub(crate) fn init<T: SharedLayout>(&mut self, value: T) {
        assert!(size_of::<T>() <= self.len && align_of::<T>() <= MIN_PAGE_BYTES);
        // SAFETY: inside the mapping and aligned. `&mut self` and the unpublished file rule out any
        // other access.
        unsafe { self.start.cast::<T>().write(value) }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: unmaps exactly what `new` mapped; references handed out borrow `self`.
        let _ = unsafe { rustix::mm::munmap(self.start.as_ptr().cast(), self.len) };
    }
}
