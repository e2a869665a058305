//! What goes through the replicated log.

use std::fmt::Debug;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use tidewire_idl::Guid;
use tidewire_table::TableName;

use crate::catalog::TopicMeta;
use crate::catalog::tables::{Policy, Table};
use crate::engine::shared::Shared;
use crate::rows::batch::tags_of;

/// What one recorder has heard on the bus, and others maybe, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Captured {
    /// [`Samples`] of topics.
    Samples(Vec<u8>),
    /// A batch of rows that were samples.
    Rows {
        /// The rows.
        batch: Vec<u8>,
        /// Which samples they were.
        from: Vec<Span>,
    },
}

/// Samples of one writer that follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The writer's GUID.
    pub writer: [u8; 16],
    /// The first sequence number.
    pub first: u64,
    /// The last one.
    pub last: u64,
}

impl Span {
    /// One sample.
    pub fn of(writer: &Guid, sequence: u64) -> Self {
        Self { writer: writer.0, first: sequence, last: sequence }
    }
}

/// What tells a batch that is sent again from others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// The sender's text.
    pub text: String,
    /// The sum of what was sent, if it is known.
    #[serde(default)]
    pub body: Option<i64>,
}

/// What became of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Told {
    /// It is written.
    Written,
    /// Another with its key was written before: the sum of that one.
    Before(Option<i64>),
}

/// A change of databases, tables and topics, with names instead of the numbers that each store has for itself.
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

/// Some series of a table by their tags. There is none to delete from if the table is not there.
pub fn deletion(
    shared: &Shared,
    name: &TableName,
    series: &[u32],
    times: &RangeInclusive<i64>,
) -> Option<Change> {
    let known = shared.registry.find(name)?.series.read().clone();
    let (first, last) = (*times.start(), *times.end());
    Some(Change::Delete { table: name.into(), series: tags_of(&known, series), first, last })
}
