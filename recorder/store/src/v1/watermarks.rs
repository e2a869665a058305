//! Reads the watermarks of LMDB environments of format 1 for recovery.
//!
//! A *v1 environment* is an LMDB environment with the samples of one period. For each series it has
//! a *watermark*, the journal's sequence number (seq) up to which it holds the samples. Recovery
//! replays only later ones.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::path::Path;

use super::key::Watermark;
use super::path::{self, V1EnvKey};
use crate::base::StoreError;
use crate::index::lmdb::has_data;
use crate::index::lmdb::read::{check, read};

/// Reads the watermarks of v1 environments on demand.
pub struct WatermarkCache<'a> {
    dir: &'a Path,
    period_ns: i64,
    /// The watermarks of the v1 environments that were read so far, by series id.
    known: HashMap<V1EnvKey, HashMap<u32, Watermark>>,
}

impl<'a> WatermarkCache<'a> {
    pub fn new(dir: &'a Path, period_ns: i64) -> Self {
        Self { dir, period_ns, known: HashMap::new() }
    }

    /// The seq up to which a v1 environment has the samples of a series, or 0 if it has none.
    pub fn get(&mut self, v1_env: V1EnvKey, series: u32) -> Result<u64, StoreError> {
        let marks = match self.known.entry(v1_env) {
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

/// Checks a v1 environment and reads its watermarks.
fn watermarks(v1_env: &Path) -> Result<HashMap<u32, Watermark>, StoreError> {
    check(v1_env)?;
    read(v1_env, |view| view.marks())
}

/// The highest series id in the v1 environments.
pub fn last_series(dir: &Path, period_ns: i64) -> Result<Option<u32>, StoreError> {
    let mut last = None;
    for v1_env in path::list(dir, period_ns, true)? {
        let marks = watermarks(&v1_env.dir(dir, period_ns))?;
        last = last.max(marks.into_keys().max());
    }
    Ok(last)
}

/// The highest seq in the v1 environments, or 0 if there are none.
pub fn highest_watermark(dir: &Path, period_ns: i64) -> Result<u64, StoreError> {
    let mut highest = 0;
    for v1_env in path::list(dir, period_ns, true)? {
        let marks = watermarks(&v1_env.dir(dir, period_ns))?;
        highest = marks.values().map(|mark| mark.seq).fold(highest, u64::max);
    }
    Ok(highest)
}
