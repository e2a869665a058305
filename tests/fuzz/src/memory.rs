//! Memory limits for fuzz targets: a counting allocator that fails excessive allocations.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Bytes a target may allocate on top of a multiple of its input size.
const BASE_BYTES: usize = 64 << 20;
/// Bytes allowed per input byte: values are larger in memory than on the wire.
const BYTES_PER_INPUT_BYTE: usize = 4096;
/// A larger single allocation fails, and the process aborts with its size.
static MAX_ALLOCATION_BYTES: AtomicUsize = AtomicUsize::new(1 << 30);

/// Adding this to the size given to [`bounded`] allows what pco 1.1 allocates for a column that
/// declares the largest lookback that it accepts: 2^24 numbers. Its own encoder uses at most 2^15.
pub const PCO_ALLOWANCE: usize = (8 << 24) / BYTES_PER_INPUT_BYTE;

/// Allows allocations of any 32-bit length from now on. The MCAP and Parquet readers reserve that
/// much without touching it.
pub fn allow_lengths_of_32_bits() {
    MAX_ALLOCATION_BYTES.store(1 << 32, Ordering::Relaxed);
}

thread_local! {
    /// This thread's current and peak allocation. Freeing memory on another thread skews both, so a
    /// target does its own work on one thread.
    static HELD: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

fn count(bytes: isize) {
    let held = HELD.get() + bytes;
    HELD.set(held);
    PEAK.set(PEAK.get().max(held));
}

// SAFETY: forwards every call to the system allocator, or returns null, as an allocator may.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.size() > MAX_ALLOCATION_BYTES.load(Ordering::Relaxed) {
            return std::ptr::null_mut();
        }
        count(layout.size() as isize);
        // SAFETY: the caller upholds the same contract that the system allocator requires.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if layout.size() > MAX_ALLOCATION_BYTES.load(Ordering::Relaxed) {
            return std::ptr::null_mut();
        }
        count(layout.size() as isize);
        // SAFETY: as above.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if size > MAX_ALLOCATION_BYTES.load(Ordering::Relaxed) {
            return std::ptr::null_mut();
        }
        count(size as isize - layout.size() as isize);
        // SAFETY: as above.
        unsafe { System.realloc(pointer, layout, size) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        // SAFETY: as above.
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Runs `work` and measures its peak allocation.
pub fn peak<R>(work: impl FnOnce() -> R) -> (R, usize) {
    let before = HELD.get();
    PEAK.set(before);
    let result = work();
    (result, (PEAK.get() - before).max(0) as usize)
}

/// Runs `work` on an input of `size` bytes.
///
/// # Panics
/// Its peak allocation exceeded the limit for that input size.
pub fn bounded<R>(size: usize, work: impl FnOnce() -> R) -> R {
    let (result, peak) = peak(work);
    let allowed = BASE_BYTES + BYTES_PER_INPUT_BYTE * size;
    assert!(peak <= allowed, "an input of {size} bytes cost {peak} bytes, {allowed} are allowed");
    result
}
