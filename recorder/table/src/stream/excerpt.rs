//! *Excerpts*: strings that are stored as ranges of a buffer that is already compressed.
//!
//! An MCAP import keeps large messages in their original zstd chunks this way, and need not
//! compress them again. The body of the stream is `size u32 | stream of starts | stream of lengths
//! | stream of zstd frames`, where `size` is that of the decompressed frames.

use std::borrow::Cow;
use std::ops::Range;

use super::bytes::{BAD_ZSTD, exceeds_zstd_ratio};
use super::codec::{EXCERPT, ZSTD};
use super::{
    DecodeError, STREAM_HEADER_BYTES, Streams, TOO_LONG, put_header, put_numbers, put_stream,
};

/// A buffer, both compressed and decompressed.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// One or more zstd frames.
    pub packed: &'a [u8],
    /// Their decompressed content.
    pub plain: &'a [u8],
}

/// Writes strings as ranges of a frame, which is stored as it is.
pub fn put_excerpts(out: &mut Vec<u8>, ranges: &[Range<u32>], frame: Frame<'_>) {
    let starts: Vec<u32> = ranges.iter().map(|range| range.start).collect();
    let lens: Vec<u32> = ranges.iter().map(|range| range.end - range.start).collect();
    let mut prefix = (frame.plain.len() as u32).to_le_bytes().to_vec();
    put_numbers(&mut prefix, &starts);
    put_numbers(&mut prefix, &lens);

    // The frames are large, so they go straight to `out` and are copied only once.
    let body_len = prefix.len() + STREAM_HEADER_BYTES + frame.packed.len();
    out.reserve(STREAM_HEADER_BYTES + body_len);
    put_header(out, EXCERPT, body_len);
    out.extend_from_slice(&prefix);
    put_stream(out, ZSTD, frame.packed);
}

impl<'a> Streams<'a> {
    /// Supplies the decompressed content of the excerpts' frames, to save decompressing them.
    pub fn knowing(self, plain: &'a [u8]) -> Self {
        Self { plain: Some(plain), ..self }
    }

    /// Decodes the body of a stream into the end offsets of its strings, and their joined bytes.
    pub(super) fn excerpts(
        &mut self,
        body: &'a [u8],
        count: usize,
    ) -> Result<(Vec<u32>, Vec<u8>), DecodeError> {
        let (size, rest) = body.split_first_chunk().ok_or("an excerpt is truncated")?;
        let size = u32::from_le_bytes(*size) as usize;
        let mut inner = self.nested(rest);
        let starts = inner.numbers::<u32>(count)?;
        let lens = inner.numbers::<u32>(count)?;
        let plain = match self.plain {
            Some(plain) => Cow::Borrowed(plain),
            None => Cow::Owned(inner.decompress_frames(size)?),
        };

        let total = lens.iter().map(|len| *len as usize).sum();
        self.claim(total, 1)?;
        let mut ends = Vec::with_capacity(count);
        let mut bytes = Vec::with_capacity(total);
        for (start, len) in starts.into_iter().zip(lens) {
            let range = start as usize..start as usize + len as usize;
            let text = plain.get(range).ok_or("an excerpt lies outside its frame")?;
            bytes.extend_from_slice(text);
            ends.push(bytes.len() as u32);
        }
        Ok((ends, bytes))
    }

    fn decompress_frames(&mut self, size: usize) -> Result<Vec<u8>, DecodeError> {
        let (codec, packed) = self.next_stream()?;
        self.fits(size, 1)?;
        if codec != ZSTD || exceeds_zstd_ratio(size, packed) {
            return Err(TOO_LONG);
        }
        match zstd::bulk::decompress(packed, size) {
            Ok(plain) if plain.len() == size => Ok(plain),
            _ => Err(BAD_ZSTD),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_of_a_frame_come_back() {
        let plain: Vec<u8> = (0..60_000_u32).flat_map(|at| (at % 977).to_le_bytes()).collect();
        let (one, two) = plain.split_at(100_000);
        let packed = [one, two].map(|part| zstd::bulk::compress(part, 1).unwrap()).concat();
        let frame = Frame { packed: &packed, plain: &plain };
        let ranges = [31..90_000, 90_031..90_031, 90_040..239_999];
        let mut out = Vec::new();
        put_excerpts(&mut out, &ranges, frame);
        let texts = ranges.iter().map(|it| &plain[it.start as usize..it.end as usize]);
        let texts = texts.collect::<Vec<_>>().concat();
        fn streams(bytes: &[u8]) -> Streams<'_> {
            Streams::new(bytes, 3, 240_000)
        }
        let expected = Ok((vec![89_969, 89_969, 239_928], texts.clone()));
        assert_eq!(streams(&out).texts(3), expected);
        assert_eq!(streams(&out).knowing(&plain).texts(3), expected);
        // Any corruption gives an error or other strings, within the memory limit.
        for at in 0..out.len().min(60) {
            let mut bad = out.clone();
            bad[at] ^= 0x80;
            let _ = streams(&bad).texts(3);
            assert!(streams(&out[..at]).texts(3).is_err());
        }
        let mut bomb = out.clone();
        bomb[5..9].fill(0x7f);
        assert_eq!(streams(&bomb).texts(3), Err(TOO_LONG));
    }
}
