//! The data that a store hands to the replicated log, beside plain batches of
//! rows.
//!
//! Every replica has to understand it, so none of it has ids that are local to a store.

use std::fmt::Debug;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use tidewire_idl::Guid;
use tidewire_table::TableName;

use crate::catalog::{Policy, Table, TopicMeta};
use crate::engine::Shared;
use crate::rows::tags_of;

/// What one recorder has captured from the bus. Its peers may have captured it too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Captured {
    /// Encoded [`Samples`](super::Samples).
    Samples(Vec<u8>),
    /// A batch of rows that were converted from the samples `from`.
    Rows { batch: Vec<u8>, from: Vec<Span> },
}

/// Consecutive samples of one writer: its GUID, and an inclusive range of sequence numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    pub writer: [u8; 16],
    pub first: u64,
    pub last: u64,
}

impl Span {
    /// The span of one sample.
    pub fn of(writer: &Guid, sequence: u64) -> Self {
        Self { writer: writer.0, first: sequence, last: sequence }
    }
}

/// Identifies a batch across retries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotencyKey {
    /// The key as the client sent it.
    pub text: String,
    /// The checksum of the request's body, if known.
    #[serde(default)]
    pub body: Option<i64>,
}

/// The result of a write with an idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteOutcome {
    Written,
    /// A batch with this key was written before. The value is that batch's checksum.
    Before(Option<i64>),
}

/// A change of databases, tables or topics. It uses names, since ids differ between replicas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Change {
    CreateDatabase { name: String },
    SetPolicy { database: String, name: String, policy: Policy, default: bool },
    DropPolicy { database: String, name: String },
    DropDatabase { name: String },
    DropTable { table: Table },
    Delete { table: Table, series: Vec<Vec<(String, String)>>, first: i64, last: i64 },
    Topic { meta: Box<TopicMeta> },
}

/// The deletion of some series as a [`Change`], which names them by their tags. `None` if there is
/// no such table.
pub fn deletion(
    shared: &Shared,
    name: &TableName,
    series: &[u32],
    times: &RangeInclusive<i64>,
) -> Option<Change> {
    let all_series = shared.registry().find(name)?.series.read().clone();
    let (first, last) = times.clone().into_inner();
    Some(Change::Delete { table: name.into(), series: tags_of(&all_series, series), first, last })
}
