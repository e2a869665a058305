//! Remembers, as a checksum, the series and times that a file's rows were stored under.
//!
//! The user's rules may change the tags of rows as they are written. If the rules differ at the
//! next import of the file, its rows would go to other series and be stored twice. The checksum
//! shows that.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use tidewire_store::Rows;
use tidewire_table::Series;

/// Where the rows of one batch went. IMPORTANT: the import log stores this, so the checksum keeps
/// its definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchPlacement {
    pub rows: usize,
    checksum: u32,
    /// Rules were applied to the batch.
    pub has_rules: bool,
}

impl BatchPlacement {
    pub fn of(rows: &Rows, has_rules: bool) -> Self {
        let count = rows.places().len();
        Self { rows: count, checksum: checksum(rows, count), has_rules }
    }

    /// Whether a batch begins with rows of the same series and times. It has more if the file has
    /// grown.
    pub fn is_prefix_of(&self, rows: &Rows) -> bool {
        checksum(rows, self.rows) == self.checksum
    }
}

/// Covers the tags and the times of the first `count` rows.
fn checksum(rows: &Rows, count: usize) -> u32 {
    let all_series = rows.table().series.read().clone();
    let mut tag_checksums = HashMap::new();
    let mut bytes = Vec::new();
    for (series, time) in rows.places().take(count) {
        let tags =
            tag_checksums.entry(series).or_insert_with(|| checksum_of_tags(&all_series, series));
        bytes.extend(tags.to_le_bytes());
        bytes.extend(time.to_le_bytes());
    }
    crc32fast::hash(&bytes)
}

/// The checksum depends neither on the order of the tags nor on those of other series.
fn checksum_of_tags(all_series: &Series, series: u32) -> u32 {
    let tags =
        all_series.tags().enumerate().map(|(index, name)| (name, all_series.value(series, index)));
    tags.filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| crc32fast::hash(format!("{name}={value}").as_bytes()))
        .fold(0, u32::wrapping_add)
}
