//! Fuzzes the two stored forms of a table's rows: a *batch* in the journal, and a *part*, which is
//! a file of blocks, their directory and a trailer.

use std::io::Write;
use std::sync::Arc;

use tidewire_table::part::{Cache, Part, PartWriter};
use tidewire_table::{Batch, Registry, Run, Table, TableName, Value, wire};

use crate::input::Input;
use crate::memory::{PCO_ALLOWANCE, bounded};
use crate::random::Dice;

/// The trailer has the directory's offset, length and checksum, and then a magic number.
const TRAILER_BYTES: usize = 24;
const TRAILER_MAGIC_OFFSET: usize = 16;

/// A corrupt directory may declare any number of blocks and columns. Only so many are read.
const MAX_READ: usize = 100;

/// Random rows round-trip through a batch; a corrupt batch is decoded or rejected.
pub fn batches(data: &[u8]) {
    let mut input = Input::new(data);
    let runs = rows(&mut input);
    let mut bytes = Vec::new();
    wire::put(&mut bytes, &runs);
    let decoded = wire::get(&bytes, &Registry::default()).expect("what was written");
    assert!(runs.iter().map(|(_, run)| run.len()).eq(decoded.iter().map(|(_, run)| run.len())));

    corrupt(&mut bytes, &mut input);
    bounded(bytes.len() + PCO_ALLOWANCE, || drop(wire::get(&bytes, &Registry::default())));
}

/// A part whose directory is corrupt, but has a valid checksum, is read or rejected.
pub fn files(data: &[u8]) {
    let mut input = Input::new(data);
    let mut writer = PartWriter::new(input.next(), vec![input.next() >> 1]);
    for (table, run) in rows(&mut input) {
        writer.write(&table, &run);
    }
    let mut bytes = writer.finish().bytes;
    corrupt_directory(&mut bytes, &mut input);

    let mut file = tempfile::NamedTempFile::new().expect("a folder for temporary files");
    file.write_all(&bytes).expect("a small file can be written");
    bounded(bytes.len() * 16 + PCO_ALLOWANCE, || {
        let cache = Arc::new(Cache::new(0));
        let Ok(part) = Part::open(file.path(), 1, &Registry::default(), cache) else { return };
        for table in part.tables() {
            for block in 0..table.blocks().min(MAX_READ) {
                let _ = table.block_rows(block);
                for column in table.columns().iter().take(MAX_READ) {
                    let _ = table.cells(block, *column);
                }
            }
        }
    });
}

fn corrupt_directory(file: &mut Vec<u8>, input: &mut Input<'_>) {
    let trailer = file.split_off(file.len() - TRAILER_BYTES);
    let offset = u64::from_le_bytes(*trailer.first_chunk().expect("8 bytes"));
    let mut directory = file.split_off(offset as usize);
    corrupt(&mut directory, input);

    file.extend(&directory);
    file.extend(offset.to_le_bytes());
    file.extend((directory.len() as u32).to_le_bytes());
    file.extend(crc32fast::hash(&directory).to_le_bytes());
    file.extend(&trailer[TRAILER_MAGIC_OFFSET..]);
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
        let offset = input.below(bytes.len().max(1));
        match input.below(4) {
            0 => bytes.truncate(offset),
            1 if !bytes.is_empty() => bytes[offset] = [0, 1, 5, 0xff][input.below(4)],
            2 if !bytes.is_empty() => bytes[offset] = input.next() as u8,
            _ => {
                let noise = input.bytes(12).to_vec();
                bytes.splice(offset..offset, noise);
            }
        }
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    (0..4u8)
        .map(|seed| (0..240u8).map(|i| i.wrapping_mul(37).wrapping_add(seed * 11)).collect())
        .collect()
}
