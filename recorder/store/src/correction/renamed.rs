//! Lists the series whose table name or tags a correction would change.
//!
//! A sharded cluster places series by these, so it has to know beforehand whether rows would come
//! to belong to another replica group.

use std::ops::RangeInclusive;

use tidewire_table::{Series, TableName, TableView};

use super::condition::Matcher;
use super::edit::TableEdit;
use super::plan::RollupEffect;
use super::request::{Action, Correction};
use crate::base::StoreError;
use crate::rows::Tables;

/// Some series of one table, before and after the correction.
pub(crate) struct RenamedSeries<'a> {
    pub view: &'a TableView,
    pub new_name: TableName,
    pub new_series: Series,
    /// The number of each series in the view, and in `new_series`.
    pub numbers: Vec<(u32, u32)>,
}

impl Correction {
    /// Passes the affected series that have rows in a time range to `visit`, for each table and
    /// each of its rollups.
    pub(crate) fn each_renamed(
        &self,
        tables: &Tables,
        times: &RangeInclusive<i64>,
        mut visit: impl FnMut(RenamedSeries<'_>) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let (matcher, times) = match &self.action {
            Action::RenameTable { .. } => (None, times.clone()),
            Action::SetTag { rows, .. } => {
                let first = *times.start().max(rows.times.start());
                let last = *times.end().min(rows.times.end());
                (Some(Matcher::new(rows)?), first..=last)
            }
            _ => return Ok(()),
        };
        if times.is_empty() {
            return Ok(());
        }

        for source in self.tables() {
            let rollups = RollupEffect::all(tables, &source).into_iter().map(|rollup| rollup.table);
            for table in rollups.chain([source]) {
                let Some(view) = tables.view(&table, &times)? else { continue };
                let selected = match &matcher {
                    Some(matcher) => matcher.candidates(&view, &times),
                    None => view.series_in(&times),
                };

                let edit = TableEdit::new(&table, &self.action);
                let mut new_series = Series::default();
                let mut numbers = Vec::with_capacity(selected.len());
                for old in selected {
                    let new = new_series.add(edit.new_tags(view.all_series(), old));
                    numbers.push((old, new));
                }
                visit(RenamedSeries {
                    view: &view,
                    new_name: edit.new_name(),
                    new_series,
                    numbers,
                })?;
            }
        }
        Ok(())
    }
}
