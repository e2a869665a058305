//! How columns store exact decimals.
//!
//! A decimal field is stored in columns whose names carry its precision and scale. They hold the digits without the decimal point:
//! as integers, or as strings if 64 bits are too few. Readers that know nothing of decimals see a float field.

use std::sync::Arc;

use tidewire_text::Decimal;

use crate::cells::{Cells, Kind, Texts, Value, Values};
use crate::schema::Column;

const MAX_DIGITS: u8 = Decimal::MAX_DIGITS;

/// Up to this scale, a field keeps room for every 64-bit integer.
const MAX_GROWN_SCALE: u8 = 18;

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
    /// For text: the scale grows with the values.
    pub const ANY: Self = Self { precision: MAX_DIGITS, scale: 0 };

    /// The type that has room for both, as far as [`MAX_DIGITS`] allow.
    pub fn union(self, other: Self) -> Self {
        let whole = (self.precision - self.scale).max(other.precision - other.scale);
        let scale = self.scale.max(other.scale);
        Self { precision: (whole + scale).min(MAX_DIGITS), scale }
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
    /// The type of its decimals, if it has any.
    pub fn decimal(&self) -> Option<DecimalType> {
        if !matches!(self.kind, Kind::Integer | Kind::Text) {
            return None;
        }
        let (precision, scale) = self.type_mark()?.split_once(',')?;
        let ty = DecimalType { precision: precision.parse().ok()?, scale: scale.parse().ok()? };
        (ty.scale.max(1)..=MAX_DIGITS).contains(&ty.precision).then_some(ty)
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

/// The values of a decimal field in a batch. Its column is known only after the last one, since the scale may grow.
#[derive(Debug)]
pub(crate) struct PendingDecimals {
    pub field: Arc<str>,
    ty: DecimalType,
    /// IMPORTANT: a greater scale may leave too few digits for the values that the table has.
    max_scale: u8,
    units: Vec<i128>,
    valid: Vec<bool>,
}

impl PendingDecimals {
    /// `stored` is the type that the field has in its table.
    pub fn new(field: &str, declared: DecimalType, stored: Option<DecimalType>) -> Self {
        let precision = declared.precision.clamp(1, MAX_DIGITS);
        let declared = DecimalType { precision, scale: declared.scale.min(precision) };
        let room = |it: DecimalType| (MAX_DIGITS - it.precision + it.scale).max(MAX_GROWN_SCALE);
        let max_scale = stored.map_or(MAX_DIGITS, room);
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

    pub fn put(&mut self, row: usize, value: Decimal) -> Result<(), DecimalOverflow> {
        self.resize(row);
        let scale = self.ty.scale;
        let units = self.make_room(value);
        self.units.push(units.ok_or_else(|| DecimalOverflow {
            field: self.field.clone(),
            value,
            scale,
        })?);
        self.valid.push(true);
        Ok(())
    }

    /// Widens the type for a value, and returns its units.
    fn make_room(&mut self, value: Decimal) -> Option<i128> {
        let value =
            if value.scale > self.ty.scale.max(MAX_GROWN_SCALE) { value.trimmed() } else { value };
        let (old, scale) = (self.ty.scale, value.scale.max(self.ty.scale));
        let units = value.with_scale(scale).filter(|_| scale <= self.max_scale)?.units;
        if scale > old {
            let grown =
                |units: &i128| Some(Decimal { units: *units, scale: old }.with_scale(scale)?.units);
            self.units = self.units.iter().map(grown).collect::<Option<_>>()?;
        }
        if scale > old || self.ty.precision < MAX_DIGITS {
            let precision = Decimal { units, scale }.digits().max(1);
            self.ty = self.ty.union(DecimalType { precision, scale });
        }
        Some(units)
    }

    /// The column of some rows. `None` if they have no value.
    pub fn finish(mut self, rows: usize) -> Option<(Column, Cells)> {
        self.resize(rows);
        if !self.valid.contains(&true) {
            return None;
        }
        let values = match self.units.iter().map(|it| i64::try_from(*it)).collect() {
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
