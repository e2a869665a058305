//! Converts record batches to InfluxQL's chunks.

use std::ops::ControlFlow;

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Float32Type, Float64Type, Int64Type, TimestampNanosecondType,
    UInt64Type,
};
use tidewire_influxql::{Cells, Chunk, Column, Piece, TakePiece};
use tidewire_text::Decimal;

/// The converted values of an array that has no slice of InfluxQL's type.
enum Converted<'a> {
    Nothing,
    Floats(Vec<f64>),
    Booleans(Vec<bool>),
    Texts(Vec<&'a str>),
}

/// Emits a batch whose first column is the time.
pub(super) fn emit(
    series: usize,
    batch: &RecordBatch,
    take: &mut TakePiece<'_>,
) -> ControlFlow<()> {
    let fields = &batch.columns()[1..];
    let converted: Vec<Converted<'_>> = fields.iter().map(|array| converted(array)).collect();
    // NaN is not marked as NULL here, since a rollup must know that it has left a value out.
    let valid: Vec<Option<Vec<bool>>> = fields.iter().map(|array| not_null(array)).collect();
    let columns = fields.iter().zip(&converted).zip(&valid);
    let columns: Vec<Column<'_>> = columns
        .map(|((array, converted), valid)| Column {
            cells: cells(array, converted),
            valid: valid.as_deref(),
        })
        .collect();
    let times = batch.column(0).as_primitive::<TimestampNanosecondType>().values();
    take(series, Piece::Rows(&Chunk { times, columns: &columns }))
}

/// How many rows have a value.
pub(super) fn filled(batch: &RecordBatch) -> usize {
    let valid: Vec<_> = batch.columns()[1..].iter().map(|array| valid(array)).collect();
    let has = |row: &usize| valid.iter().any(|v| v.as_ref().is_none_or(|valid| valid[*row]));
    (0..batch.num_rows()).filter(has).count()
}

fn converted(array: &dyn Array) -> Converted<'_> {
    match array.data_type() {
        DataType::Float32 => {
            let values = array.as_primitive::<Float32Type>().values();
            Converted::Floats(values.iter().map(|value| decimal(*value)).collect())
        }
        DataType::Decimal128(_, scale) => {
            let values = array.as_primitive::<Decimal128Type>().values();
            let float = |units: &i128| Decimal { units: *units, scale: *scale as u8 }.to_f64();
            Converted::Floats(values.iter().map(float).collect())
        }
        DataType::Boolean => Converted::Booleans(array.as_boolean().values().iter().collect()),
        DataType::Utf8 => {
            let texts = array.as_string::<i32>();
            Converted::Texts((0..texts.len()).map(|row| texts.value(row)).collect())
        }
        _ => Converted::Nothing,
    }
}

fn cells<'a>(array: &'a dyn Array, converted: &'a Converted<'_>) -> Cells<'a> {
    match (converted, array.data_type()) {
        (Converted::Floats(values), _) => Cells::Float(values),
        (Converted::Booleans(values), _) => Cells::Boolean(values),
        (Converted::Texts(values), _) => Cells::String(values),
        (_, DataType::Float64) => Cells::Float(array.as_primitive::<Float64Type>().values()),
        (_, DataType::Int64) => Cells::Integer(array.as_primitive::<Int64Type>().values()),
        (_, DataType::UInt64) => Cells::Unsigned(array.as_primitive::<UInt64Type>().values()),
        _ => Cells::Nothing,
    }
}

/// Which rows are not NULL, unless all are.
fn not_null(array: &dyn Array) -> Option<Vec<bool>> {
    let nulls = array.nulls().filter(|nulls| nulls.null_count() > 0)?;
    Some(nulls.iter().collect())
}

/// The validity of each row, unless all are valid. NaN counts as NULL.
fn valid(array: &dyn Array) -> Option<Vec<bool>> {
    let number: Option<Vec<bool>> = match array.data_type() {
        DataType::Float32 => {
            let values = array.as_primitive::<Float32Type>().values();
            values.iter().any(|v| v.is_nan()).then(|| values.iter().map(|v| !v.is_nan()).collect())
        }
        DataType::Float64 => {
            let values = array.as_primitive::<Float64Type>().values();
            values.iter().any(|v| v.is_nan()).then(|| values.iter().map(|v| !v.is_nan()).collect())
        }
        _ => None,
    };
    let Some(nulls) = array.nulls().filter(|nulls| nulls.null_count() > 0) else { return number };
    let is_number = |row: usize| number.as_ref().is_none_or(|number| number[row]);
    Some(nulls.iter().enumerate().map(|(row, valid)| valid && is_number(row)).collect())
}

/// A `float` as its shortest decimal: 0.1, not 0.10000000149011612.
pub(super) fn decimal(value: f32) -> f64 {
    /// Products with a `float` are exact: 5^12 has 28 bits.
    const SCALES: [f64; 13] = [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12];
    /// Adding this rounds away the fraction.
    const ROUNDING_BIAS: f64 = 6_755_399_441_055_744.0;
    let exact = f64::from(value);
    // Half the distance between two `float`s is at most 2^-24 of them. This spares most divisions.
    let may = |scaled: f64| {
        let off = scaled - ((scaled + ROUNDING_BIAS) - ROUNDING_BIAS);
        off.abs() <= scaled.abs() * 6e-8
    };
    if exact.abs() <= 16_777_216.0 {
        // With more digits there is always a decimal that is as near: what fails here fails with fewer.
        let mut at = match () {
            () if !may(exact * SCALES[6]) => 7,
            () if !may(exact * SCALES[3]) => 4,
            () => 0,
        };
        // Below a power of two `float`s lie closer together than above, and the nearest decimal is not
        // always the shortest.
        let is_power = value.to_bits() & 0x7f_ffff == 0;
        let end = if is_power { 9 } else { SCALES.len() };
        while at < end {
            let scaled = exact * SCALES[at];
            if may(scaled) {
                let near = scaled.round() / SCALES[at];
                if near as f32 == value {
                    return near;
                }
            }
            at += 1;
        }
    }
    value.to_string().parse().unwrap_or(exact)
}

#[cfg(test)]
mod tests {
    use super::decimal;

    #[test]
    fn floats_become_their_shortest_decimals() {
        for value in [0.0, 0.1, -4.1, 25.0, 1e-7, 3.4e38, 1013.25, 16_777_216.0, 1.0e-20, 0.3] {
            assert_eq!(decimal(value as f32), value);
        }
        assert_eq!(decimal(f32::INFINITY), f64::INFINITY);
        assert!(decimal(f32::NAN).is_nan());
    }

    /// The slow reference implementation.
    fn shortest(value: f32) -> f64 {
        let exact = f64::from(value);
        let near =
            (0..=8).map(|digits| 10f64.powi(digits)).map(|scale| (exact * scale).round() / scale);
        let near =
            near.take_while(|_| exact.abs() <= 16_777_216.0).find(|near| *near as f32 == value);
        near.unwrap_or_else(|| value.to_string().parse().unwrap())
    }

    #[test]
    fn the_fast_path_equals_the_reference() {
        let mut bits = 1u32;
        for round in 0..600_000 {
            bits = bits.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let value = match round % 4 {
                0 => f32::from_bits(bits),
                // Between 1e-10 and 1e7, with few digits, and powers of two.
                1 => f32::from_bits(0x2edb_0000 + (bits >> 1) % 0x1c3d_0000),
                2 => (bits % 100_000) as f32 / 1000.0,
                _ => f32::from_bits(bits & 0xff80_0000),
            };
            if !value.is_nan() {
                assert_eq!(decimal(value).to_bits(), shortest(value).to_bits(), "{value}");
            }
        }
    }
}
