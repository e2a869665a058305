//! Summarises the tables of a recording, for `info`, `verify` and the audit of a run.
//!
//! A table consists of *layers*: runs of rows in memory, and files. A row that was written again
//! may be in several of them, and counts once.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::Serialize;
use tidewire_store::description::{Descriptions, TableDescription};
use tidewire_store::tables::Named;
use tidewire_store::{Field, LogicalType, StoreError, StoreReader, TableView};
use tidewire_table::Layer;

const ALL_TIME: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// One table, as `--json` prints it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TableSummary {
    /// The name in SQL. It includes the database and the retention policy where they are needed.
    pub name: String,
    pub database: String,
    pub policy: String,
    pub table: String,
    pub rows: u64,
    pub series: usize,
    /// Whether it is an event table, which keeps rows of equal series and time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub events: bool,
    pub tags: Vec<String>,
    pub fields: BTreeMap<String, &'static str>,
    /// The unit of each field for which an import has found one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub units: BTreeMap<String, String>,
    /// The columns that the table has declared to identify its machines.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine: Option<Vec<String>>,
    /// The times of the first and the last row, in ns since the Unix epoch.
    pub first: Option<i64>,
    pub last: Option<i64>,
}

/// All tables, and what could not be read of them.
pub fn list(reader: &StoreReader) -> (Vec<TableSummary>, Vec<String>) {
    let mut summaries = Vec::new();
    let mut problems = Vec::new();
    let tables = reader.tables();
    let topics = reader.topics();
    // `verify` reports a damaged file of descriptions, and the rows can be listed without it.
    let descriptions = Descriptions::read(reader.dir()).unwrap_or_default();
    for named in tables.catalog().named(topics.iter().map(|topic| &*topic.meta.name)) {
        // Tables share files, so the same error repeats.
        let mut report = |problem: String| {
            if !problems.contains(&problem) {
                problems.push(problem);
            }
        };
        let damaged = &mut |error: StoreError| report(error.to_string());
        let view = match tables.view_past_damage(&named.name, &ALL_TIME, damaged) {
            Ok(Some(view)) => view,
            Ok(None) => continue,
            Err(error) => {
                report(error.to_string());
                continue;
            }
        };
        let rows = view.count().unwrap_or_else(|error| {
            report(error.to_string());
            stored_rows(&view)
        });
        let description = descriptions.of(&named.name.database, &named.name.name);
        summaries.push(summary(named, &view, rows, description));
    }
    (summaries, problems)
}

fn summary(
    named: Named,
    view: &TableView,
    rows: u64,
    description: TableDescription,
) -> TableSummary {
    let times = time_span(view);
    let mut tags: Vec<String> = view.all_series().tags().map(|tag| tag.to_string()).collect();
    tags.sort_unstable();
    let field =
        |(index, field): (usize, &Field)| (field.name.to_string(), type_name(view, index, field));
    TableSummary {
        name: named.title,
        database: named.name.database,
        policy: named.name.policy,
        table: named.name.name,
        rows,
        series: view.series_in(&ALL_TIME).len(),
        events: view.arrival().is_some(),
        tags,
        fields: view.fields().iter().enumerate().map(field).collect(),
        units: description.units,
        machine: description.machine,
        first: times.map(|(first, _)| first),
        last: times.map(|(_, last)| last),
    }
}

fn time_span(view: &TableView) -> Option<(i64, i64)> {
    let spans = view.layers().iter().filter_map(|layer| match layer {
        Layer::Run(run) => run.times(),
        Layer::Part(part) => part.times(),
    });
    spans.reduce(|(first, last), (start, end)| (first.min(start), last.max(end)))
}

fn type_name(view: &TableView, index: usize, field: &Field) -> &'static str {
    match view.logical_type(index) {
        Some(LogicalType::Decimal(_)) => "decimal",
        Some(LogicalType::Timestamp) => "timestamp",
        Some(LogicalType::List(_)) => "list",
        _ => field.kind.name(),
    }
}

/// The rows of all layers, duplicates included. It stands in for the count of a damaged table.
fn stored_rows(view: &TableView) -> u64 {
    let rows = view.layers().iter().map(|layer| match layer {
        Layer::Run(run) => run.len() as u64,
        Layer::Part(part) => part.rows(),
    });
    rows.sum()
}

#[cfg(test)]
mod tests {
    use tidewire_store::{Store, StoreOptions, TableName, TopicMeta, Value};

    use super::*;

    #[test]
    fn rows_that_were_written_twice_are_one() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
        for name in
            [TableName::new("cpu"), TableName::of("plant", "year", "cpu"), TableName::new("cpu")]
        {
            let mut batch = store.batch();
            let rows = batch.rows(&name);
            let load = rows.column("load", Value::Float(0.0).kind());
            for host in ["a", "b"] {
                let series = rows.series([("host", host)]);
                for time in 0..100 {
                    rows.set(load, Value::Float(0.5));
                    rows.end(series, time);
                }
            }
            let seq = store.write(batch).unwrap();
            store.wait(seq).unwrap();
        }
        // A topic keeps its name.
        store.register_topic(&TopicMeta::raw("cpu", "tidewire::line::Field")).unwrap();
        let reader = StoreReader::open(dir.path()).unwrap();
        let (summaries, problems) = list(&reader);
        assert!(problems.is_empty(), "{problems:?}");
        let names: Vec<String> = summaries.iter().map(|table| table.name.clone()).collect();
        assert_eq!(names, ["plant.year.cpu", "tidewire.cpu"]);
        let cpu = &summaries[1];
        assert_eq!((cpu.rows, cpu.series, cpu.first, cpu.last), (200, 2, Some(0), Some(99)));
        assert_eq!((&cpu.tags[..], cpu.fields["load"]), (&["host".to_owned()][..], "float"));
        assert!(store.stats().rows >= 400);
    }
}
