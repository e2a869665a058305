//! Messages for subscribers. Each table is encoded once, however many subscribers receive it.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use serde_json::json;
use tidewire_query::arrow::array::RecordBatch;
use tidewire_query::{Encoder, Encoding, LiveRows};
use tidewire_store::FeedEvent;
use tidewire_store::tables::Catalog;

use crate::grpc::proto;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MessageFormat {
    /// A JSON array with an object for each table.
    Json,
    /// The message `FeedEvent` of `tidewire.proto`.
    Proto,
}

/// The new rows of each table, and the messages encoded from them.
pub struct Frames {
    tables: Vec<Table>,
    /// Encoded messages by format and set of tables.
    ready: HashMap<(MessageFormat, Vec<usize>), Bytes>,
}

struct Table {
    name: String,
    rows: Vec<RecordBatch>,
    count: u64,
    missed: u64,
}

/// Names of topics and tables, keyed by the address of their metadata.
pub type Names = HashMap<usize, String>;

/// The topics and tables that have both new data and a subscriber.
pub fn names(news: &[FeedEvent], catalog: &Catalog, wanted: &dyn Fn(&str) -> bool) -> Names {
    let mut names = Names::new();
    for news in news {
        let Some(key) = key(news) else { continue };
        names.entry(key).or_insert_with(|| match news {
            FeedEvent::Rows(table, _) => catalog.title(&table.name),
            FeedEvent::Sample(meta, _) => meta.name.clone(),
            _ => String::new(),
        });
    }
    names.retain(|_, name| wanted(name));
    names
}

fn key(news: &FeedEvent) -> Option<usize> {
    match news {
        FeedEvent::Rows(table, _) => Some(Arc::as_ptr(table) as usize),
        FeedEvent::Sample(meta, _) => Some(Arc::as_ptr(meta) as usize),
        _ => None,
    }
}

/// Drops data without subscribers, keeps the newest `limit` rows of each table, and counts the rest.
pub fn limit_rows(
    news: Vec<FeedEvent>,
    names: &Names,
    limit: usize,
) -> (Vec<FeedEvent>, HashMap<String, u64>) {
    let mut rows: HashMap<usize, (usize, u64)> = HashMap::new();
    let mut kept = Vec::new();
    for news in news.into_iter().rev() {
        let Some(key) = key(&news).filter(|key| names.contains_key(key)) else { continue };
        let (so_far, missed) = rows.entry(key).or_default();
        if *so_far >= limit {
            *missed += news.count();
        } else {
            *so_far += news.count() as usize;
            kept.push(news);
        }
    }
    kept.reverse();
    let mut missed = HashMap::new();
    for (key, (_, rows)) in rows {
        *missed.entry(names[&key].clone()).or_default() += rows;
    }
    (kept, missed)
}

impl Frames {
    pub fn new(all: Vec<LiveRows>, dropped: HashMap<String, u64>, limit: usize) -> Self {
        let mut tables: Vec<Table> = Vec::new();
        // The newest come last, and are the ones to keep.
        for LiveRows { name, rows, missed } in all.into_iter().rev() {
            let at = match tables.iter().position(|table| table.name == name) {
                Some(at) => at,
                None => {
                    let missed = dropped.get(&name).copied().unwrap_or_default();
                    tables.push(Table { name, rows: Vec::new(), count: 0, missed });
                    tables.len() - 1
                }
            };
            let table = &mut tables[at];
            let memory = limit.saturating_sub(table.count as usize).min(rows.num_rows());
            table.missed += missed + (rows.num_rows() - memory) as u64;
            table.count += memory as u64;
            if memory > 0 {
                table.rows.push(rows.slice(rows.num_rows() - memory, memory));
            }
        }
        tables.iter_mut().for_each(|table| table.rows.reverse());
        tables.sort_by(|a, b| a.name.cmp(&b.name));
        Self { tables, ready: HashMap::new() }
    }

    /// The mean size of a row in the encoded messages.
    pub fn row_bytes(&self) -> Option<f64> {
        let bytes: usize = self.ready.values().map(Bytes::len).sum();
        let of = |(_, tables): &(MessageFormat, Vec<usize>)| -> u64 {
            tables.iter().map(|at| self.tables[*at].count).sum()
        };
        let rows: u64 = self.ready.keys().map(of).sum();
        (rows > 0).then(|| bytes as f64 / rows as f64)
    }

    /// The message for a subscriber of some tables, and its number of rows; `None` if those have no new rows.
    pub fn of(
        &mut self,
        form: MessageFormat,
        wants: &dyn Fn(&str) -> bool,
    ) -> Option<(Bytes, u64)> {
        let wanted = (0..self.tables.len()).filter(|at| wants(&self.tables[*at].name));
        let wanted: Vec<usize> = wanted.collect();
        if wanted.is_empty() {
            return None;
        }
        let rows = wanted.iter().map(|at| self.tables[*at].count).sum();
        let tables = &self.tables;
        let frame = self.ready.entry((form, wanted)).or_insert_with_key(|(form, wanted)| {
            let wanted = wanted.iter().map(|at| &tables[*at]);
            match form {
                MessageFormat::Json => json_of(wanted).into(),
                MessageFormat::Proto => {
                    let tables = wanted.flat_map(Table::proto).collect();
                    proto::News { tables, ..Default::default() }.encode_to_vec().into()
                }
            }
        });
        Some((frame.clone(), rows))
    }
}

fn json_of<'t>(tables: impl Iterator<Item = &'t Table>) -> Vec<u8> {
    let mut out = vec![b'['];
    for table in tables {
        if out.len() > 1 {
            out.push(b',');
        }
        let head = json!({"table": table.name, "missed": table.missed}).to_string();
        out.extend_from_slice(&head.as_bytes()[..head.len() - 1]);
        out.extend_from_slice(b",\"rows\":[");
        let start = out.len();
        for batch in &table.rows {
            // Values that JSON cannot represent become null, so encoding does not fail.
            let Ok(mut encoder) = Encoder::new(Encoding::Lines, &batch.schema()) else { continue };
            for line in encoder.put(batch).unwrap_or_default().split(|byte| *byte == b'\n') {
                if !line.is_empty() {
                    if out.len() > start {
                        out.push(b',');
                    }
                    out.extend_from_slice(line);
                }
            }
        }
        out.extend_from_slice(b"]}");
    }
    out.push(b']');
    out
}

impl Table {
    fn proto(&self) -> Vec<proto::Table> {
        let mut missed = self.missed;
        let table = |batch| proto::Table {
            name: self.name.clone(),
            missed: std::mem::take(&mut missed),
            ..proto::Table::of(batch)
        };
        self.rows.iter().map(table).collect()
    }
}
