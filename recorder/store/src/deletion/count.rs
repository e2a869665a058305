//! Counts the rows or samples that a deletion would remove, without changing anything.

use std::ops::{ControlFlow, RangeInclusive};

use tidewire_table::{DATABASE, POLICY, ReadRequest, TableName, TableView};

use super::keys::SampleFilter;
use super::predicate::{Deletion, Predicate};
use crate::base::StoreError;
use crate::index::Rollup;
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
            count_samples(reader, &table.name, &predicate)
        } else {
            count_rows(reader, table, &predicate)
        }
    }

    /// The rows and samples that it selects in all its targets, without the windows of rollups.
    #[doc(hidden)]
    pub fn count_all(&self, reader: &StoreReader) -> Result<u64, StoreError> {
        let predicate = Predicate::new(self)?;
        let tables = reader.tables();
        let catalog = tables.catalog();
        let topic_policy = catalog.databases.get(DATABASE).map_or(POLICY, |own| &own.default);

        let mut count = 0;
        for table in catalog.tables_of(&self.database).filter(|table| !Rollup::is_one(table)) {
            if predicate.target(table, false, topic_policy).is_some() {
                count += count_rows(reader, table, &predicate)?;
            }
        }
        for topic in reader.topics() {
            let name = &topic.meta.name;
            if predicate.target(&TableName::new(name), true, topic_policy).is_some() {
                count += count_samples(reader, name, &predicate)?;
            }
        }
        Ok(count)
    }
}

fn count_rows(
    reader: &StoreReader,
    table: &TableName,
    predicate: &Predicate<'_>,
) -> Result<u64, StoreError> {
    let times = predicate.deletion.times();
    let Some(view) = reader.tables().view(table, &times)? else { return Ok(0) };
    let series = predicate.matching_series(&view, &times);
    count_in_view(&view, &series, times)
}

/// The number of rows that some series have in a time range. It reads no field.
pub(super) fn count_in_view(
    view: &TableView,
    series: &[u32],
    times: RangeInclusive<i64>,
) -> Result<u64, StoreError> {
    let mut count = 0;
    let read =
        view.read(&ReadRequest { times, ..ReadRequest::new(series, &[]) }, &mut |_, piece| {
            count += piece.rows.len() as u64;
            ControlFlow::Continue(())
        });
    read.map_err(table_error)?;
    Ok(count)
}

fn count_samples(
    reader: &StoreReader,
    topic: &str,
    predicate: &Predicate<'_>,
) -> Result<u64, StoreError> {
    let deletion = predicate.deletion;
    let filter = SampleFilter::new(predicate);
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
                .filter(|sample| filter.holds(chunk.topic(), chunk.point(), &sample.payload))
                .count()
        } else if chunk.is_whole() {
            // The scan's times include the whole block, so nothing has to be decoded.
            chunk.header().count as usize
        } else {
            chunk.times()?.iter().filter(|time| deletion.times().contains(time)).count()
        };
    }
    Ok(count as u64)
}
