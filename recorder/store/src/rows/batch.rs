//! Batches of rows as bytes, for the journal and for replication.

use std::sync::Arc;

use tidewire_table::{Batch, Run, Series, Table, wire};

use crate::base::StoreError;
use crate::journal::record::{MAX_BODY, PREFIX, rows_len};

/// Encodes a batch and returns the bytes with its rows. `None` if it is empty.
pub fn encode(batch: Batch) -> Result<Option<Encoded>, StoreError> {
    let runs = batch.into_runs();
    if runs.iter().all(|(_, run)| run.is_empty()) {
        return Ok(None);
    }
    Ok(Some((encode_runs(&runs)?, runs)))
}

pub fn encode_runs(runs: &[(Arc<Table>, Run)]) -> Result<Vec<u8>, StoreError> {
    let mut bytes = Vec::new();
    wire::put(&mut bytes, runs);
    let len = rows_len(bytes.len());
    if len - PREFIX > MAX_BODY {
        return Err(StoreError::TooLarge { bytes: len, max: MAX_BODY });
    }
    Ok(bytes)
}

type Encoded = (Vec<u8>, Vec<(Arc<Table>, Run)>);

/// Encodes a batch for replication.
pub fn to_bytes(batch: Batch) -> Result<Option<Vec<u8>>, StoreError> {
    Ok(encode(batch)?.map(|(bytes, _)| bytes))
}

pub fn invalid_batch(what: &'static str) -> StoreError {
    StoreError::Option { option: "batch", what: what.into() }
}

/// The tags of the series with these ids.
pub fn tags_of(known: &Series, series: &[u32]) -> Vec<Vec<(String, String)>> {
    let tags = |series: &u32| {
        let tags = known.tags().enumerate();
        let tags = tags.map(|(at, tag)| (tag.to_string(), known.value(*series, at).to_owned()));
        tags.filter(|(_, value)| !value.is_empty()).collect()
    };
    series.iter().filter(|series| (**series as usize) < known.len()).map(tags).collect()
}
