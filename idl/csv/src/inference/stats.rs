//! Counts what the cells of one column hold, and derives its type and its decimal sign from that.
//!
//! Memory does not grow with the file: of each notable kind of cell only the first is kept, so
//! that a message can quote it.

use crate::cell::{CellKind, classify};
use crate::error::LineProblem;
use crate::historian::is_state;
use crate::number::{self, NumberShape};
use crate::precision::{KEPT_DIGITS, Precision};
use crate::time::is_iso_time;
use crate::{Kind, Whole};

/// A column with more texts than this and no number is free text, and is no longer searched for
/// the states that historians write in place of numbers.
const MAX_SEARCHED_TEXTS: u64 = 100;

/// A cell that a message may quote.
#[derive(Clone, Debug, Default)]
pub(super) struct ExampleCell {
    pub line: u64,
    pub text: String,
}

fn keep_first(example: &mut Option<ExampleCell>, line: u64, text: &str) {
    if example.is_none() {
        *example = Some(ExampleCell { line, text: text.to_owned() });
    }
}

/// The decimal signs that some cell proves, by being a number with that sign only.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProvenSigns {
    pub point: bool,
    pub comma: bool,
}

impl ProvenSigns {
    pub fn in_columns<'s>(columns: impl Iterator<Item = &'s ColumnStats>) -> Self {
        let mut union = Self::default();
        for signs in columns.map(ColumnStats::proven_signs) {
            union.point |= signs.point;
            union.comma |= signs.comma;
        }
        union
    }

    pub fn any(self) -> bool {
        self.point || self.comma
    }

    /// The sign, if exactly one is proven.
    pub fn single(self) -> Option<char> {
        match (self.point, self.comma) {
            (true, false) => Some('.'),
            (false, true) => Some(','),
            _ => None,
        }
    }
}

/// Cells such as `4.25 bar`, all with the same unit.
#[derive(Clone, Debug)]
struct NumbersWithUnit {
    unit: String,
    /// The statistics of these cells without their unit.
    numbers: ColumnStats,
}

/// Statistics of a column's cells, for type inference.
#[derive(Clone, Debug, Default)]
pub(super) struct ColumnStats {
    // Each cell counts as exactly one of these five.
    empty: u64,
    missing: u64,
    flags: u64,
    numbers: u64,
    texts: u64,

    /// How many texts are ISO 8601 times, up to the first one that is not.
    iso_times: u64,
    first_text: Option<ExampleCell>,
    /// Some text is a system state of a historian, such as `I/O Timeout`.
    has_state: bool,
    /// This is set while every text is a number with the same unit.
    with_unit: Option<Box<NumbersWithUnit>>,

    fitting_i64: u64,
    fitting_u64: u64,
    precision: Precision,
    /// The first number with more digits than a double keeps.
    first_rounded: Option<ExampleCell>,
    /// The first number with leading zeros, as codes have them.
    first_padded: Option<ExampleCell>,

    /// The first number that needs a decimal point, such as `1.5`.
    first_point: Option<ExampleCell>,
    /// The first number that needs a decimal comma, such as `1,5`.
    first_comma: Option<ExampleCell>,
    /// The first number such as `1.234`, whose point may also separate thousands.
    first_ambiguous_point: Option<ExampleCell>,
    /// The first number such as `1,234`, whose comma may also separate thousands.
    first_ambiguous_comma: Option<ExampleCell>,
}

impl ColumnStats {
    /// Counts a cell. `missing` are the user's own markers of a missing value.
    pub fn add(&mut self, line: u64, text: &str, missing: &[String]) {
        let text = text.trim();
        match classify(text, missing) {
            CellKind::Empty => self.empty += 1,
            CellKind::Missing => self.missing += 1,
            CellKind::Flag(_) => self.flags += 1,
            CellKind::Number(shape) => self.add_number(line, text, shape),
            CellKind::Text => self.add_text(line, text),
        }
    }

    fn add_number(&mut self, line: u64, text: &str, shape: NumberShape) {
        self.numbers += 1;
        if is_zero_padded(text) {
            keep_first(&mut self.first_padded, line, text);
        }
        if shape == NumberShape::Whole {
            self.fitting_i64 += u64::from(text.parse::<i64>().is_ok());
            self.fitting_u64 += u64::from(text.parse::<u64>().is_ok());
        }
        if self.first_rounded.is_none() && self.loses_digits(text, shape) {
            keep_first(&mut self.first_rounded, line, text);
        }

        let example = match shape {
            NumberShape::Whole => return,
            NumberShape::Point => &mut self.first_point,
            NumberShape::Comma => &mut self.first_comma,
            NumberShape::EitherPoint => &mut self.first_ambiguous_point,
            NumberShape::EitherComma => &mut self.first_ambiguous_comma,
        };
        keep_first(example, line, text);
    }

    /// Whether a double would round this number.
    fn loses_digits(&mut self, text: &str, shape: NumberShape) -> bool {
        if shape == NumberShape::Whole && is_rounded_integer(text) {
            return true;
        }
        let decimal = if shape == NumberShape::Comma { ',' } else { '.' };
        self.precision.is_lost(text, decimal)
    }

    fn add_text(&mut self, line: u64, text: &str) {
        if self.iso_times == self.texts && is_iso_time(text) {
            self.iso_times += 1;
        }
        self.texts += 1;

        let is_free_text = self.numbers == 0 && self.texts > MAX_SEARCHED_TEXTS;
        if !self.has_state && !is_free_text {
            self.has_state = is_state(text);
        }

        keep_first(&mut self.first_text, line, text);
        self.track_unit(line, text);
    }

    /// The first text proposes a unit, and any text without that unit rules it out for good.
    fn track_unit(&mut self, line: u64, text: &str) {
        if self.texts > 1 && self.with_unit.is_none() {
            return;
        }
        let Some((number, unit)) = number::split_unit(text) else {
            self.with_unit = None;
            return;
        };
        if self.texts == 1 {
            let proposed = NumbersWithUnit { unit: unit.to_owned(), numbers: Self::default() };
            self.with_unit = Some(Box::new(proposed));
        }
        match &mut self.with_unit {
            Some(shared) if shared.unit == unit => shared.numbers.add(line, number, &[]),
            _ => self.with_unit = None,
        }
    }

    /// Recounts cells such as `4.25 bar` as numbers if all have the same unit, and returns it.
    pub fn strip_unit(&mut self) -> Option<String> {
        let NumbersWithUnit { unit, numbers } = *self.with_unit.take()?;
        if self.numbers + self.flags > 0 {
            return None;
        }
        *self = Self { empty: self.empty, missing: self.missing, ..numbers };
        Some(unit)
    }

    fn value_count(&self) -> u64 {
        self.numbers + self.flags + self.texts
    }

    /// The integer type, if all values are integers and a double would round some.
    pub fn integer_type(&self) -> Option<Whole> {
        if self.first_rounded.is_none() {
            None
        } else if self.fitting_i64 == self.value_count() {
            Some(Whole::Signed)
        } else if self.fitting_u64 == self.value_count() {
            Some(Whole::Unsigned)
        } else {
            None
        }
    }

    /// A number that a double would round.
    pub fn rounded_example(&self) -> Option<&str> {
        self.first_rounded.as_ref().map(|cell| cell.text.as_str())
    }

    /// A cell such as `00123`, which loses its zeros as a number.
    pub fn padded_example(&self) -> Option<&str> {
        self.first_padded.as_ref().map(|cell| cell.text.as_str())
    }

    /// A cell such as `1.234`, whose point may also separate thousands.
    pub fn ambiguous_point_example(&self) -> Option<&str> {
        self.first_ambiguous_point.as_ref().map(|cell| cell.text.as_str())
    }

    /// Whether all cells are empty, without even a marker of a missing value.
    pub fn is_blank(&self) -> bool {
        self.missing == 0 && self.has_no_value()
    }

    pub fn has_no_value(&self) -> bool {
        self.value_count() == 0
    }

    pub fn has_texts_among_numbers(&self) -> bool {
        self.numbers > 0 && self.texts > 0
    }

    pub fn has_state_among_numbers(&self) -> bool {
        self.has_texts_among_numbers() && self.has_state
    }

    /// Whether there are values, and all are ISO 8601 times.
    pub fn has_only_times(&self) -> bool {
        self.iso_times > 0 && self.iso_times == self.texts && self.numbers + self.flags == 0
    }

    /// Whether there are values, and all are booleans.
    pub fn has_only_flags(&self) -> bool {
        self.flags > 0 && self.numbers + self.texts == 0
    }

    /// The inferred type. Texts among at least as many numbers count as mistakes, and `Err` has
    /// the first of them.
    pub fn kind(&self) -> Result<Kind, ExampleCell> {
        if self.flags + self.texts == 0 {
            Ok(Kind::Number)
        } else if self.has_only_flags() {
            // A boolean cannot express a missing value, but NaN can.
            let has_gaps = self.empty + self.missing > 0;
            Ok(if has_gaps { Kind::Number } else { Kind::Flag })
        } else if self.texts > 0 && self.numbers >= self.texts {
            Err(self.first_text.clone().unwrap_or_default())
        } else {
            Ok(Kind::Text)
        }
    }

    pub fn proven_signs(&self) -> ProvenSigns {
        ProvenSigns { point: self.first_point.is_some(), comma: self.first_comma.is_some() }
    }

    /// The decimal sign of a numeric column: the one `given` by the user, or else the one that its
    /// own cells prove, or else the one that all numeric columns `in_table` agree on.
    pub fn decimal(&self, given: Option<char>, in_table: ProvenSigns) -> Result<char, LineProblem> {
        if let Some(given) = given {
            let contradiction = if given == '.' { &self.first_comma } else { &self.first_point };
            if let Some(ExampleCell { line, text }) = contradiction {
                let what = format!("`{text}` does not use the specified decimal sign");
                return Err(LineProblem { line: *line, what });
            }
            return Ok(given);
        }

        if let (Some(point), Some(comma)) = (&self.first_point, &self.first_comma) {
            let what =
                format!("`{}` and `{}` have different decimal signs", point.text, comma.text);
            return Err(LineProblem { line: point.line.max(comma.line), what });
        }
        if let Some(sign) = self.proven_signs().single().or(in_table.single()) {
            return Ok(sign);
        }

        // Nothing in the file shows whether such a comma separates thousands.
        if let Some(ExampleCell { line, text }) = &self.first_ambiguous_comma {
            let what = format!("`{text}` can have a decimal comma or a comma between thousands");
            return Err(LineProblem { line: *line, what });
        }
        Ok('.')
    }
}

/// Whether these digits lose precision as a double.
fn is_rounded_integer(digits: &str) -> bool {
    digits.len() > KEPT_DIGITS
        && digits.parse::<i128>().is_ok_and(|number| (number as f64) as i128 != number)
}

fn is_zero_padded(cell: &str) -> bool {
    cell.len() > 1 && cell.starts_with('0') && cell.bytes().all(|byte| byte.is_ascii_digit())
}
