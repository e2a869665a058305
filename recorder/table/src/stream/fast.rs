//! Fast codecs, for the journal and for trivial columns.

use super::compact::{DECIMAL, POWERS, digits};
use super::{CONST, DecodeError, PLAIN, Streams, TOO_LONG, ZSTD, put_stream};

/// `base i64 | unit u64 | width u8 | values`: frame of reference, each value as a count of units above the base.
pub const PACKED: u8 = 5;
/// The same for floating point numbers without a fraction.
const WHOLE: u8 = 6;
/// `first i64 | step i64`: times of a regular series.
const STEPS: u8 = 7;
/// `size u32 | one LZ4 block`.
const LZ4: u8 = 8;
/// One bit for each value, the first one lowest.
const BITS: u8 = 9;

/// So few bytes gain nothing by compression, and setting up a compressor costs more than all else that is done for their column.
const MAX_UNCOMPRESSED_BYTES: usize = 64;

/// Writes integers. `units` are candidates for a common divisor of their differences.
pub fn put_quick(out: &mut Vec<u8>, values: &[i64], units: &[i64]) {
    if !put_packed(out, PACKED, values, units) {
        let bytes: Vec<u8> = values.iter().flat_map(|value| value.to_le_bytes()).collect();
        put_stream(out, PLAIN, &bytes);
    }
}

pub fn put_quick_floats(out: &mut Vec<u8>, values: &[f64]) {
    // Most columns with fractions have one among the first values.
    let whole = |value: &f64| (*value as i64 as f64).to_bits() == value.to_bits();
    if values.iter().take(64).all(whole) && values.iter().all(whole) {
        let integers: Vec<i64> = values.iter().map(|value| *value as i64).collect();
        if put_packed(out, WHOLE, &integers, &[]) {
            return;
        }
    } else if put_decimals(out, values) {
        return;
    }
    let bytes: Vec<u8> = values.iter().flat_map(|value| value.to_le_bytes()).collect();
    put_stream(out, PLAIN, &bytes);
}

/// Writes short decimals as scaled integers. Returns `false` if they are not, or if that saves nothing.
fn put_decimals(out: &mut Vec<u8>, values: &[f64]) -> bool {
    let Some(digits) = digits(&values[..values.len().min(64)]) else { return false };
    let scale = POWERS[digits];
    let integers: Vec<i64> =
        values.iter().map(|value| (value * scale + 0.5_f64.copysign(*value)) as i64).collect();
    let differ = |value: &f64, integer: &i64| (*integer as f64 / scale).to_bits() ^ value.to_bits();
    let differ = values.iter().zip(&integers).fold(0, |all, (value, it)| all | differ(value, it));
    let mut body = vec![digits as u8];
    let wins = differ == 0 && put_packed(&mut body, PACKED, &integers, &[]);
    if wins {
        put_stream(out, DECIMAL, &body);
    }
    wins
}

/// Returns `false` if packing saves nothing.
fn put_packed(out: &mut Vec<u8>, codec: u8, values: &[i64], units: &[i64]) -> bool {
    let Some(&first) = values.first() else { return false };
    let (mut least, mut most) = (first, first);
    for value in values {
        least = least.min(*value);
        most = most.max(*value);
    }
    let range = most.abs_diff(least);
    let fits = |unit: &&i64| values.iter().all(|value| value.wrapping_sub(least) % **unit == 0);
    let unit = if range > 255 { units.iter().find(fits).map_or(1, |unit| *unit as u64) } else { 1 };
    let width: u8 = match range / unit {
        0 => 0,
        1..0x100 => 1,
        0x100..0x1_0000 => 2,
        0x1_0000..0x1_0000_0000 => 4,
        _ => return false,
    };
    out.push(codec);
    out.extend_from_slice(&((17 + values.len() * usize::from(width)) as u32).to_le_bytes());
    out.extend_from_slice(&least.to_le_bytes());
    out.extend_from_slice(&unit.to_le_bytes());
    out.push(width);
    let count = |value: &i64| {
        let distance = value.wrapping_sub(least) as u64;
        if unit == 1 { distance } else { distance / unit }
    };
    match width {
        1 => out.extend(values.iter().map(|value| count(value) as u8)),
        2 => out.extend(values.iter().flat_map(|value| (count(value) as u16).to_le_bytes())),
        4 => out.extend(values.iter().flat_map(|value| (count(value) as u32).to_le_bytes())),
        _ => {}
    }
    true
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
    if let Some(first) = flags.first().filter(|first| flags.iter().all(|flag| flag == *first)) {
        return put_stream(out, CONST, &[u8::from(*first)]);
    }
    let bits =
        |eight: &[bool]| eight.iter().rev().fold(0, |byte, flag| byte << 1 | u8::from(*flag));
    let bytes: Vec<u8> = flags.chunks(8).map(bits).collect();
    if bytes.len() <= MAX_UNCOMPRESSED_BYTES {
        return put_stream(out, BITS, &bytes);
    }
    match zstd::bulk::compress(&bytes, 1) {
        Ok(small) if small.len() < bytes.len() => put_stream(out, ZSTD, &small),
        _ => put_stream(out, BITS, &bytes),
    }
}

/// Writes strings.
pub fn put_quick_texts<'a>(out: &mut Vec<u8>, texts: impl Iterator<Item = &'a str>) {
    let (mut lens, mut bytes) = (Vec::new(), Vec::new());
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

/// The bits of each byte, the lowest first. Looking them up is many times faster than shifting for each.
static FLAGS_OF_BYTE: [[bool; 8]; 256] = {
    let mut table = [[false; 8]; 256];
    let mut bit = 0;
    while bit < 8 * 256 {
        table[bit / 8][bit % 8] = (bit / 8) >> (bit % 8) & 1 == 1;
        bit += 1;
    }
    table
};

impl Streams<'_> {
    /// What [`put_quick`] and [`put_steps`] wrote, and any other column of `n` integers.
    pub fn integers(&mut self, n: usize) -> Result<Vec<i64>, DecodeError> {
        match self.bytes.first() {
            Some(&PACKED) => self.packed(n, |value| value),
            Some(&STEPS) => {
                self.claim(n, 8)?;
                let (_, body) = self.next()?;
                let [first, step] = *body.chunks_exact(8).map(i64_of).collect::<Vec<_>>() else {
                    return Err("the steps of a column are not two numbers");
                };
                Ok((0..n as i64).map(|i| first.wrapping_add(step.wrapping_mul(i))).collect())
            }
            _ => self.numbers(n),
        }
    }

    /// What [`put_quick_floats`] wrote, and any other column of `n` floating point numbers.
    pub fn floats(&mut self, n: usize) -> Result<Vec<f64>, DecodeError> {
        match self.bytes.first() {
            Some(&WHOLE) => self.packed(n, |value| value as f64),
            Some(&DECIMAL) => self.decimals(n),
            _ => self.numbers(n),
        }
    }

    fn packed<T>(&mut self, n: usize, make: impl Fn(i64) -> T) -> Result<Vec<T>, DecodeError> {
        self.claim(n, 8)?;
        let (_, body) = self.next()?;
        let (head, values) = body.split_at_checked(17).ok_or("a packed column is truncated")?;
        let (base, unit, width) = (i64_of(head), i64_of(&head[8..]), usize::from(head[16]));
        if values.len() != n * width {
            return Err("a column has the wrong number of values");
        }
        let value = |count: u64| make(base.wrapping_add((count as i64).wrapping_mul(unit)));
        Ok(match width {
            0 => (0..n).map(|_| value(0)).collect(),
            1 => values.iter().map(|byte| value(u64::from(*byte))).collect(),
            2 => {
                let counts = values.chunks_exact(2).map(|b| u16::from_le_bytes([b[0], b[1]]));
                counts.map(|count| value(u64::from(count))).collect()
            }
            4 => {
                let counts =
                    values.chunks_exact(4).map(|b| u32::from_le_bytes([b[0], b[1], b[2], b[3]]));
                counts.map(|count| value(u64::from(count))).collect()
            }
            _ => return Err("a packed column has an unknown width"),
        })
    }

    /// What [`put_flags`] wrote.
    pub fn flags(&mut self, n: usize) -> Result<Vec<bool>, DecodeError> {
        self.claim(n, 1)?;
        let bytes = match self.bytes.first() {
            Some(&CONST) => match self.next()?.1 {
                [one] => return Ok(vec![*one != 0; n]),
                _ => return Err("a constant byte is not one byte"),
            },
            Some(&BITS) => self.next()?.1.to_vec(),
            _ => self.compressed()?,
        };
        if bytes.len() != n.div_ceil(8) {
            return Err("a column has the wrong number of values");
        }
        let eights: Vec<[bool; 8]> =
            bytes.into_iter().map(|byte| FLAGS_OF_BYTE[usize::from(byte)]).collect();
        let mut flags = eights.into_flattened();
        flags.truncate(n);
        Ok(flags)
    }

    /// Reads what [`put_quick_texts`] wrote: the end offsets, and the concatenated strings.
    pub fn quick_texts(&mut self, n: usize) -> Result<(Vec<u32>, String), DecodeError> {
        let lens = self.integers(n)?;
        let (codec, body) = self.next()?;
        let bytes = match codec {
            PLAIN => body.to_vec(),
            LZ4 if body.len() >= 4 => {
                let size = super::u32_at(body, 0) as usize;
                // A byte of LZ4 decodes to at most 255.
                if size / 255 > body.len() {
                    return Err(TOO_LONG);
                }
                self.claim(size, 1)?;
                lz4_flex::block::decompress(&body[4..], size)
                    .map_err(|_| "LZ4 cannot decompress a column")?
            }
            _ => return Err("a column has an unknown codec"),
        };
        let text = String::from_utf8(bytes).map_err(|_| "a string is not UTF-8")?;
        let (mut ends, mut end) = (Vec::with_capacity(n), 0usize);
        for len in lens {
            end = usize::try_from(len).ok().and_then(|len| end.checked_add(len)).ok_or(TOO_LONG)?;
            if !text.is_char_boundary(end) {
                return Err("the lengths of a column do not fit its strings");
            }
            ends.push(end as u32);
        }
        if end != text.len() {
            return Err("the lengths of a column do not fit its strings");
        }
        Ok((ends, text))
    }
}

fn i64_of(bytes: &[u8]) -> i64 {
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
