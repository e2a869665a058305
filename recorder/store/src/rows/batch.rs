//! Batches of rows as bytes, for the journal and for replication.
//!
//! A batch is one write. It has a [`Run`], rows that are sorted by series and time, for each table.

use std::sync::Arc;

use tidewire_table::{Batch, Run, Series, Table, wire};

use crate::base::StoreError;
use crate::journal::record::{MAX_BODY, PREFIX, rows_len};

/// The bytes of a batch, and the runs that they hold.
type EncodedBatch = (Vec<u8>, Vec<(Arc<Table>, Run)>);

/// Encodes a batch and returns the bytes with its rows, or `None` if it is empty.
pub fn encode(batch: Batch) -> Result<Option<EncodedBatch>, StoreError> {
    let runs = batch.into_runs();
    if runs.iter().all(|(_, run)| run.is_empty()) {
        return Ok(None);
    }
    Ok(Some((encode_runs(&runs)?, runs)))
}

/// Encodes runs as a batch. Fails if that does not fit into one journal record.
pub fn encode_runs(runs: &[(Arc<Table>, Run)]) -> Result<Vec<u8>, StoreError> {
    let mut bytes = Vec::new();
    wire::put(&mut bytes, runs);

    let record_bytes = rows_len(bytes.len());
    if record_bytes - PREFIX > MAX_BODY {
        return Err(StoreError::TooLarge { bytes: record_bytes, max: MAX_BODY });
    }
    Ok(bytes)
}

/// Encodes a batch for replication.
pub fn to_bytes(batch: Batch) -> Result<Option<Vec<u8>>, StoreError> {
    Ok(encode(batch)?.map(|(bytes, _)| bytes))
}

/// The error for bytes that cannot be decoded as a batch.
pub fn invalid_batch(what: &'static str) -> StoreError {
    StoreError::Option { option: "batch", what: what.into() }
}

/// The names and values of the tags of some series. Unknown ids are left out.
pub fn tags_of(known: &Series, series: &[u32]) -> Vec<Vec<(String, String)>> {
    let valid = series.iter().filter(|&&id| (id as usize) < known.len());
    valid.map(|&id| tags_of_one(known, id)).collect()
}

fn tags_of_one(known: &Series, id: u32) -> Vec<(String, String)> {
    let mut tags = Vec::new();
    for (index, name) in known.tags().enumerate() {
        // An empty value means that the series does not have the tag.
        let value = known.value(id, index);
        if !value.is_empty() {
            tags.push((name.to_string(), value.to_owned()));
        }
    }
    tags
}
