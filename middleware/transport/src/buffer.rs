//! Payload buffers, with a pool for large ones.
//!
//! A payload is a 4-byte encapsulation header and a CDR body. In a buffer, [`LEAD`] bytes come
//! before the payload, so that the body is aligned for every plain type and can be filled and read
//! in place. Get a buffer from [`with_capacity`] or [`filled`], write the payload, and [`freeze`]
//! it.
//!
//! Large buffers are pooled because allocators return large blocks to the system. Each new one then
//! costs a page fault per 4 KiB, which is more than the copy into it.

use bytes::{Buf, Bytes};
use parking_lot::Mutex;

/// Bytes before a payload in its buffer: its body follows four bytes of header and is aligned to 8,
/// the most that XCDR asks for (DDS-XTypes 1.3, 7.4.1.1.1).
pub const LEAD: usize = 4;

/// Smaller buffers are left to the allocator.
const MIN_POOLED_BYTES: usize = 64 << 10;
/// Larger buffers are not pooled either.
const MAX_POOLED_BYTES: usize = 8 << 20;
/// The pool's limits, per process.
const POOL_BUFFERS: usize = 8;
const POOL_BYTES: usize = 16 << 20;

/// The unused buffers. No thread waits for this lock: if it is taken, the allocator serves instead.
static POOL: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

/// A buffer that holds only the lead, with capacity for a payload of `length` bytes.
pub fn with_capacity(length: usize) -> Vec<u8> {
    let mut buffer =
        take_from_pool(LEAD + length).unwrap_or_else(|| Vec::with_capacity(LEAD + length));
    buffer.clear();
    buffer.resize(LEAD, 0);
    buffer
}

/// A buffer with a payload of `length` bytes of unspecified content.
pub fn filled(length: usize) -> Vec<u8> {
    let mut buffer = take_from_pool(LEAD + length).unwrap_or_default();
    // Existing bytes need not be overwritten.
    buffer.resize(LEAD + length, 0);
    buffer
}

fn is_pooled_size(capacity: usize) -> bool {
    (MIN_POOLED_BYTES..=MAX_POOLED_BYTES).contains(&capacity)
}

/// Takes a buffer of at least `capacity` bytes out of the pool. It still has its old content.
fn take_from_pool(capacity: usize) -> Option<Vec<u8>> {
    if !is_pooled_size(capacity) {
        return None;
    }
    let mut pool = POOL.try_lock()?;

    // A much larger buffer is needed elsewhere, and no memory limit would account for the excess.
    let suitable = capacity..=capacity + capacity / 2;
    let index = pool.iter().position(|buffer| suitable.contains(&buffer.capacity()))?;
    Some(pool.swap_remove(index))
}

/// The buffer's payload. When its last reference is dropped, the buffer returns to the pool.
pub fn freeze(buffer: Vec<u8>) -> Bytes {
    let mut payload = if is_pooled_size(buffer.capacity()) {
        Bytes::from_owner(PooledBuffer(buffer))
    } else {
        buffer.into()
    };
    payload.advance(LEAD);
    payload
}

/// Copies `bytes` into a new, aligned payload.
pub fn copied(bytes: &[u8]) -> Bytes {
    let mut buffer = with_capacity(bytes.len());
    buffer.extend_from_slice(bytes);
    freeze(buffer)
}

/// Returns its buffer to the pool when it is dropped, if the pool has room.
struct PooledBuffer(Vec<u8>);

impl AsRef<[u8]> for PooledBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        let buffer = std::mem::take(&mut self.0);
        if let Some(mut pool) = POOL.try_lock() {
            let pooled_bytes: usize = pool.iter().map(Vec::capacity).sum();
            if pool.len() < POOL_BUFFERS && pooled_bytes + buffer.capacity() <= POOL_BYTES {
                pool.push(buffer);
            }
        }
    }
}

#[doc(hidden)]
#[deprecated(note = "use `with_capacity`")]
pub use with_capacity as with_room;

#[cfg(test)]
mod tests {
    use super::*;

    /// A single test, because the pool is per process.
    #[test]
    fn buffers_are_aligned_and_come_back_and_not_too_many_are_kept() {
        let payload = freeze(filled(MIN_POOLED_BYTES));
        let (part, address) = (payload.slice(10..20), payload.as_ptr());
        drop(payload);
        let other = with_capacity(MIN_POOLED_BYTES);
        assert_ne!(other.as_ptr(), address, "a part of it is still held");
        assert_eq!(part[..], [0; 10]);
        drop(part);
        let again = filled(MIN_POOLED_BYTES);
        assert_eq!((again[LEAD..].as_ptr(), again.len()), (address, LEAD + MIN_POOLED_BYTES));
        drop(freeze(again));
        let empty = with_capacity(MIN_POOLED_BYTES);
        assert_eq!((empty[LEAD..].as_ptr(), empty.len()), (address, LEAD));
        for length in [5, 100, 4096, MIN_POOLED_BYTES, 3 * MIN_POOLED_BYTES] {
            let payload = copied(&vec![9; length]);
            assert_eq!(payload[..], vec![9; length]);
            assert_eq!(payload[4..].as_ptr().align_offset(8), 0, "{length} bytes");
        }

        let many: Vec<Bytes> =
            (0..2 * POOL_BUFFERS).map(|_| freeze(filled(MAX_POOLED_BYTES / 2))).collect();
        drop(many);
        let pool = POOL.lock();
        assert!(pool.len() <= POOL_BUFFERS);
        assert!(pool.iter().map(Vec::capacity).sum::<usize>() <= POOL_BYTES);
        drop(pool);
        // Small and huge buffers are never pooled.
        for length in [MIN_POOLED_BYTES / 2, MAX_POOLED_BYTES + 1] {
            let kept = POOL.lock().len();
            drop(freeze(filled(length)));
            assert_eq!(POOL.lock().len(), kept);
        }
    }
}
