//! Runs the reader of any format over bytes, and returns its rows as sorted text that tests and
//! fuzzing can compare.

use std::sync::Arc;

use tidewire_points::{Format, Heads, Reader, Report, Target};
use tidewire_table::{Batch, Registry};

/// The time of points that have none.
pub const NOW: i64 = 7;

/// Older points are beyond the retention policy.
const OLDEST_NS: i64 = -5_000_000_000;

/// Writes each row as `table,tag=value time field=Kind(value)`. Rows, tags and fields are sorted.
pub fn shown(batch: Batch) -> Vec<String> {
    let mut rows = Vec::new();
    for (table, run) in batch.into_runs() {
        let series = table.series.read();
        let schema = table.schema.read();
        for span in &run.spans {
            let mut tags: Vec<String> = (series.tags().enumerate())
                .map(|(tag, name)| format!(",{name}={}", series.value(span.series, tag)))
                .filter(|tag| !tag.ends_with('='))
                .collect();
            tags.sort();
            let head = format!("{}{}", table.name, tags.concat());

            for row in span.rows() {
                let mut values: Vec<String> = (run.columns.iter())
                    .filter_map(|(column, cells)| {
                        let name = &schema.columns()[*column as usize].name;
                        Some(format!(" {name}={:?}", cells.get(row)?))
                    })
                    .collect();
                values.sort();
                rows.push(format!("{head} {}{}", run.times[row], values.concat()));
            }
        }
    }
    rows.sort();
    rows
}

/// Reads bytes as if they arrived in pieces, and starts a new batch whenever one is full.
pub fn read_all(
    format: &Format,
    registry: &Arc<Registry>,
    heads: &Heads,
    bytes: &[u8],
    mut next_piece_len: impl FnMut() -> usize,
) -> (Vec<String>, Report) {
    let target = Target { now: NOW, since: OLDEST_NS, ..Target::default() };
    let new_batch = || Batch::new(registry.clone());
    let mut reader = Reader::new(format, heads, new_batch(), target);

    let mut rows = Vec::new();
    let mut consumed = 0;
    let mut arrived = 0;
    loop {
        arrived = (arrived + next_piece_len()).min(bytes.len());
        let is_last = arrived == bytes.len();
        consumed += reader.read(&bytes[consumed..arrived], is_last);
        while reader.is_full() {
            rows.extend(shown(reader.take(new_batch())));
            consumed += reader.read(&bytes[consumed..arrived], is_last);
        }
        if is_last {
            break;
        }
    }

    let (batch, report) = reader.end();
    rows.extend(shown(batch));
    rows.sort();
    (rows, report)
}
