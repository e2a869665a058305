//! How columns store exact decimals.
//!
//! The *precision* of a decimal type is its number of digits, and the *scale* is how many of them
//! follow the point. The *units* of a value are its digits without the point: 1.50 has 150 units at
//! scale 2.
//!
//! A decimal field is stored in columns named `field NUL precision,scale`. They hold the units as
//! integers, or as strings if 64 bits are too few. Readers that know nothing of decimals see a
//! float field.

use std::sync::Arc;

use tidewire_text::Decimal;

use crate::batch::{Batch, Rows};
use crate::cells::{Cells, Kind, Texts, Value, Values};
use crate::pending::PendingCells;
use crate::schema::Column;

const MAX_DIGITS: u8 = Decimal::MAX_DIGITS;

/// Up to this scale, a field keeps room for every 64-bit integer.
const MAX_GROWN_SCALE: u8 = 18;

/// Floats raise the scale only up to this. One with more places was probably computed, as
/// 0.30000000000000004 is, and its scale would leave no digits for a product.
const MAX_SCALE_OF_FLOATS: u8 = 9;

/// SQL's `DECIMAL(precision, scale)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecimalType {
    pub precision: u8,
    pub scale: u8,
}

impl Value<'_> {
    /// A number of any kind, or its text, as a decimal.
    pub fn to_decimal(self) -> Option<Decimal> {
        match self {
            Self::Float(number) => Decimal::from_f64(number),
            Self::Integer(number) => Some(Decimal { units: number.into(), scale: 0 }),
            Self::Unsigned(number) => Some(Decimal { units: number.into(), scale: 0 }),
            Self::Text(text) => Decimal::parse(text),
            Self::Boolean(_) => None,
        }
    }
}

impl DecimalType {
    /// The type for values that declare none, such as those parsed from text. Its scale grows with
    /// the values.
    pub const ANY: Self = Self { precision: MAX_DIGITS, scale: 0 };

    /// The type that has room for both, as far as [`MAX_DIGITS`] allow.
    pub fn union(self, other: Self) -> Self {
        let whole_digits = (self.precision - self.scale).max(other.precision - other.scale);
        let scale = self.scale.max(other.scale);
        Self { precision: (whole_digits + scale).min(MAX_DIGITS), scale }
    }

    /// The number in a cell of a column of this type.
    pub fn read(self, stored: Value<'_>) -> Option<Decimal> {
        let units = match stored {
            Value::Integer(units) => units.into(),
            Value::Text(units) => units.parse().ok()?,
            _ => return None,
        };
        Some(Decimal { units, scale: self.scale })
    }

    /// The cells of a column of this type as floats.
    pub fn floats(self, stored: &Cells) -> Cells {
        let float = |row| self.read(stored.values.get(row)).map_or(0.0, Decimal::to_f64);
        let values = Values::Float((0..stored.len()).map(float).collect());
        Cells { values, valid: stored.valid.clone() }
    }
}

impl Column {
    /// The decimal type in the column's name, if it has a valid one.
    pub fn decimal(&self) -> Option<DecimalType> {
        if !matches!(self.kind, Kind::Integer | Kind::Text) {
            return None;
        }
        let (precision, scale) = self.type_mark()?.split_once(',')?;
        let ty = DecimalType { precision: precision.parse().ok()?, scale: scale.parse().ok()? };
        let valid_precisions = ty.scale.max(1)..=MAX_DIGITS;
        valid_precisions.contains(&ty.precision).then_some(ty)
    }
}

/// A value that its decimal field has no room for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{value} does not fit into `{field}`: with its other values, which have {scale} digits after the decimal point, it may need more than {MAX_DIGITS} digits"
)]
pub struct DecimalOverflow {
    field: Arc<str>,
    value: Decimal,
    scale: u8,
}

/// The values of a decimal field in a batch. Its column is known only after the last one, since the
/// scale may grow.
#[derive(Debug)]
pub(crate) struct PendingDecimals {
    pub field: Arc<str>,
    /// A type with room for all values so far.
    ty: DecimalType,
    /// The limit for the scale. IMPORTANT: a greater one may leave too few digits before the point
    /// for the values that the table already has.
    max_scale: u8,
    /// The units of each row, at the scale of `ty`.
    units: Vec<i128>,
    /// Which rows have a value.
    valid: Vec<bool>,
}

impl PendingDecimals {
    /// Begins a field whose writer asks for the type `declared`. `stored` is the type that the
    /// field has in its table.
    pub fn new(field: &str, declared: DecimalType, stored: Option<DecimalType>) -> Self {
        let precision = declared.precision.clamp(1, MAX_DIGITS);
        let declared = DecimalType { precision, scale: declared.scale.min(precision) };

        let max_scale = match stored {
            Some(stored) => {
                let unused_digits = MAX_DIGITS - stored.precision;
                (unused_digits + stored.scale).max(MAX_GROWN_SCALE)
            }
            None => MAX_DIGITS,
        };
        let declared = DecimalType { scale: declared.scale.min(max_scale), ..declared };
        let ty = stored.map_or(declared, |stored| stored.union(declared));
        Self { field: field.into(), ty, max_scale, units: Vec::new(), valid: Vec::new() }
    }

    pub fn truncate(&mut self, rows: usize) {
        self.units.truncate(rows);
        self.valid.truncate(rows);
    }

    fn resize(&mut self, rows: usize) {
        self.units.resize(rows, 0);
        self.valid.resize(rows, false);
    }

    /// Sets the value of the newest row. Rows that were skipped become NULL.
    pub fn put(&mut self, row: usize, value: Decimal) -> Result<(), DecimalOverflow> {
        self.resize(row);
        let Some(units) = self.make_room(value) else {
            return Err(DecimalOverflow { field: self.field.clone(), value, scale: self.ty.scale });
        };
        self.units.push(units);
        self.valid.push(true);
        Ok(())
    }

    /// Widens the type for a value, and returns the value's units. If no type has room for it, this
    /// returns `None` and changes nothing.
    fn make_room(&mut self, mut value: Decimal) -> Option<i128> {
        let old_scale = self.ty.scale;
        // Trailing zeros alone do not raise the scale beyond `MAX_GROWN_SCALE`.
        if value.scale > old_scale.max(MAX_GROWN_SCALE) {
            value = value.trimmed();
        }
        let scale = value.scale.max(old_scale);
        let units = value.with_scale(scale)?.units;
        if scale > self.max_scale {
            return None;
        }

        if scale > old_scale {
            self.units = self.units_at_scale(scale)?;
        }
        if scale > old_scale || self.ty.precision < MAX_DIGITS {
            let precision = Decimal { units, scale }.digits().max(1);
            self.ty = self.ty.union(DecimalType { precision, scale });
        }
        Some(units)
    }

    /// The values so far at a greater scale, or `None` if one of them overflows.
    fn units_at_scale(&self, scale: u8) -> Option<Vec<i128>> {
        let values = self.units.iter().map(|&units| Decimal { units, scale: self.ty.scale });
        values.map(|value| Some(value.with_scale(scale)?.units)).collect()
    }

    /// Makes the column for the first `rows` rows, or returns `None` if all of them are NULL.
    pub fn finish(mut self, rows: usize) -> Option<(Column, Cells)> {
        self.resize(rows);
        if !self.valid.contains(&true) {
            return None;
        }

        let values = match self.units.iter().map(|units| i64::try_from(*units)).collect() {
            Ok(integers) => Values::Integer(integers),
            Err(_) => {
                let mut texts = Texts::default();
                self.units.iter().for_each(|units| texts.push(&units.to_string()));
                Values::Text(texts)
            }
        };
        let name = format!("{}\0{},{}", self.field, self.ty.precision, self.ty.scale).into();
        let valid = self.valid.contains(&false).then_some(self.valid);
        Some((Column { name, kind: values.kind() }, Cells { values, valid }))
    }
}

impl Batch {
    /// Raises the scale of each decimal field that gets floats with more places. Line protocol has
    /// no decimals, and SQL would otherwise round such floats.
    #[doc(hidden)]
    pub fn widen_decimals(&mut self) {
        for rows in &mut self.tables {
            if rows.table.schema.read().has_special_columns() {
                rows.widen_decimals();
            }
        }
    }
}

impl Rows {
    /// A scale is stored with a column's values, so the float with the most places becomes a decimal.
    fn widen_decimals(&mut self) {
        self.cancel();
        self.finish_decimals();
        for index in 0..self.columns.len() {
            let column = self.schema.column(index);
            if column.kind != Kind::Float {
                continue;
            }
            let Some(ty) = self.table.schema.read().decimal(&column.name) else { continue };
            let Some((row, value)) = finest_float(&self.columns[index].cells, ty.scale) else {
                continue;
            };

            let mut widened = PendingDecimals::new(&column.name, ty, Some(ty));
            if widened.put(row, value).is_ok() {
                self.decimals.push(widened);
                self.columns[index].cells.remove(row);
            }
        }
        self.finish_decimals();
    }
}

/// The row and the value of the float that has the most places, if it has more than `scale` and at
/// most [`MAX_SCALE_OF_FLOATS`].
fn finest_float(floats: &PendingCells, mut scale: u8) -> Option<(usize, Decimal)> {
    let mut finest = None;
    for position in floats.positions() {
        let Some(Value::Float(number)) = floats.stored().get(position.cell) else { continue };
        // This spares nearly all floats the search for their digits.
        if has_places(number, scale) || !has_places(number, MAX_SCALE_OF_FLOATS) {
            continue;
        }
        let Some(value) = Decimal::from_f64(number) else { continue };
        if value.scale > scale && value.scale <= MAX_SCALE_OF_FLOATS {
            scale = value.scale;
            finest = Some((position.row, value));
        }
    }
    finest
}

/// Whether a float stays the same when it is rounded to so many decimal places.
fn has_places(number: f64, places: u8) -> bool {
    let factor = 10f64.powi(places.into());
    (number * factor).round() / factor == number
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scale_grows_while_all_values_fit() {
        let mut all = PendingDecimals::new("price", DecimalType::ANY, None);
        let mut put = |row, text| all.put(row, Decimal::parse(text).unwrap());
        assert_eq!([put(0, "12345678901234567890"), put(2, "-0.25")], [Ok(()), Ok(())]);
        assert!(put(3, "1e-19").is_err());
        let (column, cells) = all.finish(4).unwrap();
        let ty = column.decimal().unwrap();
        assert_eq!(
            (column.field(), column.kind, ty.precision, ty.scale),
            ("price", Kind::Text, 38, 2)
        );
        let texts = (0..4).map(|row| Some(ty.read(cells.get(row)?)?.to_string()));
        let texts: Vec<_> = texts.map(Option::unwrap_or_default).collect();
        assert_eq!(texts, ["12345678901234567890.00", "", "-0.25", ""]);
        let mut later = PendingDecimals::new("price", DecimalType::ANY, Some(ty));
        assert!(later.put(0, Decimal::parse("1e-19").unwrap()).is_err());
    }
}
