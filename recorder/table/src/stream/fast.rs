//! Fast codecs, for the journal and for trivial columns.
//!
//! Numbers are *packed*: each is stored as its offset from the smallest one, in as few whole bytes
//! as the largest offset needs. Booleans take a bit each, and strings go through LZ4. Each `put_`
//! function appends to `out`. One that returns `false` has written nothing.

use super::bytes::{BAD_CONSTANT_BYTE, ZSTD_LEVEL};
use super::codec::{BITS, CONST, DECIMAL, LZ4, PACKED, PLAIN, STEPS, WHOLE, ZSTD};
use super::compact::{POWERS_OF_TEN, fewest_decimals, is_whole};
use super::{
    DecodeError, Streams, TOO_LONG, UNKNOWN_CODEC, WRONG_COUNT, put_header, put_stream, u32_at,
};
use crate::cells::Texts;
use crate::name::TableName;

/// The common resolutions of times in nanoseconds, as `units` for [`put_quick`].
pub(crate) const TIME_UNITS: [i64; 3] = [1_000_000_000, 1_000_000, 1_000];

/// Packed numbers begin with `base i64 | unit u64 | width u8`.
const PACKED_HEADER_BYTES: usize = 17;

/// The codec for floats is guessed from this many, and then checked against all.
const PROBED_FLOATS: usize = 64;

/// For a column of up to so many values, an allocation costs more than packing them.
const MAX_SHORT_COLUMN: usize = 16;

/// Such a column of decimals fits into so many bytes, with its headers.
const SHORT_BODY_BYTES: usize = 96;

/// A byte of LZ4 decodes to at most this many.
const MAX_LZ4_RATIO: usize = 255;

/// So few bytes gain nothing by compression, and setting up a compressor costs more than all else
/// that is done for their column.
const MAX_UNCOMPRESSED_BYTES: usize = 64;

/// Writes integers. `units` are candidates for a common divisor of their differences.
pub fn put_quick(out: &mut Vec<u8>, values: &[i64], units: &[i64]) {
    if !put_packed(out, PACKED, values, units) {
        let bytes: Vec<u8> = values.iter().flat_map(|value| value.to_le_bytes()).collect();
        put_stream(out, PLAIN, &bytes);
    }
}

/// Writes floats: packed if they are whole or have few decimals, and else uncompressed.
pub fn put_quick_floats(out: &mut Vec<u8>, values: &[f64]) {
    let is_packed = if values.iter().all(is_whole) {
        put_whole(out, values)
    } else {
        put_decimals(out, values)
    };
    if !is_packed {
        put_header(out, PLAIN, size_of_val(values));
        out.extend(values.iter().flat_map(|value| value.to_le_bytes()));
    }
}

/// Writes whole numbers as integers. Returns `false` if that saves nothing.
fn put_whole(out: &mut Vec<u8>, values: &[f64]) -> bool {
    with_integers(values, |value| value as i64, |integers| put_packed(out, WHOLE, integers, &[]))
}

/// Calls `work` with the converted values. A wide batch has thousands of short columns, so those
/// are converted on the stack.
#[inline]
fn with_integers<T>(
    values: &[f64],
    convert: impl Fn(f64) -> i64,
    work: impl FnOnce(&[i64]) -> T,
) -> T {
    if values.len() > MAX_SHORT_COLUMN {
        let integers: Vec<i64> = values.iter().map(|value| convert(*value)).collect();
        return work(&integers);
    }
    let mut integers = [0; MAX_SHORT_COLUMN];
    for (integer, value) in integers.iter_mut().zip(values) {
        *integer = convert(*value);
    }
    work(&integers[..values.len()])
}

/// Writes short decimals as scaled integers. Returns `false` if they are not, or if that saves
/// nothing.
fn put_decimals(out: &mut Vec<u8>, values: &[f64]) -> bool {
    let probe = &values[..values.len().min(PROBED_FLOATS)];
    let Some(digits) = fewest_decimals(probe) else { return false };
    let scale = POWERS_OF_TEN[digits];
    // The cast truncates, so adding a half away from zero rounds.
    let scaled = |value: f64| (value * scale + 0.5_f64.copysign(value)) as i64;

    let mut body = Vec::with_capacity(SHORT_BODY_BYTES);
    body.push(digits as u8);
    let is_packed = with_integers(values, scaled, |integers| {
        are_exact(values, integers, scale) && put_packed(&mut body, PACKED, integers, &[])
    });
    if is_packed {
        put_stream(out, DECIMAL, &body);
    }
    is_packed
}

/// Whether every value comes back bit for bit from its scaled integer.
fn are_exact(values: &[f64], integers: &[i64], scale: f64) -> bool {
    // Without an early exit, the loop can be vectorised.
    let mut differing_bits = 0;
    for (value, integer) in values.iter().zip(integers) {
        differing_bits |= (*integer as f64 / scale).to_bits() ^ value.to_bits();
    }
    differing_bits == 0
}

/// The first of `units` that divides the distance of each value from `base`, or else 1.
fn common_unit(values: &[i64], base: i64, units: &[i64]) -> u64 {
    for &unit in units {
        if values.iter().all(|value| value.wrapping_sub(base) % unit == 0) {
            return unit as u64;
        }
    }
    1
}

/// Writes each value as a number of units above the minimum. Returns `false` if there are no
/// values, or if that takes more than four bytes and so saves nothing.
fn put_packed(out: &mut Vec<u8>, codec: u8, values: &[i64], units: &[i64]) -> bool {
    let Some(&first) = values.first() else { return false };
    let mut min = first;
    let mut max = first;
    for value in values {
        min = min.min(*value);
        max = max.max(*value);
    }

    let range = max.abs_diff(min);
    // No unit can improve on one byte for each value.
    let unit = if range > u64::from(u8::MAX) { common_unit(values, min, units) } else { 1 };
    let width: u8 = match range / unit {
        0 => 0,
        1..0x100 => 1,
        0x100..0x1_0000 => 2,
        0x1_0000..0x1_0000_0000 => 4,
        _ => return false,
    };

    put_header(out, codec, PACKED_HEADER_BYTES + values.len() * usize::from(width));
    out.extend_from_slice(&packed_header(min, unit, width));

    let offset_of = |value: &i64| {
        let distance = value.wrapping_sub(min) as u64;
        if unit == 1 { distance } else { distance / unit }
    };
    match width {
        1 => out.extend(values.iter().map(|value| offset_of(value) as u8)),
        2 => out.extend(values.iter().flat_map(|value| (offset_of(value) as u16).to_le_bytes())),
        4 => out.extend(values.iter().flat_map(|value| (offset_of(value) as u32).to_le_bytes())),
        // With a width of 0, all values equal the minimum.
        _ => {}
    }
    true
}

#[inline]
fn packed_header(base: i64, unit: u64, width: u8) -> [u8; PACKED_HEADER_BYTES] {
    let mut header = [0; PACKED_HEADER_BYTES];
    header[..8].copy_from_slice(&base.to_le_bytes());
    header[8..16].copy_from_slice(&unit.to_le_bytes());
    header[16] = width;
    header
}

/// Writes the same as [`put_quick`] does for one integer, without looking for its range.
#[inline]
pub(crate) fn put_integer(out: &mut Vec<u8>, value: i64) {
    put_stream(out, PACKED, &packed_header(value, 1, 0));
}

/// Writes times that are all one step apart; `false` if they are not.
pub fn put_steps(out: &mut Vec<u8>, times: &[i64]) -> bool {
    let [first, second, ..] = *times else { return false };
    let step = second.wrapping_sub(first);
    if !times.windows(2).all(|pair| pair[1].wrapping_sub(pair[0]) == step) {
        return false;
    }
    let mut body = first.to_le_bytes().to_vec();
    body.extend_from_slice(&step.to_le_bytes());
    put_stream(out, STEPS, &body);
    true
}

/// Writes booleans.
pub fn put_flags(out: &mut Vec<u8>, flags: &[bool]) {
    if let Some(first) = flags.first()
        && flags.iter().all(|flag| flag == first)
    {
        return put_stream(out, CONST, &[u8::from(*first)]);
    }

    let bytes: Vec<u8> = flags.chunks(8).map(byte_of_flags).collect();
    if bytes.len() <= MAX_UNCOMPRESSED_BYTES {
        return put_stream(out, BITS, &bytes);
    }
    match zstd::bulk::compress(&bytes, ZSTD_LEVEL) {
        Ok(compressed) if compressed.len() < bytes.len() => put_stream(out, ZSTD, &compressed),
        _ => put_stream(out, BITS, &bytes),
    }
}

/// Packs up to eight flags, the first one into the lowest bit.
#[inline]
fn byte_of_flags(flags: &[bool]) -> u8 {
    flags.iter().rev().fold(0, |byte, flag| (byte << 1) | u8::from(*flag))
}

/// Writes a *string list*, which is two streams: the lengths, and the joined bytes.
pub fn put_quick_texts<'a>(out: &mut Vec<u8>, texts: impl Iterator<Item = &'a str>) {
    let mut lens = Vec::new();
    let mut bytes = Vec::new();
    for text in texts {
        lens.push(text.len() as i64);
        bytes.extend_from_slice(text.as_bytes());
    }
    put_quick(out, &lens, &[]);

    if bytes.len() > MAX_UNCOMPRESSED_BYTES {
        let mut body = (bytes.len() as u32).to_le_bytes().to_vec();
        body.extend_from_slice(&lz4_flex::block::compress(&bytes));
        if body.len() < bytes.len() {
            return put_stream(out, LZ4, &body);
        }
    }
    put_stream(out, PLAIN, &bytes);
}

pub(crate) fn put_table_name(out: &mut Vec<u8>, table: &TableName) {
    let TableName { database, policy, name } = table;
    put_quick_texts(out, [database, policy, name].into_iter().map(String::as_str));
}

/// Unsigned integers are stored as the signed ones with the same bits.
pub(crate) fn signed_bits(values: &[u64]) -> Vec<i64> {
    values.iter().map(|value| value.cast_signed()).collect()
}

/// The bits of each byte, the lowest first. Looking them up is many times faster than shifting for
/// each.
static FLAGS_OF_BYTE: [[bool; 8]; 256] = {
    let mut table = [[false; 8]; 256];
    let mut index = 0;
    while index < 8 * 256 {
        let byte = index / 8;
        let bit = index % 8;
        table[byte][bit] = (byte >> bit) & 1 == 1;
        index += 1;
    }
    table
};

impl Streams<'_> {
    /// Reads `count` integers in any codec.
    pub fn integers(&mut self, count: usize) -> Result<Vec<i64>, DecodeError> {
        match self.peek_codec() {
            Some(PACKED) => self.packed(count, |value| value),
            Some(STEPS) => self.steps(count),
            _ => self.numbers(count),
        }
    }

    /// Reads integers that went through [`signed_bits`].
    pub(crate) fn unsigned(&mut self, count: usize) -> Result<Vec<u64>, DecodeError> {
        Ok(self.integers(count)?.into_iter().map(i64::cast_unsigned).collect())
    }

    fn steps(&mut self, count: usize) -> Result<Vec<i64>, DecodeError> {
        self.claim(count, size_of::<i64>())?;
        let body = self.next_body()?;
        let numbers: Vec<i64> =
            body.as_chunks().0.iter().copied().map(i64::from_le_bytes).collect();
        let [first, step] = numbers[..] else {
            return Err("the steps of a column are not two numbers");
        };
        Ok((0..count as i64).map(|index| first.wrapping_add(step.wrapping_mul(index))).collect())
    }

    /// Reads `count` floats in any codec.
    pub fn floats(&mut self, count: usize) -> Result<Vec<f64>, DecodeError> {
        match self.peek_codec() {
            Some(WHOLE) => self.packed(count, |value| value as f64),
            Some(DECIMAL) => self.decimals(count),
            _ => self.numbers(count),
        }
    }

    fn packed<T>(
        &mut self,
        count: usize,
        convert: impl Fn(i64) -> T,
    ) -> Result<Vec<T>, DecodeError> {
        self.claim(count, size_of::<i64>())?;
        let body = self.next_body()?;
        let (head, bytes) =
            body.split_at_checked(PACKED_HEADER_BYTES).ok_or("a packed column is truncated")?;
        let base = leading_i64(head);
        let unit = leading_i64(&head[size_of::<i64>()..]);
        let width = usize::from(head[PACKED_HEADER_BYTES - 1]);
        if bytes.len() != count * width {
            return Err(WRONG_COUNT);
        }

        let value_at = |offset: u64| convert(base.wrapping_add((offset as i64).wrapping_mul(unit)));
        Ok(match width {
            0 => (0..count).map(|_| value_at(0)).collect(),
            1 => bytes.iter().map(|byte| value_at(u64::from(*byte))).collect(),
            2 => {
                let offsets = bytes.as_chunks().0.iter().copied().map(u16::from_le_bytes);
                offsets.map(|offset| value_at(u64::from(offset))).collect()
            }
            4 => {
                let offsets = bytes.as_chunks().0.iter().copied().map(u32::from_le_bytes);
                offsets.map(|offset| value_at(u64::from(offset))).collect()
            }
            _ => return Err("a packed column has an unknown width"),
        })
    }

    /// Reads what [`put_flags`] wrote.
    pub fn flags(&mut self, count: usize) -> Result<Vec<bool>, DecodeError> {
        self.claim(count, 1)?;
        let bytes = match self.peek_codec() {
            Some(CONST) => match self.next_body()? {
                [one] => return Ok(vec![*one != 0; count]),
                _ => return Err(BAD_CONSTANT_BYTE),
            },
            Some(BITS) => self.next_body()?.to_vec(),
            _ => self.decompressed()?,
        };
        if bytes.len() != count.div_ceil(8) {
            return Err(WRONG_COUNT);
        }

        let eights: Vec<[bool; 8]> =
            bytes.into_iter().map(|byte| FLAGS_OF_BYTE[usize::from(byte)]).collect();
        let mut flags = eights.into_flattened();
        flags.truncate(count);
        Ok(flags)
    }

    /// Reads what [`put_quick_texts`] wrote: the end offsets, and the concatenated strings.
    pub fn quick_texts(&mut self, count: usize) -> Result<(Vec<u32>, String), DecodeError> {
        const BAD_LENGTHS: DecodeError = "the lengths of a column do not fit its strings";
        let lens = self.integers(count)?;
        let text = String::from_utf8(self.plain_or_lz4()?).map_err(|_| "a string is not UTF-8")?;

        let mut ends = Vec::with_capacity(count);
        let mut end = 0usize;
        for len in lens {
            let len = usize::try_from(len).map_err(|_| TOO_LONG)?;
            end = end.checked_add(len).ok_or(TOO_LONG)?;
            if !text.is_char_boundary(end) {
                return Err(BAD_LENGTHS);
            }
            ends.push(end as u32);
        }
        if end != text.len() {
            return Err(BAD_LENGTHS);
        }
        Ok((ends, text))
    }

    /// Reads what [`put_quick_texts`] wrote, as [`Texts`].
    pub(crate) fn string_list(&mut self, count: usize) -> Result<Texts, DecodeError> {
        let (ends, text) = self.quick_texts(count)?;
        Ok(Texts { ends, text })
    }

    /// Reads what [`put_table_name`] wrote.
    pub(crate) fn table_name(&mut self) -> Result<TableName, DecodeError> {
        let names = self.string_list(3)?;
        Ok(TableName::of(names.get(0), names.get(1), names.get(2)))
    }

    fn plain_or_lz4(&mut self) -> Result<Vec<u8>, DecodeError> {
        let (codec, body) = self.next_stream()?;
        match codec {
            PLAIN => Ok(body.to_vec()),
            LZ4 if body.len() >= size_of::<u32>() => {
                let size = u32_at(body, 0) as usize;
                if size / MAX_LZ4_RATIO > body.len() {
                    return Err(TOO_LONG);
                }
                self.claim(size, 1)?;
                lz4_flex::block::decompress(&body[size_of::<u32>()..], size)
                    .map_err(|_| "LZ4 cannot decompress a column")
            }
            _ => Err(UNKNOWN_CODEC),
        }
    }
}

fn leading_i64(bytes: &[u8]) -> i64 {
    let mut array = [0; 8];
    array.copy_from_slice(&bytes[..8]);
    i64::from_le_bytes(array)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_come_back_bit_for_bit() {
        let second = 1_000_000_000;
        for values in [
            vec![],
            vec![5],
            vec![-1; 9],
            (0..300).collect(),
            (0..300).map(|i| 1_700_000_000 * second + i / 7 * second).collect(),
            vec![i64::MIN, i64::MAX, 0],
            vec![i64::MIN, i64::MIN + 70_000],
        ] {
            let mut out = Vec::new();
            put_quick(&mut out, &values, &[second, 1_000_000]);
            assert_eq!(Streams::within(&out, 1 << 20).integers(values.len()), Ok(values.clone()));
            let mut out = Vec::new();
            if put_steps(&mut out, &values) {
                let back = Streams::within(&out, 1 << 20).integers(values.len());
                assert_eq!(back, Ok(values));
            }
        }
        for values in [
            vec![1.0, 2.0, 250.0],
            vec![0.0, -0.0],
            vec![f64::NAN, f64::INFINITY],
            vec![1.5; 3],
            vec![1e300],
            vec![21.37, -0.04, 99.99, 0.0],
            (0..100).map(|at| if at < 70 { 0.5 } else { 0.1 + 0.2 }).collect(),
            vec![0.25, f64::NAN],
            vec![1e-8, 1e15 + 0.5],
        ] {
            let mut out = Vec::new();
            put_quick_floats(&mut out, &values);
            let back = Streams::within(&out, 1 << 20).floats(values.len()).unwrap();
            assert!(
                values.iter().zip(&back).all(|(a, b)| a.to_bits() == b.to_bits()),
                "{values:?}"
            );
        }
    }

    #[test]
    fn decimals_take_little() {
        let values: Vec<f64> = (0..1000).map(|at| f64::from(at * 7919 % 10_000) / 100.0).collect();
        let mut out = Vec::new();
        put_quick_floats(&mut out, &values);
        assert!(out.len() < 2100, "{} bytes", out.len());
    }

    #[test]
    fn flags_and_texts_come_back() {
        for n in [0, 1, 8, 9, 1000] {
            let flags: Vec<bool> = (0..n).map(|i| i % 3 == 0).collect();
            let mut out = Vec::new();
            put_flags(&mut out, &flags);
            assert_eq!(Streams::within(&out, 1 << 20).flags(n), Ok(flags));
            let texts: Vec<String> = (0..n).map(|i| format!("höst_{}", i * i)).collect();
            let mut out = Vec::new();
            put_quick_texts(&mut out, texts.iter().map(String::as_str));
            let (ends, text) = Streams::within(&out, 1 << 20).quick_texts(n).unwrap();
            assert_eq!((ends.len(), text), (n, texts.concat()));
        }
    }
}
