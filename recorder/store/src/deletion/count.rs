//! How many rows or samples a deletion would remove.

use std::ops::ControlFlow;

use tidewire_table::{TableName, Want};

use super::keys::SampleFilter;
use super::matching;
use super::predicate::{Deletion, Predicate};
use crate::base::StoreError;
use crate::reader::StoreReader;
use crate::reader::scan::Scan;
use crate::rows::table_error;

impl Deletion {
    /// The rows of one table, or samples of one topic, that have its times and pass its condition.
    ///
    /// # Errors
    /// A file cannot be read, or a regular expression is wrong.
    pub fn count(
        &self,
        reader: &StoreReader,
        (table, is_topic): (&TableName, bool),
    ) -> Result<u64, StoreError> {
        let predicate = Predicate::new(self)?;
        if is_topic {
            samples(reader, &table.name, &predicate)
        } else {
            rows(reader, table, &predicate)
        }
    }
}

fn rows(
    reader: &StoreReader,
    table: &TableName,
    predicate: &Predicate<'_>,
) -> Result<u64, StoreError> {
    let (times, mut count) = (predicate.deletion.times(), 0);
    let Some(view) = reader.tables().view(table, &times)? else { return Ok(0) };
    let series = matching(&view, predicate, &times);
    let read = view.read(&Want { times, ..Want::new(&series, &[]) }, &mut |_, piece| {
        count += piece.rows.len() as u64;
        ControlFlow::Continue(())
    });
    read.map(|_| count).map_err(table_error)
}

fn samples(
    reader: &StoreReader,
    topic: &str,
    predicate: &Predicate<'_>,
) -> Result<u64, StoreError> {
    let (deletion, filter) = (predicate.deletion, SampleFilter::new(predicate));
    let scan = Scan {
        start: Some(deletion.first),
        end: deletion.last.checked_add(1),
        ..Scan::topic(topic)
    };
    let mut count = 0;
    for chunk in reader.scan(&scan)? {
        let chunk = chunk?;
        count += if !deletion.condition.is_empty() {
            let samples = chunk.samples()?;
            samples
                .iter()
                .filter(|it| filter.holds(chunk.topic(), chunk.point(), &it.payload))
                .count()
        } else if chunk.is_whole() {
            chunk.header().count as usize
        } else {
            chunk.times()?.iter().filter(|time| deletion.times().contains(time)).count()
        };
    }
    Ok(count as u64)
}
