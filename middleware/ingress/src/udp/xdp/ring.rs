//! The memory that an AF_XDP socket shares with the kernel: the area that packets are received
//! into, and the rings that pass the ownership of its chunks back and forth.

use std::io;
use std::marker::PhantomData;
use std::os::fd::{AsFd, BorrowedFd};
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::mm::{MapFlags, ProtFlags, mmap, mmap_anonymous, munmap};

/// A readable and writable region from `mmap`, which is unmapped on drop.
pub struct MappedMemory {
    start: NonNull<u8>,
    length: usize,
}

// SAFETY: the memory belongs to the process, not to a thread. It is reached only through `bytes`
// and `Ring`, whose rules say who may touch what.
unsafe impl Send for MappedMemory {}

impl MappedMemory {
    pub fn anonymous(length: usize) -> io::Result<Self> {
        let access = ProtFlags::READ | ProtFlags::WRITE;
        let flags = MapFlags::PRIVATE | MapFlags::POPULATE;
        // SAFETY: a fresh mapping at a place of the kernel's choice touches no other memory.
        let start = unsafe { mmap_anonymous(std::ptr::null_mut(), length, access, flags)? };
        Self::from_raw(start, length)
    }

    fn shared(fd: BorrowedFd<'_>, length: usize, offset: u64) -> io::Result<Self> {
        let access = ProtFlags::READ | ProtFlags::WRITE;
        let flags = MapFlags::SHARED | MapFlags::POPULATE;
        // SAFETY: a fresh mapping touches no other memory, and the kernel checks length and offset
        // against the ring.
        let start = unsafe { mmap(std::ptr::null_mut(), length, access, flags, fd, offset)? };
        Self::from_raw(start, length)
    }

    fn from_raw(start: *mut libc::c_void, length: usize) -> io::Result<Self> {
        let start = NonNull::new(start.cast()).ok_or_else(|| io::Error::other("mmap gave null"))?;
        Ok(Self { start, length })
    }

    pub fn address(&self) -> u64 {
        self.start.as_ptr().addr() as u64
    }

    pub fn length(&self) -> usize {
        self.length
    }

    fn has_aligned_u32(&self, offset: usize) -> bool {
        offset.is_multiple_of(size_of::<u32>()) && offset + size_of::<u32>() <= self.length
    }

    /// Returns `length` bytes from `offset` on, or `None` if they are not all inside the region.
    ///
    /// # Safety
    /// Neither this process nor the kernel may write to these bytes while the slice lives.
    pub unsafe fn bytes(&self, offset: u64, length: u32) -> Option<&[u8]> {
        let offset = usize::try_from(offset).ok()?;
        let end = offset.checked_add(length as usize)?;
        if end > self.length {
            return None;
        }
        // SAFETY: the range is inside the mapping, which is initialised and lives as long as
        // `self`. The caller rules out writes.
        Some(unsafe {
            std::slice::from_raw_parts(self.start.as_ptr().add(offset), length as usize)
        })
    }
}

impl Drop for MappedMemory {
    fn drop(&mut self) {
        // SAFETY: the mapping is ours alone, and nothing borrowed from it outlives `self`.
        let _ = unsafe { munmap(self.start.as_ptr().cast(), self.length) };
    }
}

/// One of the rings of an AF_XDP socket (Documentation/networking/af_xdp.rst), with entries of type
/// `T`: addresses or descriptors.
///
/// A ring has one producer and one consumer, and the kernel is one of the two. Each side counts its
/// entries in a shared counter that wraps around. As the consumer we call `available`, `peek` and
/// `release`. As the producer we call `free`, `set` and `submit`.
pub struct Ring<T> {
    memory: MappedMemory,
    /// Where the two counters and the entries lie in `memory`.
    producer_offset: usize,
    consumer_offset: usize,
    entries_offset: usize,
    /// The size of the ring minus one, which turns a counter into an index.
    mask: u32,
    /// Our side's counter: the next entry to fill or to take.
    position: u32,
    _entry_type: PhantomData<T>,
}

impl<T: Copy> Ring<T> {
    /// Maps the ring of `size` entries (a power of two) at `page_offset` of the socket.
    pub fn map(
        socket: impl AsFd,
        size: u32,
        page_offset: u64,
        offsets: &libc::xdp_ring_offset,
    ) -> io::Result<Self> {
        let producer_offset = offsets.producer as usize;
        let consumer_offset = offsets.consumer as usize;
        let entries_offset = offsets.desc as usize;
        let length = entries_offset + size as usize * size_of::<T>();
        let memory = MappedMemory::shared(socket.as_fd(), length, page_offset)?;

        // The unsafe code below relies on these checks.
        let is_valid = size.is_power_of_two()
            && memory.has_aligned_u32(producer_offset)
            && memory.has_aligned_u32(consumer_offset)
            && entries_offset.is_multiple_of(align_of::<T>());
        if !is_valid {
            return Err(io::Error::other("the kernel's ring layout is invalid"));
        }

        Ok(Self {
            memory,
            producer_offset,
            consumer_offset,
            entries_offset,
            mask: size - 1,
            position: 0,
            _entry_type: PhantomData,
        })
    }

    /// `offset` must be that of the producer's or the consumer's counter.
    fn counter(&self, offset: usize) -> &AtomicU32 {
        // SAFETY: `map` has checked that an aligned word is there; the kernel and we access it
        // atomically only.
        unsafe { &*self.memory.start.as_ptr().add(offset).cast::<AtomicU32>() }
    }

    fn entry(&self, position: u32) -> *mut T {
        let index = (position & self.mask) as usize;
        // SAFETY: the mapping holds `mask + 1` entries after `entries_offset`.
        unsafe { self.memory.start.as_ptr().add(self.entries_offset).cast::<T>().add(index) }
    }

    /// Counts the entries that the kernel has produced and we have not released, up to `max`.
    pub fn available(&self, max: u32) -> u32 {
        let produced = self.counter(self.producer_offset).load(Ordering::Acquire);
        produced.wrapping_sub(self.position).min(max)
    }

    /// Reads the entry `ahead` places after our position. It must be
    /// [`available`](Self::available).
    pub fn peek(&self, ahead: u32) -> T {
        // SAFETY: the kernel has produced this entry (Acquire in `available`) and leaves it alone
        // until `release`; every bit pattern of `T` (integers) is a value.
        unsafe { self.entry(self.position.wrapping_add(ahead)).read() }
    }

    /// Gives `count` taken entries back.
    pub fn release(&mut self, count: u32) {
        self.position = self.position.wrapping_add(count);
        self.counter(self.consumer_offset).store(self.position, Ordering::Release);
    }

    /// Counts the entries that we may fill, up to `max`.
    pub fn free(&self, max: u32) -> u32 {
        let consumed = self.counter(self.consumer_offset).load(Ordering::Acquire);
        let used = self.position.wrapping_sub(consumed);
        (self.mask + 1).saturating_sub(used).min(max)
    }

    /// Fills the entry `ahead` places after our position. It must be [`free`](Self::free).
    pub fn set(&mut self, ahead: u32, value: T) {
        // SAFETY: the kernel has consumed this entry (Acquire in `free`) and does not look at it
        // before `submit`.
        unsafe { self.entry(self.position.wrapping_add(ahead)).write(value) };
    }

    /// Hands `count` entries to the kernel.
    pub fn submit(&mut self, count: u32) {
        self.position = self.position.wrapping_add(count);
        self.counter(self.producer_offset).store(self.position, Ordering::Release);
    }
}
