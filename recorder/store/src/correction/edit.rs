//! What a correction does to the rows of one table.
//!
//! The condition has been resolved into series numbers and row keys. So an edit can be applied to
//! each file alone, although a file may have only some fields of a row.

use std::collections::{HashMap, HashSet};
use std::ops::{Range, RangeInclusive};

use tidewire_table::{Column, Schema, Series, TableName};

use super::request::Action;
use crate::index::{Entry, Ranges, Rollup};

/// Identifies a row within its series, and sorts as the rows do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowKey {
    pub time: i64,
    /// Tells rows of the same time apart in an event table.
    pub arrival: i64,
}

pub struct TableEdit<'c> {
    action: &'c Action,
    pub table: TableName,
    /// No row changes outside these times.
    pub times: Ranges,
    /// The stretches of rows that are removed from each series, ascending.
    pub removed: HashMap<u32, Vec<RangeInclusive<RowKey>>>,
    /// The series that get the tag of an [`Action::SetTag`], within its times.
    pub retagged: HashSet<u32>,
}

impl<'c> TableEdit<'c> {
    pub fn new(table: &TableName, action: &'c Action) -> Self {
        Self {
            action,
            table: table.clone(),
            times: if action.changes_schema() { Ranges::all() } else { Ranges::default() },
            removed: HashMap::new(),
            retagged: HashSet::new(),
        }
    }

    pub fn new_name(&self) -> TableName {
        self.action.name_of(&self.table)
    }

    pub fn overlaps(&self, file: &Entry) -> bool {
        self.times.overlaps(&half_open(file.min, file.max))
    }

    pub fn changes_series(&self, series: u32) -> bool {
        self.action.changes_schema()
            || self.removed.contains_key(&series)
            || self.retagged.contains(&series)
    }

    /// Removes a window of a rollup, with all its parts. The windows of a series must come in the
    /// order of time.
    pub fn remove_window(&mut self, series: u32, start: i64, every: i64) {
        let first = RowKey { time: start, arrival: i64::MIN };
        let last = RowKey { time: start.saturating_add(every - 1), arrival: i64::MAX };
        self.removed.entry(series).or_default().push(first..=last);
    }

    /// Extends [`Self::times`] to the rows that are removed or retagged.
    pub fn cover_changes(&mut self) {
        let stretches = self.removed.values().flatten();
        let removed = stretches.map(|stretch| half_open(stretch.start().time, stretch.end().time));
        self.times = self.times.union(&removed.collect());
        if let Action::SetTag { rows, .. } = self.action
            && !self.retagged.is_empty()
        {
            self.times = self.times.union(&rows.times.clone().into());
        }
    }

    pub fn removes(&self, series: u32, key: RowKey) -> bool {
        let Some(stretches) = self.removed.get(&series) else { return false };
        let next = stretches.partition_point(|stretch| *stretch.end() < key);
        stretches.get(next).is_some_and(|stretch| stretch.contains(&key))
    }

    pub fn retags(&self, series: u32, time: i64) -> bool {
        matches!(self.action, Action::SetTag { rows, .. } if rows.times.contains(&time))
            && self.retagged.contains(&series)
    }

    /// The tags that the retagged rows of a series get.
    pub fn new_tags<'a>(&'a self, all_series: &'a Series, series: u32) -> Vec<(&'a str, &'a str)> {
        let mut tags = tags(all_series, series);
        if let Action::SetTag { tag, value, .. } = self.action {
            tags.retain(|(name, _)| name != tag);
            tags.push((tag, value));
        }
        tags
    }

    /// What becomes of each column. `None` if it is dropped.
    pub fn new_columns(&self, schema: &Schema) -> Vec<Option<Column>> {
        let new_names: HashMap<_, _> = self.action.field_names().into_iter().collect();
        if Rollup::is_one(&self.table) {
            return schema
                .columns()
                .iter()
                .map(|column| rollup_column(column, &new_names))
                .collect();
        }

        let mut columns: Vec<_> = schema.columns().iter().cloned().map(Some).collect();
        for field in schema.fields() {
            for number in field.columns {
                let old = &schema.columns()[number as usize];
                if let Action::ConvertFields { from, into, kind } = self.action
                    && from.iter().any(|name| **name == *field.name)
                {
                    columns[number as usize] =
                        Some(Column { name: into.as_str().into(), kind: *kind });
                } else if let Some(new_name) = new_names.get(&*field.name) {
                    columns[number as usize] = new_name.as_ref().map(|name| old.renamed(name));
                } else if new_names.contains_key(old.field()) {
                    // A field with numbers and texts shows as `level` and `level_string`. The
                    // latter is stored as `level` too, and would take that name once the numbers
                    // have given it up.
                    columns[number as usize] = Some(old.renamed(&field.name));
                }
            }
        }
        columns
    }
}

/// What becomes of a rollup's column. Those are named `statistic_field`, and no statistic has an
/// underscore. A column that belongs to no field begins with one.
fn rollup_column(column: &Column, new_names: &HashMap<String, Option<String>>) -> Option<Column> {
    if let Some((statistic, field)) = column.name.split_once('_')
        && !statistic.is_empty()
        && let Some(new_name) = new_names.get(field)
    {
        return new_name.as_ref().map(|name| column.renamed(&format!("{statistic}_{name}")));
    }
    Some(column.clone())
}

/// The names and values of a series' tags. A tag that it lacks has an empty value.
pub fn tags(all_series: &Series, series: u32) -> Vec<(&str, &str)> {
    all_series
        .tags()
        .enumerate()
        .map(|(position, tag)| (&**tag, all_series.value(series, position)))
        .collect()
}

/// A half-open range cannot include the greatest time, so the time before it stands in for that.
fn half_open(first: i64, last: i64) -> Range<i64> {
    first.min(i64::MAX - 1)..last.saturating_add(1)
}
