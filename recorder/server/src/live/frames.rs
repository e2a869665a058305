//! Encodes the new rows of one tick of the hub for its subscribers.
//!
//! A *frame* is one message with the rows of all tables that a subscriber wants. It is encoded
//! once, however many subscribers want the same tables in the same format.

use std::collections::HashMap;

use bytes::Bytes;
use prost::Message as _;
use serde_json::json;
use tidewire_query::arrow::array::RecordBatch;
use tidewire_query::{Encoder, Encoding, LiveRows};

use crate::grpc::proto;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MessageFormat {
    /// A JSON array with an object for each table.
    Json,
    /// The message `News` of `tidewire.proto`.
    Proto,
}

#[derive(Clone)]
pub struct EncodedFrame {
    pub bytes: Bytes,
    pub rows: u64,
}

/// The new rows of each table, and the frames that have been encoded from them.
pub struct FrameCache {
    tables: Vec<TableUpdate>,
    /// The key has the indices of the frame's tables.
    frames: HashMap<(MessageFormat, Vec<usize>), EncodedFrame>,
}

struct TableUpdate {
    name: String,
    batches: Vec<RecordBatch>,
    rows: u64,
    /// The rows that are left out because they came too fast.
    missed: u64,
}

impl FrameCache {
    /// Keeps the newest `max_rows` rows of each table. `dropped_rows` counts those that were left
    /// out before decoding.
    pub fn new(
        decoded: Vec<LiveRows>,
        dropped_rows: HashMap<String, u64>,
        max_rows: usize,
    ) -> Self {
        let mut tables: Vec<TableUpdate> = Vec::new();
        // The newest come last, and are the ones to keep.
        for LiveRows { name, rows, missed } in decoded.into_iter().rev() {
            let index = match tables.iter().position(|table| table.name == name) {
                Some(index) => index,
                None => {
                    let missed = dropped_rows.get(&name).copied().unwrap_or_default();
                    tables.push(TableUpdate { name, batches: Vec::new(), rows: 0, missed });
                    tables.len() - 1
                }
            };
            tables[index].missed += missed;
            tables[index].push_last_rows(&rows, max_rows);
        }

        for table in &mut tables {
            table.batches.reverse();
        }
        tables.sort_by(|a, b| a.name.cmp(&b.name));
        Self { tables, frames: HashMap::new() }
    }

    /// The mean size of a row in the frames that have been encoded.
    pub fn row_bytes(&self) -> Option<f64> {
        let bytes: usize = self.frames.values().map(|frame| frame.bytes.len()).sum();
        let rows: u64 = self.frames.values().map(|frame| frame.rows).sum();
        (rows > 0).then(|| bytes as f64 / rows as f64)
    }

    /// The frame for a subscriber of some tables, or `None` if those have nothing new.
    pub fn frame(
        &mut self,
        format: MessageFormat,
        wants: &dyn Fn(&str) -> bool,
    ) -> Option<EncodedFrame> {
        let tables = &self.tables;
        let wanted: Vec<usize> =
            (0..tables.len()).filter(|&index| wants(&tables[index].name)).collect();
        if wanted.is_empty() {
            return None;
        }

        let frame = self.frames.entry((format, wanted)).or_insert_with_key(|(_, wanted)| {
            let wanted = wanted.iter().map(|&index| &tables[index]);
            let rows = wanted.clone().map(|table| table.rows).sum();
            let bytes = match format {
                MessageFormat::Json => encode_json(wanted),
                MessageFormat::Proto => encode_proto(wanted),
            };
            EncodedFrame { bytes: bytes.into(), rows }
        });
        Some(frame.clone())
    }
}

impl TableUpdate {
    /// Takes as many rows from the end of a batch as still fit, and counts the others as missed.
    fn push_last_rows(&mut self, batch: &RecordBatch, max_rows: usize) {
        let kept = max_rows.saturating_sub(self.rows as usize).min(batch.num_rows());
        let skipped = batch.num_rows() - kept;
        self.rows += kept as u64;
        self.missed += skipped as u64;
        if kept > 0 {
            self.batches.push(batch.slice(skipped, kept));
        }
    }

    /// Appends an object with the members `table`, `missed` and `rows`.
    fn write_json(&self, out: &mut Vec<u8>) {
        let object = json!({"table": self.name, "missed": self.missed}).to_string();
        let without_closing_brace = &object[..object.len() - 1];
        out.extend_from_slice(without_closing_brace.as_bytes());

        out.extend_from_slice(b",\"rows\":[");
        let rows_start = out.len();
        for batch in &self.batches {
            // Values that JSON cannot represent become null, so encoding does not fail.
            let Ok(mut encoder) = Encoder::new(Encoding::Lines, &batch.schema()) else { continue };
            let lines = encoder.put(batch).unwrap_or_default();
            for row in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
                if out.len() > rows_start {
                    out.push(b',');
                }
                out.extend_from_slice(row);
            }
        }
        out.extend_from_slice(b"]}");
    }
}

fn encode_json<'t>(tables: impl Iterator<Item = &'t TableUpdate>) -> Vec<u8> {
    let mut out = vec![b'['];
    for (index, table) in tables.enumerate() {
        if index > 0 {
            out.push(b',');
        }
        table.write_json(&mut out);
    }
    out.push(b']');
    out
}

fn encode_proto<'t>(tables: impl Iterator<Item = &'t TableUpdate>) -> Vec<u8> {
    let mut news = proto::News::default();
    for table in tables {
        for (index, batch) in table.batches.iter().enumerate() {
            news.tables.push(proto::Table {
                name: table.name.clone(),
                // The missed rows must be counted only once.
                missed: if index == 0 { table.missed } else { 0 },
                ..proto::Table::from_batch(batch)
            });
        }
    }
    news.encode_to_vec()
}
