//! Converts the raw values of an MDF channel to physical ones, such as a count to volts, or a
//! gear's number to its name. A rule for numbers leaves texts unchanged, and the other way round.

use std::rc::Rc;

use super::formula::Formula;

/// A channel's value in one record.
#[derive(Clone, Debug, PartialEq)]
pub enum ChannelValue {
    Missing,
    Unsigned(u64),
    Integer(i64),
    Float(f64),
    Text(Rc<str>),
}

impl ChannelValue {
    pub fn number(&self) -> Option<f64> {
        match *self {
            Self::Unsigned(number) => Some(number as f64),
            Self::Integer(number) => Some(number as f64),
            Self::Float(number) => Some(number),
            Self::Missing | Self::Text(_) => None,
        }
    }
}

/// A key or a result in a lookup table with texts.
pub enum TableEntry {
    Unchanged,
    Text(Rc<str>),
    Converted(Rc<ValueConversion>),
}

pub enum ConversionRule {
    Identity,
    Linear {
        offset: f64,
        factor: f64,
    },
    /// These are the coefficients of a quotient of two quadratic polynomials.
    Rational([f64; 6]),
    Formula(Formula),
    /// There is at least one pair of key and result, and they are sorted by key.
    Table {
        pairs: Vec<[f64; 2]>,
        interpolates: bool,
    },
    /// Each range has a minimum, a maximum and a result.
    RangeToNumber {
        ranges: Vec<[f64; 3]>,
        default: f64,
    },
    /// There is a result for each key, followed by the default.
    NumberToText {
        keys: Vec<f64>,
        results: Vec<TableEntry>,
    },
    /// There is a result for each range, followed by the default.
    RangeToText {
        ranges: Vec<[f64; 2]>,
        results: Vec<TableEntry>,
    },
    TextToNumber {
        keys: Vec<TableEntry>,
        results: Vec<f64>,
        default: f64,
    },
    /// Keys and results alternate, followed by the default.
    TextToText(Vec<TableEntry>),
    /// Values stay raw. The text describes the conversion for a note.
    Unsupported(String),
}

pub struct ValueConversion {
    pub rule: ConversionRule,
    pub unit: String,
}

impl ValueConversion {
    /// Whether numbers become strings.
    pub fn gives_labels(&self) -> bool {
        self.labels().is_some()
    }

    /// Whether some numbers become strings and others stay numbers.
    pub fn gives_labels_and_numbers(&self) -> bool {
        let labels = self.labels().unwrap_or_default();
        labels.iter().any(|entry| matches!(entry, TableEntry::Converted(_)))
    }

    fn labels(&self) -> Option<&[TableEntry]> {
        match &self.rule {
            ConversionRule::NumberToText { results, .. }
            | ConversionRule::RangeToText { results, .. } => Some(results),
            _ => None,
        }
    }

    pub fn apply(&self, raw: ChannelValue) -> ChannelValue {
        let Some(x) = raw.number() else { return self.apply_to_text(raw) };
        // A range of integers includes its upper end; one of floats does not.
        let is_integer = !matches!(raw, ChannelValue::Float(_));
        let is_within = |min: f64, max: f64| min <= x && (x < max || (is_integer && x == max));

        match &self.rule {
            ConversionRule::Linear { offset, factor } => ChannelValue::Float(x * factor + offset),
            ConversionRule::Rational([a, b, c, d, e, f]) => {
                ChannelValue::Float((a * x * x + b * x + c) / (d * x * x + e * x + f))
            }
            ConversionRule::Formula(formula) => ChannelValue::Float(formula.evaluate(x)),
            ConversionRule::Table { pairs, interpolates } => {
                ChannelValue::Float(look_up(pairs, x, *interpolates))
            }
            ConversionRule::RangeToNumber { ranges, default } => {
                let range = ranges.iter().find(|[min, max, _]| is_within(*min, *max));
                ChannelValue::Float(range.map_or(*default, |[.., result]| *result))
            }
            ConversionRule::NumberToText { keys, results } => {
                let index = keys.iter().position(|key| *key == x);
                results[index.unwrap_or(keys.len())].apply(raw)
            }
            ConversionRule::RangeToText { ranges, results } => {
                let index = ranges.iter().position(|[min, max]| is_within(*min, *max));
                results[index.unwrap_or(ranges.len())].apply(raw)
            }
            _ => raw,
        }
    }

    fn apply_to_text(&self, raw: ChannelValue) -> ChannelValue {
        let ChannelValue::Text(text) = &raw else { return raw };
        match &self.rule {
            ConversionRule::TextToNumber { keys, results, default } => {
                let index = keys.iter().position(|key| key.is_text(text));
                ChannelValue::Float(index.map_or(*default, |index| results[index]))
            }
            ConversionRule::TextToText(entries) => {
                let (pairs, _) = entries.as_chunks();
                let found =
                    pairs.iter().find(|[key, _]| key.is_text(text)).map(|[_, result]| result);
                match found.or(entries.last()) {
                    Some(TableEntry::Text(result)) => ChannelValue::Text(result.clone()),
                    _ => raw,
                }
            }
            _ => raw,
        }
    }
}

impl TableEntry {
    fn is_text(&self, wanted: &str) -> bool {
        matches!(self, Self::Text(text) if **text == *wanted)
    }

    fn apply(&self, raw: ChannelValue) -> ChannelValue {
        match self {
            Self::Text(text) if !text.is_empty() => ChannelValue::Text(text.clone()),
            Self::Converted(conversion) => conversion.apply(raw),
            _ => raw,
        }
    }
}

/// Beyond the ends of the table their values apply. Without interpolation the nearer key wins, in a
/// tie the lower.
fn look_up(pairs: &[[f64; 2]], x: f64, interpolates: bool) -> f64 {
    let above = pairs.partition_point(|[key, _]| *key <= x);
    let [x0, y0] = pairs[above.saturating_sub(1)];
    let [x1, y1] = pairs[above.min(pairs.len() - 1)];
    if x.is_nan() {
        x
    } else if x0 == x1 {
        y0
    } else if interpolates {
        y0 + (y1 - y0) * (x - x0) / (x1 - x0)
    } else if x - x0 <= x1 - x {
        y0
    } else {
        y1
    }
}
