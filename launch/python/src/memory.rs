//! The global allocator, which sends large blocks to mimalloc.
//!
//! The system allocator unmaps them at once, and the next result or sample faults them in page by
//! page: that takes half of the time of a large query. The command line tunes that allocator for
//! its process. An extension module must not, so it uses mimalloc.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::OnceLock;

use mimalloc::MiMalloc;

const LARGE_BLOCK_BYTES: usize = 16 << 10;

/// IMPORTANT: this is fixed by the first large block at the latest, so that each block is freed by
/// its own allocator.
static IS_COMMAND: OnceLock<bool> = OnceLock::new();

/// Uses only the system allocator, if that is still possible: nodes rely on it to release memory.
pub fn leave_to_system() {
    IS_COMMAND.get_or_init(|| true);
}

struct BySize;

#[global_allocator]
static ALLOCATOR: BySize = BySize;

fn uses_mimalloc(size: usize) -> bool {
    size >= LARGE_BLOCK_BYTES && !IS_COMMAND.get_or_init(|| false)
}

fn of(size: usize) -> &'static dyn GlobalAlloc {
    if uses_mimalloc(size) { &MiMalloc } else { &System }
}

// SAFETY: a size always leads to the same allocator, to which each call is passed on as it is.
unsafe impl GlobalAlloc for BySize {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as above.
        unsafe { of(layout.size()).alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as above.
        unsafe { of(layout.size()).alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { of(layout.size()).dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: as above. The caller promises that the new size makes a layout, and two live blocks do not overlap.
        unsafe {
            if uses_mimalloc(size) == uses_mimalloc(layout.size()) {
                return of(size).realloc(block, layout, size);
            }
            let new = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !new.is_null() {
                new.copy_from_nonoverlapping(block, size.min(layout.size()));
                self.dealloc(block, layout);
            }
            new
        }
    }
}
