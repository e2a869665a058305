//! What a correction does to the rows of one table. It can be applied to each file alone.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;

use tidewire_table::{Column, Schema, Series, TableName};

use super::request::Action;
use crate::index::{Entry, Ranges, Rollup};

/// Identifies a row within its series: its time, and its arrival number in an event table.
pub type RowKey = (i64, i64);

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
        // A range cannot include the greatest time.
        self.times.overlaps(&(file.min.min(i64::MAX - 1)..file.max.saturating_add(1)))
    }

    pub fn changes_series(&self, series: u32) -> bool {
        self.action.changes_schema()
            || self.removed.contains_key(&series)
            || self.retagged.contains(&series)
    }

    /// Removes a window of a rollup, with all its parts. Those of a series must come in the order of time.
    pub fn remove_window(&mut self, series: u32, start: i64, every: i64) {
        let last = start.saturating_add(every - 1);
        self.removed.entry(series).or_default().push((start, i64::MIN)..=(last, i64::MAX));
    }

    /// Extends [`Self::times`] to the rows that are removed or retagged.
    pub fn cover_changes(&mut self) {
        let stretches = self.removed.values().flatten();
        let removed =
            stretches.map(|it| it.start().0.min(i64::MAX - 1)..it.end().0.saturating_add(1));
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
    pub fn new_tags<'a>(&'a self, all: &'a Series, series: u32) -> Vec<(&'a str, &'a str)> {
        let mut tags = tags(all, series);
        if let Action::SetTag { tag, value, .. } = self.action {
            tags.retain(|(name, _)| name != tag);
            tags.push((tag, value));
        }
        tags
    }

    /// What becomes of each column. `None` if it is dropped.
    pub fn new_columns(&self, schema: &Schema) -> Vec<Option<Column>> {
        let names: HashMap<_, _> = self.action.field_names().into_iter().collect();
        if Rollup::is_one(&self.table) {
            return schema.columns().iter().map(|column| rollup_column(column, &names)).collect();
        }
        let mut columns: Vec<_> = schema.columns().iter().cloned().map(Some).collect();
        for field in schema.fields() {
            for number in field.columns {
                let old = &schema.columns()[number as usize];
                if let Some(new_name) = names.get(&*field.name) {
                    columns[number as usize] = new_name.as_ref().map(|name| old.renamed(name));
                } else if names.contains_key(old.field()) {
                    // `level_string` is stored as `level`, and would take that name once the numbers have given it up.
                    columns[number as usize] = Some(old.renamed(&field.name));
                }
            }
        }
        columns
    }
}

/// A rollup names its columns `statistic_field`, and no statistic has an underscore. Those of no field begin with one.
fn rollup_column(column: &Column, names: &HashMap<String, Option<String>>) -> Option<Column> {
    if let Some((statistic, field)) = column.name.split_once('_')
        && !statistic.is_empty()
        && let Some(new_name) = names.get(field)
    {
        return new_name.as_ref().map(|name| column.renamed(&format!("{statistic}_{name}")));
    }
    Some(column.clone())
}

pub fn tags(all: &Series, series: u32) -> Vec<(&str, &str)> {
    all.tags().enumerate().map(|(at, tag)| (&**tag, all.value(series, at))).collect()
}
