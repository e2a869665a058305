//! Streams of numbers of any width.
//!
//! A column is stored as one value if it is constant, and otherwise with pco, a lossless compressor
//! for numbers, where that helps. Every value comes back bit for bit, even a NaN.

use pco::standalone::{FileDecompressor, simple_compress, simple_decompress_into};
use pco::{ChunkConfig, DeltaSpec, ModeSpec};

use super::codec::{CONST, PCO, PLAIN};
use super::{DecodeError, Streams, UNKNOWN_CODEC, WRONG_COUNT, put_stream};

/// This is below pco's own default of 8: columns here hold about 1 k values, too few for more
/// effort to pay.
const PCO_LEVEL: usize = 4;

/// A number that a column can hold; compared and stored by its bits.
pub trait Num: pco::data_types::Number {
    /// The width in bytes.
    const SIZE: usize;
    /// Whether both have the same bits.
    fn same(&self, other: &Self) -> bool;
    /// Appends the number, little-endian.
    fn put(&self, out: &mut Vec<u8>);
    /// Reads a number from exactly [`Self::SIZE`] little-endian bytes.
    fn get(bytes: &[u8]) -> Self;
}

macro_rules! impl_num {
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

impl_num!(u16 i16 u32 i32 u64 i64 f32 f64);

/// Writes a column of numbers.
pub fn put_numbers<T: Num>(out: &mut Vec<u8>, values: &[T]) {
    let Some(first) = values.first() else {
        return put_stream(out, PLAIN, &[]);
    };
    if values.iter().all(|value| value.same(first)) {
        let mut constant = Vec::with_capacity(T::SIZE);
        first.put(&mut constant);
        return put_stream(out, CONST, &constant);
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

/// Whether the bits of each value, read as an integer, exceed those of the one before by the same
/// amount.
fn has_steady_step<T: Num>(values: &[T]) -> bool {
    // `Num` shows its bits only by writing them, so each value passes through this buffer.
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
pub fn put_pco<T: Num>(out: &mut Vec<u8>, values: &[T], level: usize) {
    put_pco_with(out, values, &ChunkConfig::default().with_compression_level(level));
}

fn put_pco_with<T: Num>(out: &mut Vec<u8>, values: &[T], config: &ChunkConfig) {
    let plain_len = values.len() * T::SIZE;
    match simple_compress(values, config) {
        Ok(compressed) if compressed.len() < plain_len => put_stream(out, PCO, &compressed),
        _ => put_plain(out, values),
    }
}

/// Writes numbers uncompressed.
pub fn put_plain<T: Num>(out: &mut Vec<u8>, values: &[T]) {
    let mut plain = Vec::with_capacity(values.len() * T::SIZE);
    values.iter().for_each(|value| value.put(&mut plain));
    put_stream(out, PLAIN, &plain);
}

/// How many distinct values a column in pco's format claims to have, if it begins with a dictionary
/// of them. pco would reserve up to 256 MiB for those before it noticed that they are missing.
fn declared_dictionary_len(compressed: &[u8]) -> Option<usize> {
    // A chunk begins with the type and count of its numbers. Its mode follows, lowest bit first.
    const TYPE_AND_COUNT_BYTES: usize = 4;
    const MODE_BITS: u32 = 4;
    const DICTIONARY_MODE: u32 = 4;
    const LEN_BITS: u32 = 25;

    let (_, chunk) = FileDecompressor::new(compressed).ok()?;
    let bits = u32::from_le_bytes(*chunk.get(TYPE_AND_COUNT_BYTES..)?.first_chunk()?);
    let mode = bits % (1 << MODE_BITS);
    let len = (bits >> MODE_BITS) % (1 << LEN_BITS);
    (mode == DICTIONARY_MODE).then_some(len as usize)
}

impl Streams<'_> {
    /// Reads a column of `count` numbers.
    pub fn numbers<T: Num>(&mut self, count: usize) -> Result<Vec<T>, DecodeError> {
        self.claim(count, T::SIZE)?;
        let (codec, body) = self.next_stream()?;
        let values: Vec<T> = match codec {
            CONST if body.len() == T::SIZE => vec![T::get(body); count],
            PCO if declared_dictionary_len(body).is_some_and(|len| len > count) => {
                return Err(WRONG_COUNT);
            }
            PCO => {
                let zero = T::get(&[0; 8][..T::SIZE]);
                let mut values = vec![zero; count];
                let progress = simple_decompress_into(body, &mut values)
                    .map_err(|_| "pco cannot decompress a column")?;
                if !progress.finished || progress.n_processed != count {
                    return Err(WRONG_COUNT);
                }
                values
            }
            PLAIN => body.chunks_exact(T::SIZE).map(T::get).collect(),
            _ => return Err(UNKNOWN_CODEC),
        };
        if values.len() != count {
            return Err(WRONG_COUNT);
        }
        Ok(values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_of_a_dictionary_is_found_where_pco_writes_it() {
        let values: Vec<i64> = (0..5000).map(|index| index % 700 * 1_000_003).collect();
        for (mode, len) in [(ModeSpec::TryDict, Some(700)), (ModeSpec::Classic, None)] {
            let config = ChunkConfig::default().with_mode_spec(mode);
            let compressed = simple_compress(&values, &config).unwrap();
            assert_eq!(declared_dictionary_len(&compressed), len);
        }
    }
}
