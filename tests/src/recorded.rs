//! Reads back what a recording holds, without SQL.
//!
//! Topics have their names on the bus, such as `rt/chatter`. A recording, topic or table that does
//! not exist yet has no rows, so that a test can wait for them.

use std::ops::ControlFlow;
use std::path::Path;

use serde_json::{Value, json};
use tidewire_idl::InstanceState;
use tidewire_store::{ReadRequest, StoreReader, TableName, TableView, TopicMeta};

/// The rows of a topic or a table in the order of time, each with its `time` in nanoseconds.
///
/// A topic has a row for each data sample, with its `point`, and its members if the recording has
/// the type. A table's row has the tags and fields that are set.
///
/// # Panics
/// The recording is damaged.
pub fn rows(dir: &Path, name: &str) -> Vec<Value> {
    let Ok(reader) = StoreReader::open(dir) else { return Vec::new() };
    if let Some(topic) = reader.topics().iter().find(|topic| topic.meta.name == name) {
        return topic_rows(&reader, &topic.meta);
    }
    let view = reader.tables().view(&TableName::new(name), &(i64::MIN..=i64::MAX));
    view.expect("a readable table").as_ref().map(table_rows).unwrap_or_default()
}

/// The number of [`rows`].
pub fn count(dir: &Path, name: &str) -> usize {
    rows(dir, name).len()
}

/// An array of the [`rows`], with only these columns. A missing one is null.
pub fn columns(dir: &Path, name: &str, columns: &[&str]) -> Value {
    let select = |row: &Value| -> Value {
        columns.iter().map(|column| (*column, row[column].clone())).collect()
    };
    rows(dir, name).iter().map(select).collect()
}

fn topic_rows(reader: &StoreReader, topic: &TopicMeta) -> Vec<Value> {
    let mut rows = Vec::new();
    for sample in reader.merged(&[&topic.name], None, None).expect("a readable topic") {
        let (_, sample) = sample.expect("a readable sample");
        if sample.info.state != InstanceState::Alive {
            continue;
        }
        let mut row = match &topic.descriptor {
            Some(ty) => tidewire_idl::decode(ty, &sample.payload).expect("its type").to_json(),
            None => json!({}),
        };
        row["time"] = json!(sample.info.source_time);
        row["point"] = json!(&*sample.info.point);
        rows.push(row);
    }
    rows
}

fn table_rows(view: &TableView) -> Vec<Value> {
    let series = view.series_in(&(i64::MIN..=i64::MAX));
    let fields: Vec<usize> = (0..view.fields().len()).collect();
    let mut rows = Vec::new();
    let read = view.read(&ReadRequest::new(&series, &fields), &mut |series, piece| {
        for (time, index) in piece.times.iter().zip(piece.rows.clone()) {
            let mut row = tags(view, series);
            row["time"] = json!(time);
            for (field, cells) in view.fields().iter().zip(piece.cells) {
                if let Some(value) = cells.and_then(|cells| cells.get(index)) {
                    row[&*field.name] = to_json(value);
                }
            }
            rows.push(row);
        }
        ControlFlow::Continue(())
    });
    read.expect("readable rows");

    // The sort is stable, so the events of one series and time stay in the order of their arrival.
    rows.sort_by_key(|row| row["time"].as_i64());
    rows
}

fn tags(view: &TableView, series: u32) -> Value {
    let all = view.all_series();
    let tags = all.tags().enumerate().map(|(index, tag)| (&**tag, all.value(series, index)));
    tags.filter(|(_, value)| !value.is_empty()).collect()
}

fn to_json(value: tidewire_store::Value<'_>) -> Value {
    use tidewire_store::Value::{Boolean, Float, Integer, Text, Unsigned};
    match value {
        Float(number) => json!(number),
        Integer(number) => json!(number),
        Unsigned(number) => json!(number),
        Boolean(flag) => json!(flag),
        Text(text) => json!(text),
    }
}
