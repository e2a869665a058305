//! Lets `tests/fuzz` reach the private parser of chunks, the pieces in which another site uploads a
//! snapshot.

use super::chunk::Chunk;

/// Whether bytes are a chunk.
pub fn is_chunk(bytes: &[u8]) -> bool {
    Chunk::decode(bytes).is_ok()
}

/// Parses the contents of a chunk's two frames, and returns the whole chunk, encoded again. It
/// bypasses the frames' checksums, which random input would hardly ever pass.
pub fn reencode(header: &[u8], samples: &[u8]) -> Option<Vec<u8>> {
    Some(Chunk::from_bodies(header, samples).ok()?.encode())
}
