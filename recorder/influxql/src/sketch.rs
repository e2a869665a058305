//! A quantile sketch with logarithmic bins: percentiles to within one percent, in little memory.
//!
//! Rollups keep a sketch of each window, so that percentiles outlive the rows. Bin 0 counts the
//! zeros. A positive number falls into the bin `ceil(log(number) / log(GROWTH)) + BIN_OFFSET`, and
//! a negative one into the mirror image of that, so bins are ordered like their numbers.
//!
//! The text form, which rollups store, has two varints for each bin in ascending order: its
//! distance from the previous bin, and its count. The first distance counts from `-INFINITY_BIN`.

use std::collections::BTreeMap;
use std::fmt;

/// The maximum relative error of a percentile.
pub const ERROR: f64 = 0.01;

/// The ratio of the bounds of consecutive bins.
const GROWTH: f64 = (1.0 + ERROR) / (1.0 - ERROR);

/// Makes the bin of the smallest positive number positive.
const BIN_OFFSET: i32 = 37_300;

/// This lies above the bins of all finite numbers.
const INFINITY_BIN: i32 = 73_000;

/// The digits of a varint, which has its lowest digit first. The second half of the alphabet has
/// the same values as the first, and means that another digit follows.
const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

const DIGIT_BITS: u32 = 5;
const RADIX: u64 = 1 << DIGIT_BITS;

/// A histogram of numbers with logarithmic bins. Two sketches can be merged, and then equal one of
/// all their numbers.
///
/// A percentile has a relative error of at most [`ERROR`]. The minimum and the maximum are exact.
/// NaN is ignored.
///
/// ```
/// use tidewire_influxql::Sketch;
///
/// let mut sketch = Sketch::default();
/// (1..=1000).for_each(|number| sketch.add(f64::from(number)));
/// let found = sketch.percentile(0.95).unwrap();
/// assert!((found - 950.0).abs() <= 9.5);
///
/// let mut copy = Sketch::default();
/// assert!(copy.merge_text(&sketch.to_string(), 1.0, 1000.0));
/// assert_eq!(copy, sketch);
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Sketch {
    /// The count of each bin that is not empty.
    bins: BTreeMap<i32, u64>,
    count: u64,
    min: f64,
    max: f64,
}

impl Default for Sketch {
    fn default() -> Self {
        Self { bins: BTreeMap::new(), count: 0, min: f64::INFINITY, max: f64::NEG_INFINITY }
    }
}

impl Sketch {
    pub fn add(&mut self, number: f64) {
        if !number.is_nan() {
            self.add_to_bin(bin_of(number), 1);
            self.widen_extremes(number, number);
        }
    }

    /// Adds all numbers of another sketch.
    pub fn merge(&mut self, other: &Self) {
        for (bin, count) in &other.bins {
            self.add_to_bin(*bin, *count);
        }
        self.widen_extremes(other.min, other.max);
    }

    /// Merges a sketch in its text form, given its minimum and maximum. If it is invalid, returns
    /// false.
    pub fn merge_text(&mut self, text: &str, min: f64, max: f64) -> bool {
        let Some(bins) = parse_bins(text) else { return false };
        if !bins.is_empty() {
            for (bin, count) in bins {
                self.add_to_bin(bin, count);
            }
            self.widen_extremes(min, max);
        }
        true
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// The minimum and the maximum.
    pub fn ends(&self) -> Option<(f64, f64)> {
        (self.count > 0).then_some((self.min, self.max))
    }

    /// The number that would be at `index` if all numbers were sorted.
    pub fn at(&self, index: u64) -> Option<f64> {
        if index >= self.count {
            return None;
        }
        if index == 0 {
            return Some(self.min);
        }
        if index == self.count - 1 {
            return Some(self.max);
        }

        let mut cumulative_count = 0_u64;
        for (bin, count) in &self.bins {
            cumulative_count = cumulative_count.saturating_add(*count);
            if cumulative_count > index {
                return Some(representative(*bin).max(self.min).min(self.max));
            }
        }
        None
    }

    /// The quantile for a fraction, interpolated linearly: the median for 0.5.
    pub fn percentile(&self, fraction: f64) -> Option<f64> {
        let index = fraction.clamp(0.0, 1.0) * self.count.checked_sub(1)? as f64;
        let below = self.at(index.floor() as u64)?;
        let above = self.at(index.ceil() as u64)?;
        let weight = index.fract();
        Some(if below == above { below } else { below * (1.0 - weight) + above * weight })
    }

    /// The approximate size of the sketch in memory, in bytes.
    pub fn size(&self) -> usize {
        size_of::<Self>() + self.bins.len() * 2 * size_of::<(i32, u64)>()
    }

    fn add_to_bin(&mut self, bin: i32, count: u64) {
        let bin_count = self.bins.entry(bin).or_default();
        *bin_count = bin_count.saturating_add(count);
        self.count = self.count.saturating_add(count);
    }

    fn widen_extremes(&mut self, min: f64, max: f64) {
        self.min = self.min.min(min);
        self.max = self.max.max(max);
    }
}

/// This is faster than adding the numbers one by one, because it looks up each bin only once.
impl Extend<f64> for Sketch {
    fn extend<I: IntoIterator<Item = f64>>(&mut self, numbers: I) {
        let mut bins = Vec::new();
        for number in numbers.into_iter().filter(|number| !number.is_nan()) {
            self.widen_extremes(number, number);
            bins.push(bin_of(number));
        }

        bins.sort_unstable();
        for run in bins.chunk_by(i32::eq) {
            self.add_to_bin(run[0], run.len() as u64);
        }
    }
}

/// The bin that a number is in.
fn bin_of(number: f64) -> i32 {
    let positive_bin = match number.abs() {
        0.0 => return 0,
        f64::INFINITY => INFINITY_BIN,
        magnitude => (magnitude.ln() / GROWTH.ln()).ceil() as i32 + BIN_OFFSET,
    };
    if number < 0.0 { -positive_bin } else { positive_bin }
}

/// The representative value of a bin.
fn representative(bin: i32) -> f64 {
    let magnitude = match bin.abs() {
        0 => return 0.0,
        INFINITY_BIN.. => f64::INFINITY,
        positive_bin => {
            (f64::from(positive_bin - BIN_OFFSET) * GROWTH.ln() + (1.0 - ERROR).ln()).exp()
        }
    };
    if bin < 0 { -magnitude } else { magnitude }
}

/// Writes the text form, which [`Sketch::merge_text`] reads. It lacks the minimum and the maximum.
impl fmt::Display for Sketch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut previous_bin = -INFINITY_BIN;
        for (bin, count) in &self.bins {
            write_varint(f, bin.abs_diff(previous_bin).into())?;
            write_varint(f, *count)?;
            previous_bin = *bin;
        }
        Ok(())
    }
}

fn write_varint(f: &mut fmt::Formatter<'_>, mut number: u64) -> fmt::Result {
    while number >= RADIX {
        let continued_digit = number % RADIX + RADIX;
        write!(f, "{}", char::from(DIGITS[continued_digit as usize]))?;
        number /= RADIX;
    }
    write!(f, "{}", char::from(DIGITS[number as usize]))
}

/// Parses the text form into bins and their counts. Returns `None` if it is invalid.
fn parse_bins(text: &str) -> Option<Vec<(i32, u64)>> {
    let numbers = parse_varints(text)?;
    let (pairs, unpaired) = numbers.as_chunks::<2>();
    if !unpaired.is_empty() {
        return None;
    }

    let mut bins = Vec::with_capacity(pairs.len());
    let mut bin = -INFINITY_BIN;
    for &[distance, count] in pairs {
        bin = bin.checked_add(i32::try_from(distance).ok()?)?;
        if bin > INFINITY_BIN || count == 0 {
            return None;
        }
        bins.push((bin, count));
    }
    Some(bins)
}

fn parse_varints(text: &str) -> Option<Vec<u64>> {
    let mut numbers = Vec::new();
    let mut number = 0_u64;
    let mut shift = 0;
    for byte in text.bytes() {
        let digit = u64::from(digit_index(byte)?);
        // 13 digits hold every `u64`, and the shift of a 14th fails.
        number |= (digit % RADIX).checked_shl(shift)?;
        shift += DIGIT_BITS;
        if digit < RADIX {
            numbers.push(number);
            number = 0;
            shift = 0;
        }
    }
    let is_last_complete = shift == 0;
    is_last_complete.then_some(numbers)
}

/// The position of a byte in [`DIGITS`].
fn digit_index(byte: u8) -> Option<u8> {
    match byte {
        b'A'..=b'Z' => Some(byte - b'A'),
        b'a'..=b'z' => Some(byte - b'a' + 26),
        b'0'..=b'9' => Some(byte - b'0' + 52),
        b'+' => Some(62),
        b'/' => Some(63),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pseudo-random number from 0 to 1.
    fn chance(seed: &mut u64) -> f64 {
        *seed =
            seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (*seed >> 11) as f64 / (1_u64 << 53) as f64
    }

    #[test]
    fn percentiles_are_within_the_error_bound() {
        let mut seed = 7;
        let mut some = |count: usize, make: &dyn Fn(f64) -> f64| -> Vec<f64> {
            (0..count).map(|_| make(chance(&mut seed))).collect()
        };
        let all = [
            some(5000, &|x| x),
            some(5000, &|x| (x - 0.5) * 1e-9),
            // Most are tiny, some are huge.
            some(5000, &|x| x.powi(-9)),
            // Two heaps far from each other, on both sides of 0.
            some(5000, &|x| if x < 0.3 { -1e6 - x } else { x * 1e-3 }),
            some(999, &|x| (x * 4.0).floor() - 1.0),
            some(1000, &|x| (x * 700.0 - 350.0).exp2() * if x < 0.6 { -1.0 } else { 1.0 }),
            some(64, &|_| 42.1),
            vec![-3.0],
            vec![f64::MAX, f64::MIN, f64::MIN_POSITIVE, -f64::MIN_POSITIVE, 0.0, -0.0],
        ];
        for mut numbers in all {
            // In pieces, as rollups have them.
            let mut sketch = Sketch::default();
            for piece in numbers.chunks(37) {
                let mut part = Sketch::default();
                piece.iter().for_each(|number| part.add(*number));
                let (min, max) = part.ends().unwrap();
                assert!(sketch.merge_text(&part.to_string(), min, max));
            }
            let mut whole = Sketch::default();
            whole.extend(numbers.iter().copied());
            assert_eq!(sketch, whole);
            numbers.sort_by(f64::total_cmp);
            for (index, number) in numbers.iter().enumerate() {
                let found = sketch.at(index as u64).unwrap();
                let off = (found - number).abs();
                assert!(off <= number.abs() * ERROR * 1.000_001, "{index}: {found} for {number}");
            }
            assert_eq!(sketch.percentile(0.0), numbers.first().copied());
            assert_eq!(sketch.percentile(1.0), numbers.last().copied());
        }
    }

    #[test]
    fn a_minute_takes_little_space() {
        let mut seed = 3;
        let mut noise = || (0..12).map(|_| chance(&mut seed)).sum::<f64>() - 6.0;
        // Ten temperatures a second, and a thousand vibrations on both sides of 0.
        for (count, middle, spread, most) in [(600, 41.0, 0.05, 10), (60_000, 0.0, 2.0, 2500)] {
            let mut sketch = Sketch::default();
            sketch.extend((0..count).map(|_| middle + spread * noise()));
            let size = sketch.to_string().len();
            assert!(size <= most, "{size} bytes for {count} numbers");
        }
    }

    #[test]
    fn nothing_infinity_and_nan() {
        let mut sketch = Sketch::default();
        sketch.add(f64::NAN);
        assert_eq!((sketch.percentile(0.5), sketch.at(0), sketch.ends()), (None, None, None));
        assert!(sketch.merge_text("", f64::NAN, f64::NAN));
        for number in [f64::INFINITY, 1.0, f64::NEG_INFINITY, f64::INFINITY, f64::INFINITY] {
            sketch.add(number);
        }
        assert_eq!(sketch.percentile(0.5), Some(f64::INFINITY));
        assert_eq!(sketch.at(3), Some(f64::INFINITY));
        assert_eq!(sketch.percentile(0.0), Some(f64::NEG_INFINITY));
        assert!((sketch.at(1).unwrap() - 1.0).abs() <= ERROR * 1.000_001);
    }

    #[test]
    fn an_invalid_sketch_changes_nothing() {
        let mut sketch = Sketch::default();
        (0..50).for_each(|number| sketch.add(f64::from(number)));
        let before = sketch.clone();
        let text = sketch.to_string();
        let far = "g".repeat(14) + "AB";
        for invalid in ["A", "g", "A?", "AA", "é", &text[..text.len() - 1], &far, "//////DB"] {
            assert!(!sketch.merge_text(invalid, 0.0, 0.0), "{invalid}");
        }
        assert_eq!(sketch, before);
    }
}
