//! A column of values, and how the text of its cells becomes [`Cell`]s.
//!
//! Columns are built by the scan of a file (`inference`). The columns that hold the rows' time are
//! not described by this type.

use tidewire_text::Decimal;

use crate::cell::{CellKind, classify};
use crate::{RowError, number};

/// The type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A number; a cell without a value is NaN. A column of booleans with gaps is numeric, too,
    /// with 1 for true and 0 for false.
    Number,
    /// A boolean.
    Flag,
    /// A string, trimmed.
    Text,
}

/// The integer type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whole {
    /// All values fit an `i64`.
    Signed,
    /// All values fit a `u64`.
    Unsigned,
}

/// A column of values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The name in the header, or one derived from the position. It is unique in its table.
    pub name: String,
    /// The unit from a row of units, from brackets in the header, or from behind the numbers.
    pub unit: Option<String>,
    pub kind: Kind,
    /// Set if all cells are integers, and some have more digits than a double keeps.
    pub whole: Option<Whole>,
    /// The index of the column's cell in a row of the file.
    pub(crate) cell_index: usize,
    /// The decimal sign, `.` or `,`.
    pub(crate) decimal: char,
    /// No scanned cell has a value.
    pub(crate) is_empty: bool,
    /// The unit that follows each number, as in `4.25 bar`.
    pub(crate) unit_suffix: Option<String>,
    /// Words among the numbers are states such as `Shutdown`, not errors.
    pub(crate) has_states: bool,
    /// The first number that the column's type does not keep exactly.
    pub(crate) rounded: Option<String>,
    pub(crate) holds_times: bool,
}

/// One value of a row.
#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    /// NaN stands for a missing value.
    Number(f64),
    Flag(bool),
    /// The empty string stands for a missing value.
    Text(String),
}

impl Column {
    /// The index of the column's cell in a row, from 0.
    pub fn place(&self) -> usize {
        self.cell_index
    }

    /// The name without the unit: `Level` of `Level [m]`.
    pub fn stem(&self) -> &str {
        let name = self.name.trim();
        let Some(unit) = &self.unit else { return name };
        strip_bracketed_unit(name, unit).unwrap_or(name)
    }

    /// Whether no cell had a value so far: then each cell's type is inferred by itself.
    pub fn is_empty(&self) -> bool {
        self.is_empty
    }

    /// Whether each of its values so far [looks like a time](crate::is_iso_time), and no option
    /// has asked for strings.
    pub fn holds_times(&self) -> bool {
        self.holds_times
    }

    /// Whether its numbers have a decimal comma, so that a point separates thousands.
    pub fn has_decimal_comma(&self) -> bool {
        self.kind == Kind::Number && self.decimal == ','
    }

    /// Whether each of its numbers has a unit suffix.
    pub fn is_measured(&self) -> bool {
        self.unit_suffix.is_some()
    }

    /// Whether words may stand among its numbers, as the states in a historian's export do. They
    /// are read as [`Cell::Text`].
    pub fn has_states(&self) -> bool {
        self.has_states && self.kind == Kind::Number
    }

    /// The first of its numbers that has more digits than a double keeps, unless all are
    /// [`Self::whole`].
    pub fn rounded(&self) -> Option<&str> {
        if self.kind == Kind::Number { self.rounded.as_deref() } else { None }
    }

    /// A number of this column with all its digits. `None` if it is no number, or has more than 38.
    pub fn exact(&self, text: &str) -> Option<Decimal> {
        let text = self.without_unit(text).trim();
        // A boolean among numbers counts as one.
        if let CellKind::Flag(flag) = classify(text, &[]) {
            return Some(Decimal { units: flag.into(), scale: 0 });
        }
        // Normalising drops any digit grouping unseen, so the text is validated first.
        number::value(text, self.decimal)?;
        Decimal::parse(&number::normalize(text, self.decimal))
    }

    /// Parses a single text, if it is of the column's type.
    pub fn read(&self, text: &str) -> Option<Cell> {
        self.parse_checked(text, &[]).ok()
    }

    /// Parses a cell that is known to fit the column. One that does not becomes NaN.
    pub(crate) fn parse_or_nan(&self, text: &str, missing: &[String]) -> Cell {
        if self.kind == Kind::Text {
            return Cell::Text(text.trim().to_owned());
        }
        let text = self.without_unit(text);
        match classify(text, missing) {
            CellKind::Flag(flag) if self.kind == Kind::Flag => Cell::Flag(flag),
            CellKind::Flag(flag) => Cell::Number(f64::from(u8::from(flag))),
            CellKind::Number(_) => {
                let value = number::value(text, self.decimal).or_else(|| text.trim().parse().ok());
                Cell::Number(value.unwrap_or(f64::NAN))
            }
            CellKind::Empty | CellKind::Missing | CellKind::Text => Cell::Number(f64::NAN),
        }
    }

    /// Parses a cell, and reports it if it does not fit the column.
    pub(crate) fn parse_checked(&self, text: &str, missing: &[String]) -> Result<Cell, RowError> {
        let text = self.without_unit(text);
        if self.kind == Kind::Text {
            return Ok(self.parse_or_nan(text, missing));
        }
        if self.kind == Kind::Number
            && missing.is_empty()
            && let Some(number) = number::common_value(text, self.decimal)
        {
            return Ok(Cell::Number(number));
        }

        match classify(text, missing) {
            CellKind::Flag(flag) if self.is_empty => Ok(Cell::Flag(flag)),
            CellKind::Text if self.is_empty || self.has_states => {
                Ok(Cell::Text(text.trim().to_owned()))
            }
            CellKind::Text | CellKind::Number(_) if self.kind == Kind::Flag => {
                Err(self.row_error("expected true or false".to_owned()))
            }
            CellKind::Text => Err(self.row_error(not_a_number(text.trim(), &self.name))),
            CellKind::Number(_) => self.parse_number(text, missing),
            CellKind::Empty | CellKind::Missing | CellKind::Flag(_) => {
                Ok(self.parse_or_nan(text, missing))
            }
        }
    }

    /// Parses a number, which must have the column's decimal sign.
    fn parse_number(&self, text: &str, missing: &[String]) -> Result<Cell, RowError> {
        if let Some(number) = number::value(text, self.decimal) {
            return Ok(Cell::Number(number));
        }
        // `inf` and the like are numbers without digits.
        if number::shape(text).is_none() {
            return Ok(self.parse_or_nan(text, missing));
        }
        let what = format!(
            "`{}` in column `{}` has a different decimal sign from the preceding rows; see \
             `--decimal`",
            text.trim(),
            self.name
        );
        Err(self.row_error(what))
    }

    fn row_error(&self, what: String) -> RowError {
        RowError { cell: self.cell_index, what, is_below: false }
    }

    /// A cell without the column's unit suffix. A column that is taken as text keeps it.
    fn without_unit<'t>(&self, text: &'t str) -> &'t str {
        match &self.unit_suffix {
            Some(unit) if self.kind != Kind::Text => {
                text.trim_end().strip_suffix(unit.as_str()).unwrap_or(text)
            }
            _ => text,
        }
    }
}

/// Removes `[unit]` or `(unit)` from the end of a name, unless nothing else would be left.
fn strip_bracketed_unit<'n>(name: &'n str, unit: &str) -> Option<&'n str> {
    let rest = name.strip_suffix([']', ')'])?.trim_end();
    let rest = rest.strip_suffix(unit)?.trim_end();
    let stem = rest.strip_suffix(['[', '('])?.trim_end();
    (!stem.is_empty()).then_some(stem)
}

/// The error message for a text among numbers.
pub(crate) fn not_a_number(cell: &str, column: &str) -> String {
    format!(
        "`{cell}` in column `{column}` is not a number; pass `--missing '{cell}'` if it marks a \
         missing value, or `--text '{column}'` if the column holds text"
    )
}
