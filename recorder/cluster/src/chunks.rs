//! Buffers for vectored writes. Copying rows into one buffer for each disk and peer would cost more
//! than all else on their way.

use std::io::{self, IoSlice, Write};

use bytes::{BufMut, Bytes, BytesMut};
use tokio::io::{AsyncWrite, AsyncWriteExt};

/// A smaller buffer is copied, rather than kept as a chunk of its own.
const MIN_SHARED_BYTES: usize = 4 << 10;

/// A sequence of bytes that shares its large parts with their sources.
#[derive(Clone, Debug, Default)]
pub struct Chunks {
    /// The chunks that are complete, in order.
    frozen: Vec<Bytes>,
    /// The last chunk, which collects the copied bytes.
    tail: BytesMut,
    len: usize,
}

impl From<Bytes> for Chunks {
    fn from(bytes: Bytes) -> Self {
        let mut chunks = Self::default();
        chunks.put(bytes);
        chunks
    }
}

impl Chunks {
    pub fn len(&self) -> usize {
        self.len
    }

    /// Adds bytes, and copies them.
    pub fn copy(&mut self, bytes: &[u8]) {
        self.len += bytes.len();
        self.tail.put_slice(bytes);
    }

    /// Adds bytes, and copies them only if they are few.
    pub fn put(&mut self, bytes: Bytes) {
        if bytes.len() < MIN_SHARED_BYTES {
            return self.copy(&bytes);
        }
        self.len += bytes.len();
        if !self.tail.is_empty() {
            self.frozen.push(self.tail.split().freeze());
        }
        self.frozen.push(bytes);
    }

    pub fn append(&mut self, other: Self) {
        for bytes in other.frozen {
            self.put(bytes);
        }
        self.copy(&other.tail);
    }

    fn slices(&self) -> impl Iterator<Item = &[u8]> {
        self.frozen.iter().map(|bytes| &bytes[..]).chain([&self.tail[..]])
    }

    pub fn crc(&self) -> u32 {
        let mut crc = crc32fast::Hasher::new();
        for bytes in self.slices() {
            crc.update(bytes);
        }
        crc.finalize()
    }

    /// Writes all bytes, blocking the thread.
    pub fn write(&self, writer: &mut impl Write) -> io::Result<()> {
        let mut slices: Vec<IoSlice<'_>> = self.slices().map(IoSlice::new).collect();
        let mut unwritten = &mut slices[..];
        // This skips an empty tail that stands alone, whose write of 0 bytes would look like a
        // failure.
        IoSlice::advance_slices(&mut unwritten, 0);
        while !unwritten.is_empty() {
            match writer.write_vectored(unwritten) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => IoSlice::advance_slices(&mut unwritten, written),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Writes all bytes like [`Self::write`], but asynchronously, and flushes the writer.
    pub async fn send(&self, writer: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let mut slices: Vec<IoSlice<'_>> = self.slices().map(IoSlice::new).collect();
        let mut unwritten = &mut slices[..];
        IoSlice::advance_slices(&mut unwritten, 0);
        while !unwritten.is_empty() {
            match writer.write_vectored(unwritten).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => IoSlice::advance_slices(&mut unwritten, written),
            }
        }
        writer.flush().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Accepts short writes only.
    struct Slow(Vec<u8>);

    impl Write for Slow {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let taken = bytes.len().min(1000);
            self.0.extend_from_slice(&bytes[..taken]);
            Ok(taken)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn all_bytes_go_out_in_order() {
        let bytes: Vec<u8> = (0..50_000u32).map(|at| (at % 251) as u8).collect();
        let cut = |range: std::ops::Range<usize>| Bytes::copy_from_slice(&bytes[range]);
        let mut front = Chunks::from(cut(0..10));
        front.put(cut(10..20_000));
        let mut rest = Chunks::from(cut(20_000..20_001));
        rest.put(cut(20_001..40_000));
        rest.put(cut(40_000..49_990));
        rest.copy(&bytes[49_990..]);
        front.append(rest);
        let mut out = Slow(Vec::new());
        front.write(&mut out).unwrap();
        assert!(out.0 == bytes);
        assert_eq!((front.len(), front.crc()), (bytes.len(), crc32fast::hash(&bytes)));
        let mut sent = Vec::new();
        tokio::runtime::Runtime::new().unwrap().block_on(front.send(&mut sent)).unwrap();
        assert!(sent == bytes);
        let mut nothing = Slow(Vec::new());
        Chunks::default().write(&mut nothing).unwrap();
        assert!(nothing.0.is_empty());
    }
}
