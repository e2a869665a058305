//! Samples of line protocol, which are stored as rows of tables instead of byte for byte.
//!
//! Such a sample has the type `tidewire::line::Row`, and goes to the table with its topic's name.
//! The recorder collects these samples in a `buffer`, and `convert` turns them into a batch for the
//! store. [`store_rows`] does the same for callers that bypass the bus.

mod buffer;
mod convert;
mod quoted;

use std::collections::HashSet;

use tidewire_bus::TopicInfo;
use tidewire_idl::{Sample, TypeSupport};
use tidewire_store::{Store, StoreError, TableName};
use tidewire_types::line::{Field, Row};

pub(crate) use buffer::RowBuffer;
pub(crate) use convert::{RowError, RowSample, fill_batch};

/// Writes rows that have not come over the bus, each with the index of its table, and returns once
/// they are durable. The result has the reason for each row that can never be stored.
///
/// # Errors
/// The store takes no rows now. It may have taken some of them.
#[doc(hidden)]
pub fn store_rows(
    store: &Store,
    tables: &[TableName],
    samples: &[(usize, Sample)],
) -> Result<Vec<String>, StoreError> {
    let problems = append_rows(store, tables, samples)?;
    store.sync()?;
    Ok(problems)
}

/// Like [`store_rows`], but does not wait for the disk.
///
/// # Errors
/// Those of [`store_rows`].
#[doc(hidden)]
pub fn append_rows(
    store: &Store,
    tables: &[TableName],
    mut samples: &[(usize, Sample)],
) -> Result<Vec<String>, StoreError> {
    let mut problems = Vec::new();
    while !samples.is_empty() {
        let mut batch = store.batch();
        let mut on_error = |position: usize, error: RowError| {
            let (table, _) = samples[position];
            problems.push(format!("a row of `{}` is not stored: {error}", tables[table].name));
        };
        let taken = fill_batch(&mut batch, store, samples, |table| &tables[table], &mut on_error);

        let row_count = batch.len();
        match store.write(batch) {
            Ok(_) => {}
            Err(error @ StoreError::TooLarge { .. }) => {
                problems.extend(vec![error.to_string(); row_count]);
            }
            Err(error) => return Err(error),
        }
        samples = &samples[taken..];
    }
    Ok(problems)
}

/// Hides the writers that only repeat a topic's rows.
///
/// A participant that writes rows may publish them again as single fields, for other readers. The
/// recorder needs only the rows.
pub(crate) fn remove_duplicate_writers(topic: &mut TopicInfo) {
    let row_participants: HashSet<_> = topic
        .writers
        .iter()
        .filter(|writer| writer.type_name == Row::TYPE_NAME)
        .map(|writer| writer.guid.prefix())
        .collect();
    if row_participants.is_empty() {
        return;
    }

    topic.writers.retain(|writer| {
        let is_duplicate = writer.type_name == Field::TYPE_NAME
            && row_participants.contains(&writer.guid.prefix());
        !is_duplicate
    });

    // The topic may have had the type of a writer that is hidden now.
    if let Some(first) = topic.writers.first() {
        topic.type_name.clone_from(&first.type_name);
        topic.keyed = first.guid.is_keyed();
    }
}
