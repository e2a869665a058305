//! Strings stored as ranges of a buffer that is already compressed.

use std::borrow::Cow;
use std::ops::Range;

use super::{DecodeError, Streams, TOO_LONG, ZSTD, put_numbers, put_stream};

/// `size u32 | where each text begins | how long each is | zstd frames that hold size bytes`.
pub const EXCERPT: u8 = 11;

/// A buffer in both forms.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// One or more zstd frames.
    pub packed: &'a [u8],
    /// Their decompressed content.
    pub plain: &'a [u8],
}

/// Writes strings as ranges of a frame, which is stored as it is.
pub fn put_excerpts(out: &mut Vec<u8>, places: &[Range<u32>], frame: Frame<'_>) {
    let mut body = (frame.plain.len() as u32).to_le_bytes().to_vec();
    put_numbers(&mut body, &places.iter().map(|place| place.start).collect::<Vec<_>>());
    put_numbers(&mut body, &places.iter().map(|place| place.end - place.start).collect::<Vec<_>>());
    out.reserve(body.len() + frame.packed.len() + 10);
    out.push(EXCERPT);
    out.extend_from_slice(&((body.len() + 5 + frame.packed.len()) as u32).to_le_bytes());
    out.extend_from_slice(&body);
    put_stream(out, ZSTD, frame.packed);
}

impl<'a> Streams<'a> {
    /// Supplies the decompressed content of the excerpts' frames, to save decompressing them.
    pub fn knowing(self, plain: &'a [u8]) -> Self {
        Self { plain: Some(plain), ..self }
    }

    pub(super) fn excerpts(
        &mut self,
        body: &'a [u8],
        n: usize,
    ) -> Result<(Vec<u32>, Vec<u8>), DecodeError> {
        let (size, rest) = body.split_first_chunk().ok_or("an excerpt is truncated")?;
        let size = u32::from_le_bytes(*size) as usize;
        let mut inner = self.inside(rest);
        let (starts, lens) = (inner.numbers::<u32>(n)?, inner.numbers::<u32>(n)?);
        let plain = match self.plain {
            Some(plain) => Cow::Borrowed(plain),
            None => Cow::Owned(inner.frames(size)?),
        };
        let total = lens.iter().map(|len| *len as usize).sum();
        self.claim(total, 1)?;
        let (mut ends, mut bytes) = (Vec::with_capacity(n), Vec::with_capacity(total));
        for (start, len) in starts.into_iter().zip(lens) {
            let (start, len) = (start as usize, len as usize);
            let text = plain.get(start..start + len).ok_or("an excerpt lies outside its frame")?;
            bytes.extend_from_slice(text);
            ends.push(bytes.len() as u32);
        }
        Ok((ends, bytes))
    }

    fn frames(&mut self, size: usize) -> Result<Vec<u8>, DecodeError> {
        let (codec, packed) = self.next()?;
        self.fits(size, 1)?;
        // A byte of zstd decodes to at most 2^15.
        if codec != ZSTD || size >> 16 > packed.len() {
            return Err(TOO_LONG);
        }
        match zstd::bulk::decompress(packed, size) {
            Ok(plain) if plain.len() == size => Ok(plain),
            _ => Err("zstd cannot decompress a column"),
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
        let places = [31..90_000, 90_031..90_031, 90_040..239_999];
        let mut out = Vec::new();
        put_excerpts(&mut out, &places, frame);
        let texts = places.iter().map(|it| &plain[it.start as usize..it.end as usize]);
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
