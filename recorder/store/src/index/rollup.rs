//! `rollups.json`: the configured rollups and their progress.
//!
//! A *rollup* aggregates the rows of a table or topic over *windows* of one length. It is stored as
//! a table of the same name, in a retention policy such as `rollup_1m`. Its progress has two
//! bounds: a time, and a sequence number of the journal (*seq*), since rows for old windows may
//! arrive late. Times are ns since the Unix epoch.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tidewire_table::{POLICY, TableName};

use crate::base::{StoreError, json};
use crate::catalog::selects;
use crate::catalog::tables::INTERNAL_DATABASE;
use crate::files::{self, Files};

const FILE: &str = "rollups.json";

/// The names of the retention policies that hold rollups begin with this.
pub const PREFIX: &str = "rollup_";

/// The column of a rollup that counts the rows of a window.
pub const ROWS: &str = "_rows";

/// The units in the names of such policies, with their lengths in ns, the longest first.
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
    /// The rollup includes every row up to this journal seq whose time is before `until`.
    pub through: u64,
    /// Windows before this time, in ns since the Unix epoch, are complete.
    pub until: i64,
    /// Rows of all its tables may have expired before this time. Earlier releases wrote it. Now the
    /// [`Marks`](crate::rollups::Marks) record this for each table.
    pub fixed: i64,
    /// The rollup's own windows before this time may have expired.
    pub from: i64,
    /// Windows from this time on have sketches for percentiles. Older releases did not write it.
    #[serde(default = "never")]
    pub sketched: i64,
}

fn never() -> i64 {
    i64::MAX
}

/// A set of windows, each named by its start in ns since the Unix epoch.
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

    /// The retention policy of the rollup's tables, such as `rollup_1m`. It uses the longest unit
    /// that divides the window length.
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

    /// The table that holds the rollup of `source`. A topic counts as a table of the default
    /// database.
    pub fn table(&self, source: &TableName) -> TableName {
        // Tables of one name in two policies have rollups of their own.
        let policy = match &*source.policy {
            POLICY => self.policy(),
            other => format!("{}_{other}", self.policy()),
        };
        TableName::of(&*source.database, policy, &*source.name)
    }

    /// Whether its pattern matches a topic or table. The server's own tables have no rollups, which
    /// would outlast their rows.
    pub fn is_for(&self, name: &str) -> bool {
        let is_internal =
            name.split_once('.').is_some_and(|(database, _)| database == INTERNAL_DATABASE);
        !is_internal && selects(&self.tables, name)
    }

    /// Whether a table is a rollup.
    pub fn is_one(table: &TableName) -> bool {
        table.policy.starts_with(PREFIX)
    }

    /// The start of the window that a time is in.
    pub fn window(&self, time: i64) -> i64 {
        time.div_euclid(self.every).saturating_mul(self.every)
    }

    /// The start of the first window that begins at or after a time.
    fn window_from(&self, time: i64) -> i64 {
        self.window(time.saturating_add(self.every - 1))
    }

    /// The part of a time range that the rollup can serve, if it lacks some rows from `since` on.
    /// It consists of whole windows. Where rows may have expired, a window counts if it begins in
    /// the range.
    pub fn stretch(&self, times: &RangeInclusive<i64>, since: i64) -> Range<i64> {
        let first = *times.start();
        let from = self.window_from(first).max(first).max(self.from);

        let end = times.end().saturating_add(1);
        let mut until = self.window(end);
        if until < end && until < self.fixed {
            // The range ends inside a window whose rows may have expired.
            until = until.saturating_add(self.every);
        }
        from..until.min(self.window(since)).min(self.until)
    }

    /// The part of a range from [`Self::stretch`] in which rows may have expired.
    pub fn gone(&self, stretch: &Range<i64>) -> Range<i64> {
        stretch.start..stretch.end.min(self.window_from(self.fixed))
    }

    /// Adds the windows of some times to a set, as far as they are before `until`.
    pub(crate) fn add(&self, times: impl IntoIterator<Item = i64>, windows: &mut Windows) {
        // A run of times in one window costs only one insertion.
        let mut last_added = None;
        for time in times {
            let window = self.window(time);
            if window < self.until && last_added != Some(window) {
                windows.insert(window);
                last_added = Some(window);
            }
        }
    }

    /// The time from which the rows of a file or batch, with this seq and time range, make windows
    /// out of date. If they are newer than the rollup, all do. Otherwise only those from
    /// `open_from` on do. Returns `None` if there are no such rows.
    pub(crate) fn since(&self, seq: u64, (first, last): (i64, i64), open_from: i64) -> Option<i64> {
        let from = if seq > self.through { i64::MIN } else { open_from };
        (first < self.until && last >= from).then_some(from)
    }

    /// The earliest of some times whose window may still change, or `i64::MAX` if there is none.
    pub(crate) fn first(&self, times: &[i64]) -> i64 {
        let open = times.iter().filter(|time| **time >= self.fixed);
        open.min().copied().unwrap_or(i64::MAX)
    }

    /// Reads the progress of a recording's rollups. An unreadable file counts as empty, since
    /// rollups can be rebuilt.
    pub(crate) fn read(dir: &Path) -> Vec<Self> {
        let Ok(bytes) = std::fs::read(dir.join(FILE)) else { return Vec::new() };
        let rollups: Vec<Self> = json::decode_each(&bytes).unwrap_or_default();
        rollups.into_iter().filter(|rollup| rollup.every > 0).collect()
    }

    /// Replaces the file atomically and durably.
    pub(crate) fn write(rollups: &[Self], dir: &Path, files: &dyn Files) -> Result<(), StoreError> {
        let path = dir.join(FILE);
        files::replace(files, &path, &json::encode_each(rollups))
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
