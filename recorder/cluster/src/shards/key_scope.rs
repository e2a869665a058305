//! Which rows of a request were stored under its Idempotency-Key.
//!
//! Each group stores its own part of a request. When the owners change, a retry is divided
//! differently, and a group may get rows that it or another group has stored already together with
//! rows that no group has. The scopes of the keys tell them apart.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_store::StoreError;
use tidewire_store::replication::encode_runs;
use tidewire_store::replication::shards::{Epochs, GroupId};
use tidewire_table::{Registry, wire};

use super::load::Load;
use super::slots::SlotCache;

/// The rows that one key stands for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyScope {
    /// The times of the request's first and last row. The key moves with the rows between them.
    pub first: i64,
    pub last: i64,
    /// A [`Division`] as JSON, which only a retry needs to parse. It is empty if the request was
    /// not divided.
    pub division: Arc<str>,
}

/// How a request was divided, and whose part was stored.
#[derive(Serialize, Deserialize)]
struct Division {
    owners: Epochs,
    group: GroupId,
}

impl KeyScope {
    /// Returns the scope of a request that one group has stored in full.
    pub fn whole_request((first, last): (i64, i64)) -> Self {
        Self { first, last, division: "".into() }
    }

    /// Returns the scope of the rows of a request that `group` owns under `owners`.
    pub fn part_of_request((first, last): (i64, i64), owners: &Epochs, group: GroupId) -> Self {
        let division = Division { owners: owners.around(&(first..=last)), group };
        let division = serde_json::to_string(&division).expect("plain data with string keys");
        Self { first, last, division: division.into() }
    }

    /// Removes the rows in this scope from an encoded batch. The result is empty if no row is left.
    pub fn remove_from(&self, batch: &[u8]) -> Result<Vec<u8>, StoreError> {
        // The scope of an undivided request has all its rows.
        if self.division.is_empty() || batch.is_empty() {
            return Ok(Vec::new());
        }
        let Ok(Division { owners, group }) = serde_json::from_str(&self.division) else {
            // Storing a row twice is better than losing it.
            return Ok(batch.to_vec());
        };

        // Dividing the retry by the owners of that time finds the part that was stored.
        let runs = wire::get(batch, &Registry::default())
            .map_err(|what| StoreError::Option { option: "batch", what: what.into() })?;
        let mut parts = Load::Rows(runs).split(&owners, group, &SlotCache::default());
        parts.remove(&group);

        let mut rest = Vec::new();
        for part in parts.into_values() {
            if let Load::Rows(runs) = part {
                rest.extend(runs);
            }
        }
        if rest.is_empty() { Ok(Vec::new()) } else { encode_runs(&rest) }
    }
}
