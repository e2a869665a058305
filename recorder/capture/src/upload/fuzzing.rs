//! Entry points for `tests/fuzz` to the parser of chunks.

use super::chunk::Chunk;

/// Whether bytes are a chunk.
pub fn is_chunk(bytes: &[u8]) -> bool {
    Chunk::decode(bytes).is_ok()
}

/// Parses the contents of a chunk's two frames, past their checksums. Returns the whole chunk, encoded again.
pub fn reencode(header: &[u8], samples: &[u8]) -> Option<Vec<u8>> {
    Some(Chunk::from_bodies(header, samples).ok()?.encode())
}
