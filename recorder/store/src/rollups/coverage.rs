//! Tells a query for which times it may read a rollup instead of the rows.
//!
//! A rollup aggregates its *source*, a table or topic, in windows of `every` ns. A [`Coverage`]
//! combines three things: the rollup's progress, the rows that were written since, and its
//! [`Marks`], which record where rows were deleted or have expired.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_table::TableName;

use crate::base::StoreError;
use crate::index::{AllMarks, Marks, Ranges, Rollup, Windows, rollup_table};
use crate::reader::StoreReader;
use crate::rows::Tables;

/// Lets serde handle [`TableName`], which belongs to another crate.
#[derive(Deserialize, Serialize)]
#[serde(remote = "TableName")]
struct TableNameFields {
    database: String,
    policy: String,
    name: String,
}

/// What one rollup of one table or topic is good for, by time.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Coverage {
    /// The table that has the rollup's rows.
    #[serde(with = "TableNameFields")]
    pub table: TableName,
    /// The length of a window in ns.
    pub every: i64,
    /// Windows before this time have expired themselves.
    pub from: i64,
    /// Windows from this time on have sketches for percentiles.
    pub sketched: i64,
    /// Where rows may have expired. These ranges are not aligned to windows.
    pub gone: Ranges,
    /// Windows that equal their rows, all of which exist.
    pub clean: Ranges,
    /// Windows that stand for expired rows.
    pub kept: Ranges,
    /// Windows that may lack expired rows.
    pub partial: Ranges,
    /// Windows of `partial` that were built from rows before these expired. The others may be
    /// empty, as those of a rollup that was added later.
    #[serde(default)]
    pub once_kept: Ranges,
    /// Windows of `kept` whose late rows are not in them yet.
    pub pending: Ranges,
    /// Where rows had expired before rollups counted them.
    pub uncounted: Ranges,
}

impl Coverage {
    /// Classifies the `built` windows by their marks. `progress` is `None` for a rollup that is no
    /// longer configured.
    fn from_marks(
        table: TableName,
        every: i64,
        progress: Option<&Rollup>,
        built: &Ranges,
        marks: Marks,
    ) -> Self {
        let gone = marks.gone();
        let dirty = marks.dirty.outward(every);
        let unclean = gone.union(&dirty).union(&marks.inexact).outward(every);
        let partial = marks.lost.outward(every).within(built);
        let expired = marks.expired.outward(every).within(built);
        let kept = expired.minus(&partial);
        Self {
            table,
            every,
            from: progress.map_or(i64::MIN, |rollup| rollup.from),
            sketched: progress.map_or(i64::MIN, |rollup| rollup.sketched),
            gone,
            clean: built.minus(&unclean),
            pending: kept.within(&dirty),
            kept,
            once_kept: expired.within(&partial),
            partial,
            uncounted: marks.uncounted,
        }
    }
}

/// A table or topic, with the questions that are answered differently for the two.
struct CoveredSource<'a> {
    name: &'a TableName,
    /// The name that the patterns of rollups are matched against.
    title: &'a str,
    is_topic: bool,
    /// Finds the windows with data that is newer than a rollup.
    changed: &'a dyn Fn(&Rollup) -> Result<Windows, StoreError>,
    first_time: &'a dyn Fn() -> Option<i64>,
}

impl CoveredSource<'_> {
    /// Stands in for the marks of a rollup that has none. No recorder has checked it against the
    /// rows yet, so it is read only where they are gone.
    fn provisional_marks(&self, rollup: &Rollup) -> Marks {
        let complete_from = (self.first_time)().map_or(rollup.until, |first| rollup.window(first));
        Marks {
            dirty: Ranges::default(),
            inexact: Ranges::all(),
            ..Marks::adopted(rollup, complete_from)
        }
    }
}

/// The times that windows of `every` ns cover, given their starts.
pub(crate) fn window_ranges(windows: &Windows, every: i64) -> Ranges {
    windows.iter().map(|start| *start..start.saturating_add(every)).collect()
}

/// The rollups that are configured for a name, by the length of their windows.
pub fn configured_rollups<'r>(rollups: &'r [Rollup], title: &str) -> BTreeMap<i64, &'r Rollup> {
    let mut matching: Vec<&Rollup> = rollups.iter().filter(|rollup| rollup.is_for(title)).collect();
    // If several have the same length, the map keeps the last: the one that has got furthest.
    matching.sort_by_key(|rollup| rollup.through);
    matching.into_iter().map(|rollup| (rollup.every, rollup)).collect()
}

impl Tables {
    /// The rollup marks of all tables and topics.
    pub fn marks(&self) -> &AllMarks {
        &self.marks
    }

    /// The rollups of a table, the longest windows first.
    pub fn coverage(&self, name: &TableName) -> Result<Vec<Coverage>, StoreError> {
        if Rollup::is_one(name) {
            return Ok(Vec::new());
        }
        self.coverage_of(&CoveredSource {
            name,
            title: &self.catalog.title(name),
            is_topic: false,
            changed: &|rollup| self.changed(name, rollup, i64::MAX),
            first_time: &|| self.first_time(name),
        })
    }

    /// The time of a table's first row. `None` if it has none or is unreadable.
    pub(crate) fn first_time(&self, name: &TableName) -> Option<i64> {
        let view = self.view(name, &(i64::MIN..=i64::MAX)).ok()??;
        Some(Ranges::of(&view).hull()?.start)
    }

    fn coverage_of(&self, source: &CoveredSource<'_>) -> Result<Vec<Coverage>, StoreError> {
        // If a table and a topic have the same name, the rollups belong to only one of them.
        let rolled = self.marks.get(source.name);
        if rolled.is_some_and(|rolled| rolled.is_topic != source.is_topic) {
            return Ok(Vec::new());
        }

        let configured = configured_rollups(&self.rollups, source.title);
        let mut marks_by_length = rolled.map(|rolled| rolled.rollups.clone()).unwrap_or_default();
        for (&every, rollup) in &configured {
            if self.whole.tables.contains(&rollup_table(source.name, every)) {
                marks_by_length.entry(every).or_insert_with(|| source.provisional_marks(rollup));
            }
        }

        let mut coverages = Vec::new();
        for (every, mut marks) in marks_by_length.into_iter().rev() {
            let progress = configured.get(&every).copied();
            if let Some(rollup) = progress {
                // Writes mark nothing, so their windows are found here.
                let changed = (source.changed)(rollup)?;
                marks.dirty = marks.dirty.union(&window_ranges(&changed, every));
                marks.expired = marks.expired.union(&(i64::MIN..rollup.fixed).into());
            } else {
                // The rollup is not updated any more, and is the last resort for expired rows.
                marks.lost = marks.gone();
                marks.inexact = Ranges::all();
            }

            let table = rollup_table(source.name, every);
            let built = if !self.whole.tables.contains(&table) {
                Ranges::default()
            } else if let Some(rollup) = progress {
                let by_others = self.built_by_others(&table, rollup, &marks);
                marks.dirty = marks.dirty.union(&by_others);
                Ranges::from(rollup.from..rollup.until).inward(every).union(&by_others)
            } else {
                Ranges::all()
            };
            coverages.push(Coverage::from_marks(table, every, progress, &built, marks));
        }
        Ok(coverages)
    }

    /// The stored windows of expired rows that lie beyond this recorder's own progress.
    ///
    /// In a cluster, the recorder that keeps a volume removes its rows once it has rolled them up.
    /// The windows come through the log, however far behind this recorder's own builder is.
    fn built_by_others(&self, table: &TableName, rollup: &Rollup, marks: &Marks) -> Ranges {
        let ahead = Ranges::from(rollup.until.max(rollup.from)..i64::MAX);
        let Some(times) = marks.expired.outward(rollup.every).within(&ahead).hull() else {
            return Ranges::default();
        };
        // A volume that cannot be read fails only the queries that ask for its times.
        let stored = self.windows(table, rollup.every, times).unwrap_or_default();
        window_ranges(&stored, rollup.every)
    }
}

impl StoreReader {
    /// The rollups of a topic, the longest windows first.
    pub fn coverage(&self, topic: &str) -> Result<Vec<Coverage>, StoreError> {
        self.tables().coverage_of(&CoveredSource {
            name: &TableName::new(topic),
            title: topic,
            is_topic: true,
            changed: &|rollup| self.changed(topic, rollup, i64::MAX),
            first_time: &|| self.first_time(topic),
        })
    }

    pub(crate) fn first_time(&self, topic: &str) -> Option<i64> {
        self.topics().iter().find(|summary| summary.meta.name == topic)?.first
    }
}
