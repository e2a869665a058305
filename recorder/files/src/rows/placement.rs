//! Remembers the series and times that a file's rows were stored under, since other rules may put them elsewhere.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use tidewire_store::Rows;
use tidewire_table::Series;

/// Where the rows of one batch went. IMPORTANT: the import log stores this, so the checksum keeps its definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    pub rows: usize,
    checksum: u32,
    pub has_rules: bool,
}

impl Placement {
    pub fn of(rows: &Rows, has_rules: bool) -> Self {
        let count = rows.places().len();
        Self { rows: count, checksum: checksum(rows, count), has_rules }
    }

    /// Whether a batch begins with rows of the same series and times. It has more if the file has grown.
    pub fn begins(&self, rows: &Rows) -> bool {
        checksum(rows, self.rows) == self.checksum
    }
}

fn checksum(rows: &Rows, count: usize) -> u32 {
    let all_series = rows.table().series.read().clone();
    let mut of_series = HashMap::new();
    let mut bytes = Vec::new();
    for (series, time) in rows.places().take(count) {
        let tags = of_series.entry(series).or_insert_with(|| checksum_of_tags(&all_series, series));
        bytes.extend(tags.to_le_bytes());
        bytes.extend(time.to_le_bytes());
    }
    crc32fast::hash(&bytes)
}

/// It depends neither on the order of the tags nor on those of other series.
fn checksum_of_tags(all: &Series, series: u32) -> u32 {
    let tags = all.tags().enumerate().map(|(at, name)| (name, all.value(series, at)));
    tags.filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| crc32fast::hash(format!("{name}={value}").as_bytes()))
        .fold(0, u32::wrapping_add)
}
