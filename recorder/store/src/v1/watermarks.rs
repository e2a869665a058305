//! The watermarks of the shards, for recovery.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fs;
use std::path::Path;

use super::key::Watermark;
use super::path::{self, ShardKey};
use crate::base::StoreError;
use crate::index::lmdb::DATA;
use crate::index::lmdb::read::{check, read};

/// Reads the watermarks of shards on demand.
pub struct Marks<'a> {
    dir: &'a Path,
    period_ns: i64,
    known: HashMap<ShardKey, HashMap<u32, Watermark>>,
}

impl<'a> Marks<'a> {
    pub fn new(dir: &'a Path, period_ns: i64) -> Self {
        Self { dir, period_ns, known: HashMap::new() }
    }

    pub fn get(&mut self, shard: ShardKey, series: u32) -> Result<u64, StoreError> {
        let marks = match self.known.entry(shard) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let dir = new.key().dir(self.dir, self.period_ns);
                // An empty file is from a writer that crashed before its first write.
                let begun = fs::metadata(dir.join(DATA)).is_ok_and(|meta| meta.len() > 0);
                new.insert(if begun { watermarks(&dir)? } else { HashMap::new() })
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
        last = last.max(watermarks(&shard.dir(dir, period_ns))?.into_keys().max());
    }
    Ok(last)
}

pub fn highest_watermark(dir: &Path, period_ns: i64) -> Result<u64, StoreError> {
    let mut highest = 0;
    for shard in path::list(dir, period_ns, true)? {
        let marks = watermarks(&shard.dir(dir, period_ns))?;
        highest = marks.values().map(|mark| mark.seq).fold(highest, u64::max);
    }
    Ok(highest)
}
