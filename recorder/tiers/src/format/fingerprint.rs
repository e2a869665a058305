//! A fingerprint of rows that does not depend on how they are batched.

use std::collections::BTreeMap;

use crc32fast::Hasher;
use tidewire_table::{Run, Table, Value};

/// Checksums of each column's values with their series and times.
#[derive(Clone, Debug, Default)]
pub struct Fingerprint {
    rows: (u64, Hasher),
    columns: BTreeMap<(String, u8), (u64, Hasher)>,
}

impl Fingerprint {
    /// Adds the rows that come next in the order of the series.
    pub fn add(&mut self, table: &Table, run: &Run) {
        let series = table.series.read();
        let mut tags: Vec<(usize, &str)> = series.tags().map(|name| &**name).enumerate().collect();
        tags.sort_by_key(|(_, name)| *name);
        let mut order: Vec<u32> = run.spans.iter().map(|span| span.series).collect();
        series.sort(&mut order);
        let all = i64::MIN..=i64::MAX;
        let mut places = Vec::with_capacity(run.len());
        for own in order {
            let mut name = Hasher::new();
            for (tag, text) in &tags {
                let value = series.value(own, *tag);
                if !value.is_empty() {
                    [text, "\0", value, "\0"].iter().for_each(|part| name.update(part.as_bytes()));
                }
            }
            let name = name.finalize().to_le_bytes();
            places.extend(run.rows(own, &all).map(|row| (name, row)));
        }
        self.rows.0 += places.len() as u64;
        for (name, row) in &places {
            put(&mut self.rows.1, *name, run.times[*row], &[]);
        }
        let schema = table.schema.read();
        for (number, cells) in &run.columns {
            let column = &schema.columns()[*number as usize];
            let key = (column.name.to_string(), column.kind as u8);
            let (count, sum) = self.columns.entry(key).or_default();
            for (name, row) in &places {
                let Some(value) = cells.get(*row) else { continue };
                *count += 1;
                let (time, mut plain) = (run.times[*row], [0; 8]);
                match value {
                    Value::Float(value) => plain = value.to_bits().to_le_bytes(),
                    Value::Integer(value) => plain = value.to_le_bytes(),
                    Value::Unsigned(value) => plain = value.to_le_bytes(),
                    Value::Boolean(value) => plain[0] = value.into(),
                    Value::Text(text) => {
                        put(sum, *name, time, &(text.len() as u64).to_le_bytes());
                        sum.update(text.as_bytes());
                        continue;
                    }
                }
                put(sum, *name, time, &plain);
            }
        }
    }

    pub fn rows(&self) -> u64 {
        self.rows.0
    }

    pub fn matches(&self, other: &Self) -> bool {
        let progress = |(count, sum): &(u64, Hasher)| (*count, sum.clone().finalize());
        let columns = |sum: &Self| -> Vec<_> {
            let some = sum.columns.iter().filter(|(_, own)| own.0 > 0);
            some.map(|(key, own)| (key.clone(), progress(own))).collect()
        };
        progress(&self.rows) == progress(&other.rows) && columns(self) == columns(other)
    }
}

fn put(sum: &mut Hasher, name: [u8; 4], time: i64, value: &[u8]) {
    let mut bytes = [0; 20];
    bytes[..4].copy_from_slice(&name);
    bytes[4..12].copy_from_slice(&time.to_le_bytes());
    bytes[12..12 + value.len()].copy_from_slice(value);
    sum.update(&bytes[..12 + value.len()]);
}
