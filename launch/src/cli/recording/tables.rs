//! What the tables of a recording hold.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::Serialize;
use tidewire_store::tables::Named;
use tidewire_store::{Field, LogicalType, StoreError, StoreReader, TableView};
use tidewire_table::Layer;

const ALL_TIME: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// One table, as `--json` prints it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TableSummary {
    /// As SQL calls it.
    pub name: String,
    pub database: String,
    pub policy: String,
    pub table: String,
    pub rows: u64,
    pub series: usize,
    /// Whether it is an event table.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub events: bool,
    pub tags: Vec<String>,
    pub fields: BTreeMap<String, &'static str>,
    /// ns since the Unix epoch.
    pub first: Option<i64>,
    pub last: Option<i64>,
}

/// All tables, and what could not be read of them.
pub fn list(reader: &StoreReader) -> (Vec<TableSummary>, Vec<String>) {
    let (mut found, mut problems) = (Vec::new(), Vec::new());
    let (tables, topics) = (reader.tables(), reader.topics());
    for named in tables.catalog().named(topics.iter().map(|topic| &*topic.meta.name)) {
        // Tables share files, so the same error repeats.
        let mut report = |what: String| {
            if !problems.contains(&what) {
                problems.push(what);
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
            stored(&view)
        });
        found.push(summary(named, &view, rows));
    }
    (found, problems)
}

fn summary(named: Named, view: &TableView, rows: u64) -> TableSummary {
    let times = view.layers().iter().filter_map(|layer| match layer {
        Layer::Run(run) => run.times(),
        Layer::Part(part) => part.times(),
    });
    let times = times.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)));
    let mut tags: Vec<String> = view.all_series().tags().map(|tag| tag.to_string()).collect();
    tags.sort_unstable();
    let field = |(at, it): (usize, &Field)| {
        let ty = match view.logical_type(at) {
            Some(LogicalType::Decimal(_)) => "decimal",
            Some(LogicalType::Timestamp) => "timestamp",
            Some(LogicalType::List(_)) => "list",
            _ => it.kind.name(),
        };
        (it.name.to_string(), ty)
    };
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
        first: times.map(|(first, _)| first),
        last: times.map(|(_, last)| last),
    }
}

fn stored(view: &TableView) -> u64 {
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
        let (found, problems) = list(&reader);
        assert!(problems.is_empty(), "{problems:?}");
        let names: Vec<String> = found.iter().map(|table| table.name.clone()).collect();
        assert_eq!(names, ["plant.year.cpu", "tidewire.cpu"]);
        let cpu = &found[1];
        assert_eq!((cpu.rows, cpu.series, cpu.first, cpu.last), (200, 2, Some(0), Some(99)));
        assert_eq!((&cpu.tags[..], cpu.fields["load"]), (&["host".to_owned()][..], "float"));
        assert!(store.stats().rows >= 400);
    }
}
