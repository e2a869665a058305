//! Process memory that stands in for shared memory.
//!
//! A writer without local readers lends it to the application, and a reader copies a sample into it
//! when it cannot hold on to the original. Plain types are read in place, so the memory must be
//! aligned at least as shared memory is.

const LINE_BYTES: usize = size_of::<CacheLine>();

/// Bytes that begin on a cache line. The buffer grows to the largest sample and is reused.
#[derive(Default)]
pub(crate) struct AlignedBuffer(Vec<CacheLine>);

#[repr(C, align(64))]
#[derive(Clone, Copy)]
struct CacheLine([u8; 64]);

impl AlignedBuffer {
    /// Makes the buffer at least `len` bytes long.
    pub(crate) fn reserve(&mut self, len: usize) {
        let lines = len.div_ceil(LINE_BYTES);
        if self.0.len() < lines {
            self.0.resize(lines, CacheLine([0; LINE_BYTES]));
        }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        // SAFETY: `CacheLine` is repr(C), 64 bytes of u8 without padding.
        unsafe { std::slice::from_raw_parts(self.0.as_ptr().cast(), size_of_val(&*self.0)) }
    }

    pub(crate) fn bytes_mut(&mut self) -> &mut [u8] {
        // SAFETY: as above, and `&mut self` is the only access.
        unsafe { std::slice::from_raw_parts_mut(self.0.as_mut_ptr().cast(), size_of_val(&*self.0)) }
    }
}
