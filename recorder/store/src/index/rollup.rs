//! `rollups.json`: the configured rollups and their progress.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tidewire_table::{POLICY, TableName};

use crate::base::StoreError;
use crate::catalog::selects;
use crate::catalog::tables::INTERNAL_DATABASE;
use crate::files::{self, Files};

const FILE: &str = "rollups.json";

/// First letters of the retention policies that have rollups.
pub const PREFIX: &str = "rollup_";

/// The column of a rollup that counts the rows of a window.
pub const ROWS: &str = "_rows";

/// The units in the names of those policies with their lengths in ns, the longest first.
const UNITS: [(&str, i64); 7] = [
    ("d", 86_400_000_000_000),
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

/// The rollups of some topics and tables, and their progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollup {
    /// Names of topics and tables, as a shell pattern.
    pub tables: String,
    /// How long a window is, in ns. Windows follow each other from the Unix epoch on.
    pub every: i64,
    /// Every row up to this journal seq is in them, as far as its time is before `until`.
    pub through: u64,
    /// Windows before this time are whole, ns since the Unix epoch.
    pub until: i64,
    /// Rows of all its tables may have expired before this time. Earlier releases wrote it. Now the
    /// [`Marks`](crate::rollups::Marks) record this for each table.
    pub fixed: i64,
    /// Windows before this time may be gone themselves.
    pub from: i64,
    /// Windows from this time on have sketches for percentiles. Older releases did not write it.
    #[serde(default = "never")]
    pub sketched: i64,
}

fn never() -> i64 {
    i64::MAX
}

/// Beginnings of windows, ns since the Unix epoch.
pub type Windows = BTreeSet<i64>;

impl Rollup {
    /// An empty rollup.
    pub fn new(tables: impl Into<String>, every: i64) -> Self {
        Self {
            tables: tables.into(),
            every,
            through: 0,
            until: i64::MIN,
            fixed: i64::MIN,
            from: i64::MIN,
            sketched: i64::MIN,
        }
    }

    /// The retention policy that they are in: `rollup_1m`.
    pub fn policy(&self) -> String {
        let unit = UNITS.into_iter().find(|(_, length)| self.every % length == 0);
        let (unit, length) = unit.unwrap_or(("ns", 1));
        format!("{PREFIX}{}{unit}", self.every / length)
    }

    /// The window length of a rollup table in ns, judged by the name of its retention policy.
    pub(crate) fn named_length(table: &TableName) -> Option<i64> {
        let length = table.policy.strip_prefix(PREFIX)?.split('_').next()?;
        let (count, unit) = length.split_at(length.find(char::is_alphabetic)?);
        let (_, unit_length) = UNITS.into_iter().find(|(name, _)| *name == unit)?;
        count.parse::<i64>().ok()?.checked_mul(unit_length)
    }

    /// The table with the rollups of another one, or of a topic in the default database.
    pub fn table(&self, of: &TableName) -> TableName {
        // Tables of one name in two policies have rollups of their own.
        let policy = match &*of.policy {
            POLICY => self.policy(),
            other => format!("{}_{other}", self.policy()),
        };
        TableName::of(&*of.database, policy, &*of.name)
    }

    /// Whether its pattern matches a topic or table. The server's own tables have no rollups, which would outlast their rows.
    pub fn is_for(&self, name: &str) -> bool {
        let is_internal =
            name.split_once('.').is_some_and(|(database, _)| database == INTERNAL_DATABASE);
        !is_internal && selects(&self.tables, name)
    }

    /// Whether a table is a rollup.
    pub fn is_one(table: &TableName) -> bool {
        table.policy.starts_with(PREFIX)
    }

    /// The window that a time is in.
    pub fn window(&self, time: i64) -> i64 {
        time.div_euclid(self.every).saturating_mul(self.every)
    }

    /// The part of a time range that the rollup can serve, if it lacks some rows from `since` on. It consists of whole windows.
    /// Where rows may have expired, a window counts if it begins in the range.
    pub fn stretch(&self, times: &RangeInclusive<i64>, since: i64) -> Range<i64> {
        let (first, end) = (*times.start(), times.end().saturating_add(1));
        let from = self.window(first.saturating_add(self.every - 1)).max(first).max(self.from);
        let mut until = self.window(end);
        if until < end && until < self.fixed {
            until = until.saturating_add(self.every);
        }
        from..until.min(self.window(since)).min(self.until)
    }

    /// The part of such a range in which rows may have expired.
    pub fn gone(&self, stretch: &Range<i64>) -> Range<i64> {
        let end = self.window(self.fixed.saturating_add(self.every - 1));
        stretch.start..stretch.end.min(end)
    }

    pub(crate) fn add(&self, times: impl IntoIterator<Item = i64>, to: &mut Windows) {
        let mut last = None;
        for time in times {
            let window = self.window(time);
            if window < self.until && last.replace(window) != Some(window) {
                to.insert(window);
            }
        }
    }

    /// The time from which rows with this seq and time range count: all if they are newer than the rollup, else from `open` on.
    /// `None` if none count.
    pub(crate) fn since(&self, seq: u64, (first, last): (i64, i64), open: i64) -> Option<i64> {
        let from = if seq > self.through { i64::MIN } else { open };
        (first < self.until && last >= from).then_some(from)
    }

    /// The first of some times whose window may still change.
    pub(crate) fn first(&self, times: &[i64]) -> i64 {
        let open = times.iter().filter(|time| **time >= self.fixed);
        open.min().copied().unwrap_or(i64::MAX)
    }

    /// Reads the progress of a recording's rollups. An unreadable file counts as empty, since rollups can be rebuilt.
    pub(crate) fn read(dir: &Path) -> Vec<Self> {
        let Ok(bytes) = std::fs::read(dir.join(FILE)) else { return Vec::new() };
        let all: Vec<Self> = crate::base::json::decode_each(&bytes).unwrap_or_default();
        all.into_iter().filter(|rollup| rollup.every > 0).collect()
    }

    pub(crate) fn write(all: &[Self], dir: &Path, files: &dyn Files) -> Result<(), StoreError> {
        let path = dir.join(FILE);
        files::replace(files, &path, &crate::base::json::encode_each(all))
            .map_err(StoreError::io(&path, "write"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_idempotency_keys_are_not_rolled_up() {
        let rollup = Rollup::new("*", 1_000_000_000);
        assert!(rollup.is_for("plant.requests"));
        assert!(!rollup.is_for("_internal.requests"));
    }

    #[test]
    fn the_name_of_a_rollup_table_tells_its_window_length() {
        let sources = [TableName::new("pump"), TableName::of("plant", "two_years", "pump")];
        for every in [1, 1_500, 2_000_000, 90_000_000_000, 7 * 86_400_000_000_000] {
            for source in &sources {
                let table = Rollup::new("*", every).table(source);
                assert_eq!(Rollup::named_length(&table), Some(every), "{table:?}");
            }
        }
        assert_eq!(Rollup::named_length(&TableName::of("plant", "rollup_old", "pump")), None);
    }
}
