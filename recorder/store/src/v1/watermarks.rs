//! Reads the watermarks of format 1's shards for recovery.
//!
//! A *shard* is an LMDB environment with the samples of one period. For each series it has a
//! *watermark*, the journal's sequence number (seq) up to which it holds the samples. Recovery
//! replays only later ones.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::path::Path;

use super::key::Watermark;
use super::path::{self, ShardKey};
use crate::base::StoreError;
use crate::index::lmdb::has_data;
use crate::index::lmdb::read::{check, read};

/// Reads the watermarks of shards on demand.
pub struct WatermarkCache<'a> {
    dir: &'a Path,
    period_ns: i64,
    /// The watermarks of the shards that were read so far, by series id.
    known: HashMap<ShardKey, HashMap<u32, Watermark>>,
}

impl<'a> WatermarkCache<'a> {
    pub fn new(dir: &'a Path, period_ns: i64) -> Self {
        Self { dir, period_ns, known: HashMap::new() }
    }

    /// The seq up to which a shard has the samples of a series, or 0 if it has none.
    pub fn get(&mut self, shard: ShardKey, series: u32) -> Result<u64, StoreError> {
        let marks = match self.known.entry(shard) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let dir = new.key().dir(self.dir, self.period_ns);
                let marks = if has_data(&dir) { watermarks(&dir)? } else { HashMap::new() };
                new.insert(marks)
            }
        };
        Ok(marks.get(&series).map_or(0, |mark| mark.seq))
    }
}

/// Checks a shard and reads its watermarks.
fn watermarks(shard: &Path) -> Result<HashMap<u32, Watermark>, StoreError> {
    check(shard)?;
    read(shard, |view| view.marks())
}

/// The highest series id in the shards.
pub fn last_series(dir: &Path, period_ns: i64) -> Result<Option<u32>, StoreError> {
    let mut last = None;
    for shard in path::list(dir, period_ns, true)? {
        let marks = watermarks(&shard.dir(dir, period_ns))?;
        last = last.max(marks.into_keys().max());
    }
    Ok(last)
}

/// The highest seq in the shards, or 0 if there are none.
pub fn highest_watermark(dir: &Path, period_ns: i64) -> Result<u64, StoreError> {
    let mut highest = 0;
    for shard in path::list(dir, period_ns, true)? {
        let marks = watermarks(&shard.dir(dir, period_ns))?;
        highest = marks.values().map(|mark| mark.seq).fold(highest, u64::max);
    }
    Ok(highest)
}
