//! When a recording was backed up. The command that makes a backup notes that in the recording's
//! folder, and the server reports the age.

use std::io;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::{json, now_ns};
use crate::files::{OsFiles, replace};

pub const BACKUP_TIMES_FILE: &str = "backups.json";

/// A week of daily backups shows a pause at the weekend.
const MAX_TIMES: usize = 8;

const DAY_SECONDS: i64 = 86_400;

/// One nightly backup may fail without a warning.
const MIN_OVERDUE_SECONDS: i64 = 2 * DAY_SECONDS;

/// Until the second backup shows the schedule, it is taken to be weekly.
const FIRST_OVERDUE_SECONDS: i64 = 8 * DAY_SECONDS;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct BackupTimes {
    /// Seconds since the Unix epoch, the oldest first.
    times: Vec<i64>,
    /// The id of the backup from which this folder was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_from: Option<String>,
}

impl BackupTimes {
    /// A file that is missing or damaged has no times.
    pub fn read(dir: &Path) -> Self {
        let bytes = std::fs::read(dir.join(BACKUP_TIMES_FILE)).unwrap_or_default();
        json::decode(&bytes).unwrap_or_default()
    }

    /// Notes that a backup has just been completed.
    pub fn note_now(dir: &Path) -> io::Result<()> {
        let mut all = Self::read(dir);
        all.times.push(now_seconds());
        all.times.drain(..all.times.len().saturating_sub(MAX_TIMES));
        all.write(dir)
    }

    pub fn note_restore(dir: &Path, backup_id: &str) -> io::Result<()> {
        Self { times: Vec::new(), restored_from: Some(backup_id.to_owned()) }.write(dir)
    }

    fn write(&self, dir: &Path) -> io::Result<()> {
        replace(&OsFiles, &dir.join(BACKUP_TIMES_FILE), &json::encode(self))
    }

    /// The time since the last backup, if there has been one.
    pub fn age(&self) -> Option<Duration> {
        let seconds = now_seconds().saturating_sub(*self.times.last()?);
        Some(Duration::from_secs(seconds.try_into().unwrap_or(0)))
    }

    /// Whether the last backup is older than twice the longest pause between the recent ones.
    pub fn is_overdue(&self) -> bool {
        let pauses = self.times.windows(2).map(|pair| pair[1].saturating_sub(pair[0]));
        let limit = match pauses.max() {
            Some(longest) => longest.saturating_mul(2).max(MIN_OVERDUE_SECONDS),
            None => FIRST_OVERDUE_SECONDS,
        };
        self.age().is_some_and(|age| age.as_secs() > limit.unsigned_abs())
    }
}

fn now_seconds() -> i64 {
    now_ns() / 1_000_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_overdue_after_twice_its_longest_pause() {
        let is_overdue = |days_ago: &[i64]| {
            let times = days_ago.iter().map(|days| now_seconds() - days * DAY_SECONDS).collect();
            BackupTimes { times, restored_from: None }.is_overdue()
        };
        assert!(!is_overdue(&[]) && !is_overdue(&[7]) && is_overdue(&[9]));
        assert!(!is_overdue(&[3, 2, 1]) && is_overdue(&[5, 4, 3]));
        assert!(!is_overdue(&[20, 13]) && is_overdue(&[22, 15]));
    }
}
