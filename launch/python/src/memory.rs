//! Where large blocks of memory come from.
//!
//! The system's allocator gives them back at once, and the next answer or sample fetches them page by page: that takes half of the
//! time of a large statement. The command line tunes that allocator for its process. A module must not, so it has mimalloc.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::OnceLock;

use mimalloc::MiMalloc;

/// Bytes from which on a block is large.
const LARGE: usize = 16 << 10;

/// IMPORTANT: it is settled by the first large block at the latest, so that each goes back to where it came from.
static IS_COMMAND: OnceLock<bool> = OnceLock::new();

/// Leaves all to the system's allocator, if that is still possible: nodes count on it to give memory back.
pub fn leave_to_system() {
    IS_COMMAND.get_or_init(|| true);
}

struct BySize;

#[global_allocator]
static ALLOCATOR: BySize = BySize;

fn is_own(size: usize) -> bool {
    size >= LARGE && !IS_COMMAND.get_or_init(|| false)
}

fn of(size: usize) -> &'static dyn GlobalAlloc {
    if is_own(size) { &MiMalloc } else { &System }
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
            if is_own(size) == is_own(layout.size()) {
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
