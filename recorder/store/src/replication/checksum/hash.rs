//! The hash of one row or sample. Sets are hashed as the sum of their members' hashes, so that no
//! order matters.
//!
//! IMPORTANT: recorders of different releases compare these values. A change would make them heal
//! each other.

use tidewire_idl::Sample;
use tidewire_table::{Field, Piece, Series, Value};
use twox_hash::XxHash64;

/// Adds a number to a hash, with the finaliser of SplitMix64.
fn mix(hash: u64, number: u64) -> u64 {
    let mut mixed = hash.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ number;
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

fn mix_bytes(hash: u64, bytes: &[u8]) -> u64 {
    XxHash64::oneshot(hash, bytes)
}

pub fn of_column(column: &Field) -> u64 {
    mix_bytes(column.kind as u64, column.name.as_bytes())
}

/// Hashes the tags that a series has. Neither their order nor the table's other tags matter.
pub fn of_series(all_series: &Series, series: u32) -> u64 {
    let mut sum = 0_u64;
    for (position, tag) in all_series.tags().enumerate() {
        let value = all_series.value(series, position);
        if !value.is_empty() {
            sum = sum.wrapping_add(mix_bytes(mix_bytes(0, tag.as_bytes()), value.as_bytes()));
        }
    }
    sum
}

fn of_value(column: u64, value: Value<'_>) -> u64 {
    match value {
        Value::Float(number) => mix(column, number.to_bits()),
        Value::Integer(number) => mix(column, number as u64),
        Value::Unsigned(number) => mix(column, number),
        Value::Boolean(is_true) => mix(column, is_true.into()),
        Value::Text(text) => mix_bytes(column, text.as_bytes()),
    }
}

/// The hash of each row of a piece, given those of its series and its columns.
pub fn of_rows(series: u64, columns: &[u64], piece: &Piece<'_>) -> impl Iterator<Item = u64> {
    let mut sums = vec![0_u64; piece.times.len()];
    for (column, cells) in columns.iter().zip(piece.cells) {
        let Some(cells) = cells else { continue };
        for (sum, row) in sums.iter_mut().zip(piece.rows.clone()) {
            if let Some(value) = cells.get(row) {
                *sum = sum.wrapping_add(of_value(*column, value));
            }
        }
    }
    sums.into_iter().zip(piece.times).map(move |(sum, time)| mix(mix(series, *time as u64), sum))
}

pub fn of_sample(sample: &Sample) -> u64 {
    let info = &sample.info;
    let numbers =
        [info.source_time as u64, info.reception_time as u64, info.sequence, info.state as u64];
    let texts = [info.point.as_bytes(), &info.writer.0[..], &info.key.0[..], &sample.payload[..]];
    let hash = numbers.into_iter().fold(0, mix);
    texts.into_iter().fold(hash, mix_bytes)
}
