//! For which times a query may read a rollup.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_table::TableName;

use crate::base::StoreError;
use crate::index::{AllMarks, Marks, Ranges, Rollup, Windows, rollup_table};
use crate::reader::StoreReader;
use crate::rows::Tables;

#[derive(Deserialize, Serialize)]
#[serde(remote = "TableName")]
struct TableNameFields {
    database: String,
    policy: String,
    name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Coverage {
    #[serde(with = "TableNameFields")]
    pub table: TableName,
    /// The length of a window in ns.
    pub every: i64,
    /// Windows before this time have expired themselves.
    pub from: i64,
    /// As [`Rollup::sketched`].
    pub sketched: i64,
    /// Where rows may have expired. It does not end with windows.
    pub gone: Ranges,
    /// Windows that equal their rows, all of which exist.
    pub clean: Ranges,
    /// Windows that stand for expired rows.
    pub kept: Ranges,
    /// Windows that may lack expired rows.
    pub partial: Ranges,
    /// Windows of `kept` whose late rows are not in them yet.
    pub pending: Ranges,
    /// As [`Marks::uncounted`].
    pub uncounted: Ranges,
}

pub(crate) fn window_ranges(windows: &Windows, every: i64) -> Ranges {
    windows.iter().map(|start| *start..start.saturating_add(every)).collect()
}

/// The rollups that are configured for a name, by the length of their windows.
pub fn configured_rollups<'r>(rollups: &'r [Rollup], title: &str) -> BTreeMap<i64, &'r Rollup> {
    let mut found: Vec<&Rollup> = rollups.iter().filter(|it| it.is_for(title)).collect();
    found.sort_by_key(|rollup| rollup.through);
    found.into_iter().map(|rollup| (rollup.every, rollup)).collect()
}

impl Tables {
    pub fn marks(&self) -> &AllMarks {
        &self.marks
    }

    /// The rollups of a table, the longest windows first.
    pub fn coverage(&self, name: &TableName) -> Result<Vec<Coverage>, StoreError> {
        if Rollup::is_one(name) {
            return Ok(Vec::new());
        }
        let changed = |rollup: &Rollup| self.changed(name, rollup, i64::MAX);
        let title = self.catalog.title(name);
        self.coverage_of((name, &title, false), &changed, &|| self.first_time(name))
    }

    /// The time of a table's first row. `None` if it has none or is unreadable.
    pub(crate) fn first_time(&self, name: &TableName) -> Option<i64> {
        let view = self.view(name, &(i64::MIN..=i64::MAX)).ok()??;
        Some(Ranges::of(&view).hull()?.start)
    }

    fn coverage_of(
        &self,
        (name, title, is_topic): (&TableName, &str, bool),
        changed: &dyn Fn(&Rollup) -> Result<Windows, StoreError>,
        first_time: &dyn Fn() -> Option<i64>,
    ) -> Result<Vec<Coverage>, StoreError> {
        let rolled = self.marks.get(name);
        if rolled.is_some_and(|rolled| rolled.is_topic != is_topic) {
            return Ok(Vec::new());
        }
        let configured = configured_rollups(&self.rollups, title);
        let mut all = rolled.map(|rolled| rolled.rollups.clone()).unwrap_or_default();
        let exists = |every: i64| self.whole.tables.contains(&rollup_table(name, every));
        for (every, rollup) in configured.iter().filter(|(every, _)| exists(**every)) {
            // No recorder has checked it against the rows yet.
            all.entry(*every).or_insert_with(|| {
                let first = first_time().map_or(rollup.until, |first| rollup.window(first));
                Marks {
                    dirty: Ranges::default(),
                    inexact: Ranges::all(),
                    ..Marks::adopted(rollup, first)
                }
            });
        }
        let coverage = |(every, mut marks): (i64, Marks)| {
            let (mut from, mut sketched, mut built) = (i64::MIN, i64::MIN, Ranges::all());
            match configured.get(&every) {
                Some(rollup) => {
                    (from, sketched) = (rollup.from, rollup.sketched);
                    built = Ranges::from(from..rollup.until).inward(every);
                    marks.dirty = marks.dirty.union(&window_ranges(&changed(rollup)?, every));
                    marks.expired = marks.expired.union(&(i64::MIN..rollup.fixed).into());
                }
                // It is not updated any more, and is the last resort for expired rows.
                None => (marks.lost, marks.inexact) = (marks.gone(), Ranges::all()),
            }
            if !exists(every) {
                built = Ranges::default();
            }
            let (gone, dirty) = (marks.gone(), marks.dirty.outward(every));
            let partial = marks.lost.outward(every).within(&built);
            let kept = marks.expired.outward(every).within(&built).minus(&partial);
            Ok(Coverage {
                table: rollup_table(name, every),
                clean: built.minus(&gone.union(&dirty).union(&marks.inexact).outward(every)),
                pending: kept.within(&dirty),
                uncounted: marks.uncounted,
                every,
                from,
                sketched,
                gone,
                kept,
                partial,
            })
        };
        all.into_iter().rev().map(coverage).collect()
    }
}

impl StoreReader {
    /// As [`Tables::coverage`], for a topic.
    pub fn coverage(&self, topic: &str) -> Result<Vec<Coverage>, StoreError> {
        let changed = |rollup: &Rollup| self.changed(topic, rollup, i64::MAX);
        let source = (&TableName::new(topic), topic, true);
        self.tables().coverage_of(source, &changed, &|| self.first_time(topic))
    }

    pub(crate) fn first_time(&self, topic: &str) -> Option<i64> {
        self.topics().iter().find(|it| it.meta.name == topic)?.first
    }
}
