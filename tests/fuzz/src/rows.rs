//! Rows of tables: batches in the journal, and files of blocks.

use std::io::Write;
use std::sync::Arc;

use tidewire_table::part::{Cache, Part, PartWriter};
use tidewire_table::{Batch, Registry, Run, Table, TableName, Value, wire};

use crate::input::Input;
use crate::memory::{FACTOR, bounded};
use crate::random::Dice;

/// What pco 1.1 allocates for a column that declares the largest lookback it accepts.
const LOOK_BACK: usize = 8 << 24;

/// Random rows round-trip through a batch; a corrupt batch is decoded or rejected.
pub fn batches(data: &[u8]) {
    let mut input = Input::new(data);
    let runs = rows(&mut input);
    let mut bytes = Vec::new();
    wire::put(&mut bytes, &runs);
    let back = wire::get(&bytes, &Registry::default()).expect("what was written");
    assert!(runs.iter().map(|(_, run)| run.len()).eq(back.iter().map(|(_, run)| run.len())));
    corrupt(&mut bytes, &mut input);
    bounded(bytes.len() + LOOK_BACK / FACTOR, || drop(wire::get(&bytes, &Registry::default())));
}

/// The same for a file with valid checksums.
pub fn files(data: &[u8]) {
    let mut input = Input::new(data);
    let mut writer = PartWriter::new(input.next(), vec![input.next() >> 1]);
    for (table, run) in rows(&mut input) {
        writer.write(&table, &run);
    }
    let mut bytes = writer.finish().bytes;
    let trailer = bytes.split_off(bytes.len() - 24);
    let offset = u64::from_le_bytes(trailer[..8].try_into().expect("8 bytes")) as usize;
    let mut directory = bytes.split_off(offset);
    corrupt(&mut directory, &mut input);
    bytes.extend_from_slice(&directory);
    bytes.extend_from_slice(&(offset as u64).to_le_bytes());
    bytes.extend_from_slice(&(directory.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&crc32fast::hash(&directory).to_le_bytes());
    bytes.extend_from_slice(&trailer[16..]);
    let mut file = tempfile::NamedTempFile::new().expect("a folder for temporary files");
    file.write_all(&bytes).expect("a small file can be written");
    bounded(bytes.len() * 16 + LOOK_BACK / FACTOR, || {
        let cache = Arc::new(Cache::new(0));
        let Ok(part) = Part::open(file.path(), 1, &Registry::default(), cache) else { return };
        for table in part.tables() {
            for block in 0..table.blocks().min(100) {
                let _ = table.block_rows(block);
                for column in table.columns().iter().take(100) {
                    let _ = table.cells(block, *column);
                }
            }
        }
    });
}

fn rows(input: &mut Input<'_>) -> Vec<(Arc<Table>, Run)> {
    let mut batch = Batch::new(Arc::default());
    for _ in 0..input.below(60) {
        let rows = batch.rows(&TableName::new(["a", "b"][input.below(2)]));
        let host = ["", "x", "yy", "ü"][input.below(4)];
        let series = rows.series([("host", host)]);
        for field in ["f", "g", "h"].into_iter().take(1 + input.below(3)) {
            let value = match input.below(6) {
                0 => Value::Float(f64::from_bits(input.next())),
                1 => Value::Float(input.below(50) as f64 / 4.0),
                2 => Value::Integer(input.next() as i64),
                3 => Value::Unsigned(input.next()),
                4 => Value::Boolean(input.chance(2)),
                _ => Value::Text(host),
            };
            let column = rows.column(field, value.kind());
            rows.set(column, value);
        }
        rows.end(series, input.below(1000) as i64 * 1_000_000_000);
    }
    batch.into_runs()
}

fn corrupt(bytes: &mut Vec<u8>, input: &mut Input<'_>) {
    for _ in 0..1 + input.below(4) {
        let at = input.below(bytes.len().max(1));
        match input.below(4) {
            0 => bytes.truncate(at),
            1 if !bytes.is_empty() => bytes[at] = [0, 1, 5, 0xff][input.below(4)],
            2 if !bytes.is_empty() => bytes[at] = input.next() as u8,
            _ => {
                let noise = input.bytes(12).to_vec();
                bytes.splice(at.min(bytes.len())..at.min(bytes.len()), noise);
            }
        }
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    (0..4u8)
        .map(|seed| (0..240u8).map(|i| i.wrapping_mul(37).wrapping_add(seed * 11)).collect())
        .collect()
}
