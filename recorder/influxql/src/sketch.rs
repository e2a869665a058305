//! A quantile sketch with logarithmic bins: percentiles to within one percent, in little memory.

use std::collections::BTreeMap;
use std::fmt;

/// The maximum relative error of a percentile.
pub const ERROR: f64 = 0.01;

/// The ratio of the bounds of consecutive bins.
const GROWTH: f64 = (1.0 + ERROR) / (1.0 - ERROR);

/// Makes the bin of the smallest positive number positive.
const BIN_OFFSET: i32 = 37_300;

const INFINITY_BIN: i32 = 73_000;

/// Varint digits of 5 bits each, the lowest first; those from the 33rd on mean that another one follows.
const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// A histogram of numbers with logarithmic bins. Two sketches can be merged, and then equal one of all their numbers.
///
/// A percentile has a relative error of at most [`ERROR`]. The minimum and the maximum are exact. NaN is ignored.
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
    /// The count of each bin. Bins ascend with their numbers; that of 0 is 0.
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
            self.put(bin(number), 1);
            self.reach(number, number);
        }
    }

    /// Adds all numbers of another sketch.
    pub fn merge(&mut self, other: &Self) {
        other.bins.iter().for_each(|(bin, count)| self.put(*bin, *count));
        self.reach(other.min, other.max);
    }

    /// Merges a sketch in its text form, given its minimum and maximum. If it is invalid, returns false.
    pub fn merge_text(&mut self, text: &str, min: f64, max: f64) -> bool {
        let Some(bins) = read(text) else { return false };
        if !bins.is_empty() {
            bins.into_iter().for_each(|(bin, count)| self.put(bin, count));
            self.reach(min, max);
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

    /// The number of a rank, counted from 0.
    pub fn at(&self, index: u64) -> Option<f64> {
        if index == 0 || index.saturating_add(1) >= self.count {
            let end = if index == 0 { self.min } else { self.max };
            return (index < self.count).then_some(end);
        }
        let mut before = 0_u64;
        let bin = self.bins.iter().find_map(|(bin, count)| {
            before = before.saturating_add(*count);
            (before > index).then_some(*bin)
        });
        bin.map(|bin| middle(bin).max(self.min).min(self.max))
    }

    /// The quantile for a fraction, interpolated linearly: the median for 0.5.
    pub fn percentile(&self, part: f64) -> Option<f64> {
        let index = part.clamp(0.0, 1.0) * self.count.checked_sub(1)? as f64;
        let (below, above) = (self.at(index.floor() as u64)?, self.at(index.ceil() as u64)?);
        let between = index.fract();
        Some(if below == above { below } else { below * (1.0 - between) + above * between })
    }

    /// Its approximate size in memory, in bytes.
    pub fn size(&self) -> usize {
        size_of::<Self>() + self.bins.len() * 2 * size_of::<(i32, u64)>()
    }

    fn put(&mut self, bin: i32, count: u64) {
        let own = self.bins.entry(bin).or_default();
        *own = own.saturating_add(count);
        self.count = self.count.saturating_add(count);
    }

    fn reach(&mut self, min: f64, max: f64) {
        self.min = self.min.min(min);
        self.max = self.max.max(max);
    }
}

/// Faster than adding them one by one.
impl Extend<f64> for Sketch {
    fn extend<I: IntoIterator<Item = f64>>(&mut self, numbers: I) {
        let numbers = numbers.into_iter().filter(|number| !number.is_nan());
        let mut bins: Vec<i32> = numbers
            .map(|number| {
                self.reach(number, number);
                bin(number)
            })
            .collect();
        bins.sort_unstable();
        bins.chunk_by(i32::eq).for_each(|same| self.put(same[0], same.len() as u64));
    }
}

/// The bin that a number is in.
fn bin(number: f64) -> i32 {
    let far = match number.abs() {
        0.0 => return 0,
        f64::INFINITY => INFINITY_BIN,
        size => (size.ln() / GROWTH.ln()).ceil() as i32 + BIN_OFFSET,
    };
    if number < 0.0 { -far } else { far }
}

/// The representative value of a bin.
fn middle(bin: i32) -> f64 {
    let size = match bin.abs() {
        0 => return 0.0,
        INFINITY_BIN.. => f64::INFINITY,
        far => (f64::from(far - BIN_OFFSET) * GROWTH.ln() + (1.0 - ERROR).ln()).exp(),
    };
    if bin < 0 { -size } else { size }
}

/// Bins from the lowest on: the distance of each from the previous one, and its count.
impl fmt::Display for Sketch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut before = -INFINITY_BIN;
        for (bin, count) in &self.bins {
            for mut rest in [bin.abs_diff(before).into(), *count] {
                while rest >= 32 {
                    write!(f, "{}", char::from(DIGITS[rest as usize % 32 + 32]))?;
                    rest /= 32;
                }
                write!(f, "{}", char::from(DIGITS[rest as usize]))?;
            }
            before = *bin;
        }
        Ok(())
    }
}

fn read(text: &str) -> Option<Vec<(i32, u64)>> {
    let (mut numbers, mut number, mut shift) = (Vec::new(), 0_u64, 0);
    for byte in text.bytes() {
        let digit = match byte {
            b'A'..=b'Z' => byte - b'A',
            b'a'..=b'z' => byte - b'a' + 26,
            b'0'..=b'9' => byte - b'0' + 52,
            b'+' => 62,
            b'/' => 63,
            _ => return None,
        };
        // 13 digits hold every `u64`.
        number |= u64::from(digit % 32).checked_shl(shift).filter(|_| shift <= 60)?;
        shift += 5;
        if digit < 32 {
            numbers.push(std::mem::take(&mut number));
            shift = 0;
        }
    }
    let mut bin = -INFINITY_BIN;
    let (pairs, rest) = numbers.as_chunks::<2>();
    let bins = pairs.iter().map(|[far, count]| {
        bin = bin.checked_add(i32::try_from(*far).ok()?)?;
        (bin <= INFINITY_BIN && *count > 0).then_some((bin, *count))
    });
    (rest.is_empty() && shift == 0).then(|| bins.collect())?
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
