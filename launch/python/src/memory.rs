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
static IS_SYSTEM_ONLY: OnceLock<bool> = OnceLock::new();

/// Uses only the system allocator, if that is still possible: nodes rely on it to release memory.
pub fn use_system_allocator() {
    IS_SYSTEM_ONLY.get_or_init(|| true);
}

struct SizeSplitAllocator;

#[global_allocator]
static ALLOCATOR: SizeSplitAllocator = SizeSplitAllocator;

fn uses_mimalloc(size: usize) -> bool {
    size >= LARGE_BLOCK_BYTES && !IS_SYSTEM_ONLY.get_or_init(|| false)
}

fn allocator_for(size: usize) -> &'static dyn GlobalAlloc {
    if uses_mimalloc(size) { &MiMalloc } else { &System }
}

// SAFETY: a size always leads to the same allocator, to which each call is passed on as it is.
unsafe impl GlobalAlloc for SizeSplitAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's promises hold for the allocator that this size always leads to.
        unsafe { allocator_for(layout.size()).alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's promises hold for the allocator that this size always leads to.
        unsafe { allocator_for(layout.size()).alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller's promises hold for the allocator that this size always leads to.
        unsafe { allocator_for(layout.size()).dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: a block stays with its allocator unless the new size belongs to the other one.
        // The caller promises that the new size makes a layout, and two live blocks do not overlap.
        unsafe {
            if uses_mimalloc(size) == uses_mimalloc(layout.size()) {
                return allocator_for(size).realloc(block, layout, size);
            }

            let new_block = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !new_block.is_null() {
                new_block.copy_from_nonoverlapping(block, size.min(layout.size()));
                self.dealloc(block, layout);
            }
            new_block
        }
    }
}
