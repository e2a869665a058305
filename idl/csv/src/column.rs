//! Infers a column's type from all its cells.

use crate::cell::{CellKind, sort};
use crate::historian::is_state;
use crate::number::{self, Shape};
use crate::precision::Precision;
use crate::time::is_iso_time;

/// The type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A number; a cell without a value is NaN. Also true and false, as 1 and 0, where cells are empty.
    Number,
    Flag,
    /// A string, trimmed.
    Text,
}

/// The integer type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whole {
    /// They fit an `i64`.
    Signed,
    /// They fit a `u64`.
    Unsigned,
}

/// A column of values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// From the header, or derived from its position if the header has none; unique.
    pub name: String,
    /// From brackets in the header or from a row of units.
    pub unit: Option<String>,
    pub kind: Kind,
    /// Set if all cells are integers, and some have more digits than a double keeps.
    pub whole: Option<Whole>,
    /// Its index in a row of the file.
    pub(crate) at: usize,
    pub(crate) decimal: char,
    /// No cell has a value.
    pub(crate) is_empty: bool,
    /// The unit suffix of each number.
    pub(crate) behind: Option<String>,
    /// Words among its numbers are states, not errors.
    pub(crate) has_states: bool,
    /// The first number that its type does not keep.
    pub(crate) rounded: Option<String>,
    pub(crate) holds_times: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    /// NaN: no value.
    Number(f64),
    Flag(bool),
    /// Empty: no value.
    Text(String),
}

impl Column {
    pub(crate) fn cell(&self, text: &str, missing: &[String]) -> Cell {
        if self.kind == Kind::Text {
            return Cell::Text(text.trim().to_owned());
        }
        let text = self.plain(text);
        match sort(text, missing) {
            CellKind::Flag(flag) if self.kind == Kind::Flag => Cell::Flag(flag),
            CellKind::Flag(flag) => Cell::Number(f64::from(u8::from(flag))),
            CellKind::Number(_) => {
                let value = number::value(text, self.decimal).or_else(|| text.trim().parse().ok());
                Cell::Number(value.unwrap_or(f64::NAN))
            }
            CellKind::Empty | CellKind::Missing | CellKind::Text => Cell::Number(f64::NAN),
        }
    }
}

impl Column {
    /// A cell without the column's unit suffix.
    pub(crate) fn plain<'t>(&self, text: &'t str) -> &'t str {
        let unit = self.behind.as_ref().filter(|_| self.kind != Kind::Text);
        unit.and_then(|unit| text.trim_end().strip_suffix(&**unit)).unwrap_or(text)
    }
}

/// Whether these digits lose precision as a double.
fn is_rounded(digits: &str) -> bool {
    digits.len() > 15
        && digits.parse::<i128>().is_ok_and(|number| (number as f64) as i128 != number)
}

fn is_padded(cell: &str) -> bool {
    cell.len() > 1 && cell.starts_with('0') && cell.bytes().all(|byte| byte.is_ascii_digit())
}

/// So many texts of a column without numbers are compared with the states of historians.
const SEARCHED_TEXTS: u64 = 100;

type Example = Option<(u64, String)>;

/// Statistics of a column's cells, for type inference.
#[derive(Clone, Debug, Default)]
pub(crate) struct ColumnStats {
    empty: u64,
    missing: u64,
    flags: u64,
    numbers: u64,
    texts: u64,
    /// How many texts are ISO 8601 times, up to the first one that is not.
    times: u64,
    first_text: Example,
    /// Numbers that fit an `i64`, and those that fit a `u64`.
    signed: u64,
    unsigned: u64,
    /// The unit suffix that all non-numeric cells share, and the statistics of their numbers.
    measured: Option<Box<(String, ColumnStats)>>,
    /// The first number with more digits than a double keeps.
    long: Example,
    precision: Precision,
    /// Some text is a system state of a historian.
    has_state: bool,
    /// The first number with leading zeros, as in codes.
    padded: Example,
    /// The first cells that allow only one decimal sign, or either.
    point: Example,
    comma: Example,
    either_comma: Example,
    either_point: Example,
}

impl ColumnStats {
    pub fn take(&mut self, line: u64, text: &str, missing: &[String]) {
        let text = text.trim();
        let note = |seen: &mut Example| {
            if seen.is_none() {
                *seen = Some((line, text.to_owned()));
            }
        };
        match sort(text, missing) {
            CellKind::Empty => self.empty += 1,
            CellKind::Missing => self.missing += 1,
            CellKind::Flag(_) => {
                self.flags += 1;
            }
            CellKind::Number(shape) => {
                self.numbers += 1;
                if is_padded(text) {
                    note(&mut self.padded);
                }
                if shape == Shape::Whole {
                    self.signed += u64::from(text.parse::<i64>().is_ok());
                    self.unsigned += u64::from(text.parse::<u64>().is_ok());
                }
                let sign = if shape == Shape::Comma { ',' } else { '.' };
                if self.long.is_none()
                    && (shape == Shape::Whole && is_rounded(text)
                        || self.precision.is_lost(text, sign))
                {
                    note(&mut self.long);
                }
                match shape {
                    Shape::Whole => {}
                    Shape::Point => note(&mut self.point),
                    Shape::Comma => note(&mut self.comma),
                    Shape::EitherPoint => note(&mut self.either_point),
                    Shape::EitherComma => note(&mut self.either_comma),
                }
            }
            CellKind::Text => {
                self.times += u64::from(self.times == self.texts && is_iso_time(text));
                self.texts += 1;
                // Free text is not searched.
                let is_few = self.numbers > 0 || self.texts <= SEARCHED_TEXTS;
                self.has_state = self.has_state || is_few && is_state(text);
                note(&mut self.first_text);
                self.measure(line, text);
            }
        }
    }

    fn measure(&mut self, line: u64, text: &str) {
        let measured = number::measured(text);
        if self.texts == 1 {
            self.measured = measured.map(|(_, unit)| Box::new((unit.to_owned(), Self::default())));
        }
        let same = measured.zip(self.measured.as_mut()).filter(|((_, unit), all)| *unit == all.0);
        match same {
            Some(((number, _), all)) => all.1.take(line, number, &[]),
            None => self.measured = None,
        }
    }

    /// Treats cells such as `4.25 bar` as numbers if all have the same unit, and returns that unit.
    pub fn strip_unit(&mut self) -> Option<String> {
        let (unit, numbers) = *self.measured.take()?;
        if self.numbers + self.flags > 0 {
            return None;
        }
        *self = Self { empty: self.empty, missing: self.missing, ..numbers };
        Some(unit)
    }

    /// The integer type, if all cells are integers and a double would round some.
    pub fn whole(&self) -> Option<Whole> {
        let all = self.numbers + self.flags + self.texts;
        self.long.as_ref()?;
        (self.signed == all)
            .then_some(Whole::Signed)
            .or((self.unsigned == all).then_some(Whole::Unsigned))
    }

    /// A number that a double would round.
    pub fn rounded(&self) -> Option<&str> {
        self.long.as_ref().map(|(_, cell)| cell.as_str())
    }

    /// `00123`, which is 123 as a number.
    pub fn padded(&self) -> Option<&str> {
        self.padded.as_ref().map(|(_, cell)| cell.as_str())
    }

    /// `1.234`, if no cell shows whether the point is a thousands separator.
    pub fn thousands(&self) -> Option<&str> {
        let given = self.point.is_some() || self.comma.is_some();
        self.either_point.as_ref().filter(|_| !given).map(|(_, cell)| cell.as_str())
    }

    /// All cells are empty.
    pub fn is_empty(&self) -> bool {
        self.missing + self.flags + self.numbers + self.texts == 0
    }

    pub fn has_no_value(&self) -> bool {
        self.flags + self.numbers + self.texts == 0
    }

    /// Whether it has both numbers and words, and whether one of these is a system state of a historian.
    pub fn is_mixed(&self) -> (bool, bool) {
        let is_mixed = self.numbers > 0 && self.texts > 0;
        (is_mixed, is_mixed && self.has_state)
    }

    /// Only ISO 8601 times and missing values.
    pub fn is_times(&self) -> bool {
        self.times > 0 && self.times == self.texts && self.numbers + self.flags == 0
    }

    /// Only booleans and missing values.
    pub fn is_flags(&self) -> bool {
        self.flags > 0 && self.numbers + self.texts == 0
    }

    /// The inferred type. `Err` has the cell that does not fit, with its line.
    pub fn kind(&self) -> Result<Kind, (u64, String)> {
        let gaps = self.empty + self.missing > 0;
        match (self.numbers, self.flags, self.texts) {
            (0, 0, 0) | (_, 0, 0) => Ok(Kind::Number),
            (0, _, 0) if gaps => Ok(Kind::Number),
            (0, _, 0) => Ok(Kind::Flag),
            (numbers, _, texts) if numbers >= texts && texts > 0 => {
                Err(self.first_text.clone().unwrap_or_default())
            }
            _ => Ok(Kind::Text),
        }
    }

    /// Whether some cell can only be read with a decimal point, and with a decimal comma.
    pub fn signs(&self) -> (bool, bool) {
        (self.point.is_some(), self.comma.is_some())
    }

    /// The decimal sign of a numeric column: `given` by the user, or shown by its cells, or by
    /// those of `others`.
    pub fn decimal(
        &self,
        given: Option<char>,
        others: (bool, bool),
    ) -> Result<char, (u64, String)> {
        match (given, &self.point, &self.comma) {
            (Some('.'), _, Some((line, cell))) | (Some(','), Some((line, cell)), _) => {
                return Err((*line, format!("`{cell}` does not use the specified decimal sign")));
            }
            (Some(given), ..) => return Ok(given),
            (None, Some((line, point)), Some((other, comma))) => {
                let what = format!("`{point}` and `{comma}` have different decimal signs");
                return Err((*line.max(other), what));
            }
            (None, Some(_), None) => return Ok('.'),
            (None, None, Some(_)) => return Ok(','),
            (None, None, None) => {}
        }
        match (others, &self.either_comma) {
            ((true, false), _) => Ok('.'),
            ((false, true), _) => Ok(','),
            // No cell of the file shows whether this is a thousands separator.
            (_, Some((line, cell))) => Err((
                *line,
                format!("`{cell}` can have a decimal comma or a comma between thousands"),
            )),
            (_, None) => Ok('.'),
        }
    }
}
