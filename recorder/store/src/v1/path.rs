//! Finds the LMDB environments of format 1. A *v1 environment* is an LMDB environment with the
//! samples of one period and one partition of the collection points, in
//! `shards/<start of the period>/<partition>/`.
//!
//! The period comes first so that retention can drop a whole period by removing one folder.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::base::{Manifest, StoreError, format_utc, parse_utc};
use crate::index::lmdb::DATA;

pub const V1_FOLDER: &str = "shards";

/// Identifies a v1 environment in a recording.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct V1EnvKey {
    /// Source time divided by the period, rounded down.
    pub period: i64,
    /// The name of the v1 environment's folder.
    pub partition: Arc<str>,
}

impl V1EnvKey {
    pub fn dir(&self, recording: &Path, period_ns: i64) -> PathBuf {
        // The period of the earliest times starts before `i64::MIN` ns.
        let seconds = i128::from(self.period) * i128::from(period_ns) / 1_000_000_000;
        recording.join(V1_FOLDER).join(format_utc(seconds as i64)).join(&*self.partition)
    }
}

pub fn period_of(source_time: i64, period_ns: i64) -> i64 {
    source_time.div_euclid(period_ns)
}

/// All v1 environments of a recording in (period, partition) order.
///
/// If the recording has a journal, an empty v1 environment is skipped: its writer is creating it,
/// or crashed doing so. Otherwise its contents are lost, and it is listed.
pub fn list(
    recording: &Path,
    period_ns: i64,
    has_journal: bool,
) -> Result<Vec<V1EnvKey>, StoreError> {
    let mut keys = Vec::new();
    for period_dir in folders(&recording.join(V1_FOLDER))? {
        let name = period_dir.file_name().and_then(|name| name.to_str());
        let Some(seconds) = name.and_then(parse_utc) else { continue };
        let period = (i128::from(seconds) * 1_000_000_000).div_euclid(period_ns.into()) as i64;

        for v1_env in folders(&period_dir)? {
            match fs::metadata(v1_env.join(DATA)) {
                Ok(data) if has_journal && data.len() == 0 => continue,
                // A v1 environment that is just being made has a folder but no data yet.
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => continue,
                // Other errors are reported when it is read.
                _ => {}
            }
            if let Some(partition) = v1_env.file_name().and_then(|name| name.to_str()) {
                keys.push(V1EnvKey { period, partition: partition.into() });
            }
        }
    }
    keys.sort();
    Ok(keys)
}

fn folders(dir: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        // The folder is not made yet, or retention has just dropped it.
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(StoreError::io(dir, "list")(e)),
    };

    let mut folders = Vec::new();
    for entry in entries {
        let path = entry.map_err(StoreError::io(dir, "list"))?.path();
        if path.is_dir() {
            folders.push(path);
        }
    }
    Ok(folders)
}

/// The period of an LMDB environment of format 1, in ns.
pub fn period_ns(manifest: &Manifest) -> i64 {
    i64::try_from(manifest.period_s).unwrap_or(i64::MAX).saturating_mul(1_000_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utc_names_round_trip_over_the_whole_range() {
        assert_eq!(format_utc(0), "19700101T000000Z");
        assert_eq!(format_utc(1_795_305_600), "20261122T000000Z");
        assert_eq!(format_utc(-1), "19691231T235959Z");
        let (low, high) = (i64::MIN / 1_000_000_000 - 1, i64::MAX / 1_000_000_000);
        for step in 0..20_000 {
            let seconds = low + (high - low) / 20_000 * step;
            assert_eq!(parse_utc(&format_utc(seconds)), Some(seconds));
        }
        assert_eq!(parse_utc("lost+found"), None);
    }

    #[test]
    fn folders_and_periods_match() {
        let hour = 3_600_000_000_000;
        for time in [i64::MIN, -1, 0, 1, 1_795_305_600_000_000_000, i64::MAX] {
            let key = V1EnvKey { period: period_of(time, hour), partition: "p".into() };
            let dir = key.dir(Path::new("/r"), hour);
            let name = dir.parent().unwrap().file_name().unwrap().to_str().unwrap().to_owned();
            let seconds = i128::from(parse_utc(&name).unwrap());
            assert_eq!((seconds * 1_000_000_000).div_euclid(hour.into()) as i64, key.period);
        }
    }
}
