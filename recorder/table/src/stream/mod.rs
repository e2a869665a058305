//! Column streams: numbers through pco, bytes through a dictionary or zstd, constants as one value.
//!
//! Every stream is `codec u8 | length u32 | bytes`, so a reader can step over columns it does not
//! want. `docs/reference/file-formats.md` lists the codecs.

mod compact;
mod excerpt;
mod fast;

use pco::standalone::{simple_compress, simple_decompress_into};
use pco::{ChunkConfig, DeltaSpec, ModeSpec};

pub use compact::{put_floats, put_integers};
pub use excerpt::{Frame, put_excerpts};
pub use fast::{put_flags, put_quick, put_quick_floats, put_quick_texts, put_steps};

const CONST: u8 = 0;
const PCO: u8 = 1;
const ZSTD: u8 = 2;
const PLAIN: u8 = 3;
const DICTIONARY: u8 = 4;

/// Below pco's own default of 8: columns here hold about 1 k values, too few for more effort to pay.
const PCO_LEVEL: usize = 4;
const ZSTD_LEVEL: i32 = 1;
/// A longer string that is alone in its column, such as a point cloud, is compressed.
const MAX_CONSTANT_BYTES: usize = 256;
/// How many samples of a long string are test-compressed, and their size.
const TRIALS: usize = 8;
const TRIAL_BYTES: usize = 8 << 10;
/// More distinct values than this are not a dictionary.
const MAX_DICTIONARY: usize = 255;
/// No block decodes to more than this, whatever a damaged length says.
const MAX_DECODED: usize = 1 << 31;

/// Why a stream could not be decoded.
pub type DecodeError = &'static str;

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let mut array = [0; 4];
    array.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(array)
}

/// A number that a column can hold; compared and stored by its bits.
pub trait Num: pco::data_types::Number {
    const SIZE: usize;
    fn same(&self, other: &Self) -> bool;
    /// Appends it, little-endian.
    fn put(&self, out: &mut Vec<u8>);
    fn get(bytes: &[u8]) -> Self;
}

macro_rules! nums {
    ($($ty:ty)*) => {$(
        impl Num for $ty {
            const SIZE: usize = size_of::<$ty>();
            fn same(&self, other: &Self) -> bool {
                self.to_le_bytes() == other.to_le_bytes()
            }
            fn put(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_le_bytes());
            }
            fn get(bytes: &[u8]) -> Self {
                let mut array = [0; size_of::<$ty>()];
                array.copy_from_slice(bytes);
                Self::from_le_bytes(array)
            }
        }
    )*};
}

nums!(u16 i16 u32 i32 u64 i64 f32 f64);

fn put_stream(out: &mut Vec<u8>, codec: u8, bytes: &[u8]) {
    out.push(codec);
    out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
    out.extend_from_slice(bytes);
}

/// Whether samples of a large buffer shrink by 5 %. JPEG and noise do not.
fn may_compress(bytes: &[u8]) -> bool {
    if bytes.len() < 4 * TRIALS * TRIAL_BYTES {
        return true;
    }
    let parts = bytes.chunks_exact(bytes.len() / TRIALS);
    let pieces = parts.map(|part| &part[part.len() / 2..][..TRIAL_BYTES]);
    let trial = zstd::bulk::compress(&pieces.collect::<Vec<_>>().concat(), ZSTD_LEVEL);
    trial.is_ok_and(|small| small.len() < TRIALS * TRIAL_BYTES / 20 * 19)
}

fn put_compressed(out: &mut Vec<u8>, bytes: &[u8]) {
    match zstd::bulk::compress(bytes, ZSTD_LEVEL) {
        Ok(small) if small.len() < bytes.len() => put_stream(out, ZSTD, &small),
        _ => put_stream(out, PLAIN, bytes),
    }
}

pub fn put_numbers<T: Num>(out: &mut Vec<u8>, values: &[T]) {
    let Some(first) = values.first() else {
        return put_stream(out, PLAIN, &[]);
    };
    if values.iter().all(|v| v.same(first)) {
        let mut one = Vec::with_capacity(T::SIZE);
        first.put(&mut one);
        return put_stream(out, CONST, &one);
    }
    if has_steady_step(values) {
        // Sequence numbers and counters need none of pco's trials, which take most of its time.
        let config = ChunkConfig::default()
            .with_compression_level(0)
            .with_mode_spec(ModeSpec::Classic)
            .with_delta_spec(DeltaSpec::TryConsecutive(1));
        return put_pco_with(out, values, &config);
    }
    put_pco(out, values, PCO_LEVEL);
}

/// Whether the bits of each value, read as an integer, exceed those of the one before by the same amount.
fn has_steady_step<T: Num>(values: &[T]) -> bool {
    let mut bytes = Vec::with_capacity(size_of::<u64>());
    let mut bits = |value: &T| {
        bytes.clear();
        value.put(&mut bytes);
        bytes.resize(size_of::<u64>(), 0);
        u64::get(&bytes)
    };
    let mut steps = values.windows(2).map(|pair| bits(&pair[1]).wrapping_sub(bits(&pair[0])));
    steps.next().is_some_and(|first| steps.all(|step| step == first))
}

/// Writes numbers with pco, or uncompressed if that is no larger.
fn put_pco<T: Num>(out: &mut Vec<u8>, values: &[T], level: usize) {
    put_pco_with(out, values, &ChunkConfig::default().with_compression_level(level));
}

fn put_pco_with<T: Num>(out: &mut Vec<u8>, values: &[T], config: &ChunkConfig) {
    let plain_len = values.len() * T::SIZE;
    match simple_compress(values, config) {
        Ok(small) if small.len() < plain_len => put_stream(out, PCO, &small),
        _ => put_plain(out, values),
    }
}

/// Writes numbers uncompressed.
pub fn put_plain<T: Num>(out: &mut Vec<u8>, values: &[T]) {
    let mut plain = Vec::with_capacity(values.len() * T::SIZE);
    values.iter().for_each(|value| value.put(&mut plain));
    put_stream(out, PLAIN, &plain);
}

pub fn put_octets(out: &mut Vec<u8>, values: &[u8]) {
    match values.first() {
        Some(first) if values.iter().all(|v| v == first) => put_stream(out, CONST, &[*first]),
        _ => put_compressed(out, values),
    }
}

/// Writes a column of byte strings; `ends` are their ends in `bytes`.
pub fn put_texts(out: &mut Vec<u8>, ends: &[u32], bytes: &[u8]) {
    let Some(&first) = ends.first() else {
        return put_stream(out, PLAIN, &[]);
    };
    let first = &bytes[..first as usize];
    let is_single = ends.len() == 1 && first.len() > MAX_CONSTANT_BYTES;
    if !is_single && texts(ends, bytes).all(|text| text == first) {
        return put_stream(out, CONST, first);
    }
    if let Some((entries, indices)) = dictionary(ends, bytes) {
        let mut body = (entries.len() as u32).to_le_bytes().to_vec();
        for entry in entries {
            body.extend_from_slice(&(entry.len() as u32).to_le_bytes());
            body.extend_from_slice(entry);
        }
        put_octets(&mut body, &indices);
        return put_stream(out, DICTIONARY, &body);
    }
    // Sampling would miss repetitions between many short strings.
    put_joined(out, ends, bytes, bytes.len() / ends.len() < TRIAL_BYTES || may_compress(bytes));
}

/// As [`put_texts`], at the speed of a copy. There is at least one text.
pub fn put_texts_uncompressed(out: &mut Vec<u8>, ends: &[u32], bytes: &[u8]) {
    put_joined(out, ends, bytes, false);
}

fn put_joined(out: &mut Vec<u8>, ends: &[u32], bytes: &[u8], compresses: bool) {
    let mut body = Vec::new();
    let mut start = 0;
    let lens: Vec<u32> = ends.iter().map(|&end| end - std::mem::replace(&mut start, end)).collect();
    put_numbers(&mut body, &lens);
    match compresses {
        true => put_compressed(&mut body, bytes),
        false => put_stream(&mut body, PLAIN, bytes),
    }
    put_stream(out, PLAIN, &body);
}

fn texts<'a>(ends: &'a [u32], bytes: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
    let mut start = 0;
    ends.iter().map(move |&end| &bytes[std::mem::replace(&mut start, end as usize)..end as usize])
}

/// Distinct strings and one index per row, where there are few of them.
fn dictionary<'a>(ends: &'a [u32], bytes: &'a [u8]) -> Option<(Vec<&'a [u8]>, Vec<u8>)> {
    let most = MAX_DICTIONARY.min(ends.len() / 4);
    let mut entries: Vec<&[u8]> = Vec::new();
    let mut places = std::collections::HashMap::new();
    let mut indices = Vec::with_capacity(ends.len());
    let mut last: Option<(&[u8], u8)> = None;
    for text in texts(ends, bytes) {
        let index = match last {
            Some((same, index)) if same == text => index,
            _ => *places.entry(text).or_insert_with(|| {
                entries.push(text);
                (entries.len() - 1) as u8
            }),
        };
        if entries.len() > most {
            return None;
        }
        last = Some((text, index));
        indices.push(index);
    }
    Some((entries, indices))
}

/// Reads streams one after the other.
pub struct Streams<'a> {
    bytes: &'a [u8],
    /// Bytes that columns may still decode to.
    left: usize,
    /// The decompressed content of the excerpts' frames, if the caller has it.
    plain: Option<&'a [u8]>,
}

const TOO_LONG: DecodeError = "a column is longer than the block's payloads allow";

impl<'a> Streams<'a> {
    /// The streams of a block with `rows` rows and `payload` bytes of payload. Columns decode to at most 90 bytes for each row and 5
    /// for each byte of payload. A stream that claims more is damaged, and must not cause an allocation.
    pub fn new(bytes: &'a [u8], rows: usize, payload: u64) -> Self {
        let payload = usize::try_from(payload).unwrap_or(usize::MAX);
        let left = payload.saturating_mul(16).saturating_add(rows.saturating_mul(128));
        Self { bytes, left: left.min(MAX_DECODED), plain: None }
    }

    /// Streams that decode to at most `limit` bytes.
    pub fn within(bytes: &'a [u8], limit: usize) -> Self {
        Self { bytes, left: limit.min(MAX_DECODED), plain: None }
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    fn inside(&self, bytes: &'a [u8]) -> Self {
        Self { bytes, ..*self }
    }

    /// Checks that `n` values of `size` bytes are within the limit.
    pub fn fits(&self, n: usize, size: usize) -> Result<(), DecodeError> {
        let bytes = n.checked_mul(size).filter(|&bytes| bytes <= self.left);
        bytes.map(drop).ok_or(TOO_LONG)
    }

    fn claim(&mut self, n: usize, size: usize) -> Result<(), DecodeError> {
        self.fits(n, size)?;
        self.left -= n * size;
        Ok(())
    }

    fn next(&mut self) -> Result<(u8, &'a [u8]), DecodeError> {
        if self.bytes.len() < 5 {
            return Err("a column is missing");
        }
        let len = u32_at(self.bytes, 1) as usize;
        if self.bytes.len() < 5 + len {
            return Err("a column is truncated");
        }
        let (codec, body) = (self.bytes[0], &self.bytes[5..5 + len]);
        self.bytes = &self.bytes[5 + len..];
        Ok((codec, body))
    }

    fn compressed(&mut self) -> Result<Vec<u8>, DecodeError> {
        let (codec, body) = self.next()?;
        match codec {
            PLAIN => Ok(body.to_vec()),
            ZSTD => {
                // zstd allocates all that it is allowed, so allow only the size in the frame. A byte decodes to at most 2^15.
                let size = zstd::zstd_safe::get_frame_content_size(body).ok().flatten();
                let size = size.and_then(|size| usize::try_from(size).ok()).ok_or(TOO_LONG)?;
                self.fits(size, 1)?;
                if size >> 16 > body.len() {
                    return Err(TOO_LONG);
                }
                zstd::bulk::decompress(body, size).map_err(|_| "zstd cannot decompress a column")
            }
            _ => Err("a column has an unknown codec"),
        }
    }

    /// A column of `n` numbers.
    pub fn numbers<T: Num>(&mut self, n: usize) -> Result<Vec<T>, DecodeError> {
        self.claim(n, T::SIZE)?;
        let (codec, body) = self.next()?;
        let values: Vec<T> = match codec {
            CONST if body.len() == T::SIZE => vec![T::get(body); n],
            PCO => {
                let mut values = vec![T::get(&[0; 8][..T::SIZE]); n];
                let done = simple_decompress_into(body, &mut values);
                let done = done.map_err(|_| "pco cannot decompress a column")?;
                if !done.finished || done.n_processed != n {
                    return Err("a column has the wrong number of values");
                }
                values
            }
            PLAIN => body.chunks_exact(T::SIZE).map(T::get).collect(),
            _ => return Err("a column has an unknown codec"),
        };
        if values.len() != n {
            return Err("a column has the wrong number of values");
        }
        Ok(values)
    }

    /// A column of `n` single bytes.
    pub fn octets(&mut self, n: usize) -> Result<Vec<u8>, DecodeError> {
        self.claim(n, 1)?;
        if self.bytes.first() == Some(&CONST) {
            let (_, body) = self.next()?;
            return match body {
                [one] => Ok(vec![*one; n]),
                _ => Err("a constant byte is not one byte"),
            };
        }
        let values = self.compressed()?;
        if values.len() != n {
            return Err("a column has the wrong number of values");
        }
        Ok(values)
    }

    /// A column of `n` byte strings: their ends and their bytes.
    pub fn texts(&mut self, n: usize) -> Result<(Vec<u32>, Vec<u8>), DecodeError> {
        self.claim(n, 4)?;
        let (codec, body) = self.next()?;
        let (mut ends, mut bytes) = (Vec::with_capacity(n), Vec::new());
        match codec {
            CONST => {
                self.claim(n, body.len())?;
                bytes.reserve_exact(n * body.len());
                for _ in 0..n {
                    bytes.extend_from_slice(body);
                    ends.push(bytes.len() as u32);
                }
            }
            DICTIONARY => {
                let (entries, rest) = read_entries(body)?;
                for index in self.inside(rest).octets(n)? {
                    let entry = entries.get(index as usize).ok_or("a dictionary index is wrong")?;
                    bytes.extend_from_slice(entry);
                    self.claim(entry.len(), 1)?;
                    ends.push(bytes.len() as u32);
                }
            }
            excerpt::EXCERPT => (ends, bytes) = self.excerpts(body, n)?,
            PLAIN if n == 0 => {}
            PLAIN => {
                let mut inner = self.inside(body);
                let lens = inner.numbers::<u32>(n)?;
                bytes = inner.compressed()?;
                self.claim(bytes.len(), 1)?;
                let mut end = 0u32;
                for len in lens {
                    end = end.checked_add(len).ok_or(TOO_LONG)?;
                    ends.push(end);
                }
                if end as usize != bytes.len() {
                    return Err("the lengths of a column do not fit its bytes");
                }
            }
            _ => return Err("a column has an unknown codec"),
        }
        Ok((ends, bytes))
    }
}

fn read_entries(body: &[u8]) -> Result<(Vec<&[u8]>, &[u8]), DecodeError> {
    let cut = "a dictionary is truncated";
    let mut rest = body;
    let mut take = |n: usize| {
        let (head, tail) = rest.split_at_checked(n).ok_or(cut)?;
        rest = tail;
        Ok::<_, DecodeError>(head)
    };
    let count = u32_at(take(4)?, 0) as usize;
    let mut entries = Vec::with_capacity(count.min(MAX_DICTIONARY));
    for _ in 0..count {
        let len = u32_at(take(4)?, 0) as usize;
        entries.push(take(len)?);
    }
    Ok((entries, rest))
}

#[doc(hidden)]
#[deprecated(note = "use `DecodeError`")]
pub type Bad = DecodeError;

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers<T: Num + PartialEq + std::fmt::Debug>(values: &[T]) -> usize {
        let mut out = Vec::new();
        put_numbers(&mut out, values);
        let streams = || Streams::new(&out, values.len() + 1, 0);
        let back = streams().numbers::<T>(values.len()).unwrap();
        assert!(values.iter().zip(&back).all(|(a, b)| a.same(b)));
        // A constant stores no count. Every other codec detects a wrong one.
        assert!(out[0] == CONST || streams().numbers::<T>(values.len() + 1).is_err());
        out.len()
    }

    #[test]
    fn numbers_come_back_bit_for_bit() {
        numbers::<u64>(&[]);
        numbers(&[1.5f64]);
        assert!(numbers(&[7i64; 1000]) < 20);
        assert!(numbers(&(0..1000).map(|i| i * 1_000_000 + i % 7).collect::<Vec<i64>>()) < 1200);
        assert!(numbers(&(0..1000).map(|i| 5 + i * 3).collect::<Vec<u64>>()) < 50);
        assert!(numbers(&(0..1000).map(|i| -1 - i).collect::<Vec<i16>>()) < 50);
        let odd = [0.0, -0.0, f64::NAN, f64::INFINITY, f64::MIN_POSITIVE / 2.0, 1e300];
        numbers(&odd);
        let signalling = f64::from_bits(0x7ff0_0000_0000_0001);
        numbers(&(0..100).map(|i| if i % 3 == 0 { signalling } else { 0.1 }).collect::<Vec<_>>());
        numbers(&[i64::MIN, i64::MAX, 0]);
        numbers(&[f32::NAN, -f32::NAN, 1.0]);
    }

    #[test]
    fn texts_come_back() {
        let few: Vec<String> = (0..100).map(|i| format!("symbol{}", i % 3)).collect();
        let many: Vec<String> = (0..100).map(|i| format!("line {}", i * i)).collect();
        let same = vec!["plant/pump1".to_owned(); 100];
        let empty = vec![String::new(); 3];
        for texts in [few, many, same, empty, Vec::new()] {
            let mut ends = Vec::new();
            let mut bytes = Vec::new();
            for text in &texts {
                bytes.extend_from_slice(text.as_bytes());
                ends.push(bytes.len() as u32);
            }
            let mut out = Vec::new();
            put_texts(&mut out, &ends, &bytes);
            let mut streams = Streams::new(&out, texts.len(), bytes.len() as u64);
            assert_eq!(streams.texts(texts.len()), Ok((ends, bytes)));
        }
    }

    #[test]
    fn damaged_streams_are_errors() {
        let mut out = Vec::new();
        put_numbers(&mut out, &(0..500).map(|i| i * i).collect::<Vec<i64>>());
        for len in 0..out.len() {
            assert!(Streams::new(&out[..len], 500, 4000).numbers::<i64>(500).is_err());
        }
    }
}
