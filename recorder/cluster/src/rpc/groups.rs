//! RPCs between the groups of a sharded cluster. Serialised names are the wire format.
//!
//! Any recorder of a group responds to a request, unless it is marked as one to the group's leader,
//! or to the *coordinator*, the leader that changes the shard map. A *captor* is the group whose
//! job it is to take a sample from the bus.

use std::collections::{BTreeMap, HashSet};

use serde::{Deserialize, Serialize};
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::checksum::GroupComparison;
use tidewire_store::replication::shards::{Epochs, GroupChange, GroupId, GroupStatus, ShardMap};
use tidewire_store::replication::{Span, Table};
use tidewire_store::tables::Database;

use crate::command::InstanceEnd;
use crate::correction::{CheckRequest, CheckVerdict};
use crate::shards::tickets::UnfinishedStatement;

/// Databases with their retention policies, by name.
pub type Databases = BTreeMap<String, Database>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum GroupRequest {
    /// Finds the group that a recorder is to join, or has it created.
    Find(Newcomer),
    /// The shard map, if it is newer than this version.
    Map { version: u64 },
    /// The group's members, size and write rate.
    Status,
    /// Starts or polls the copy of the rows that this group loses in the move of a version of the
    /// map.
    Copy { version: u64, starts: bool },
    /// The stored columns of some fields of a table.
    Columns { table: Table, fields: HashSet<String> },
    /// Starts or polls the check of a correction on all replicas of the group.
    CheckCorrection(CheckRequest),
    /// To a leader: why the map does not change.
    Problem,
    /// To a leader: the time ranges and row counts of its files.
    Extents,
    /// To a leader: returns once the rollups that a deletion keeps are built.
    PrepareDeletion(Deletion),
    /// To a leader: for each of these sets of samples, whether its recorders have captured all.
    Seen(Vec<SampleIds>),
    /// To a leader: `Pending` while it has samples on standby that this captor has not confirmed
    /// within this time.
    Unconfirmed { captor: GroupId, age: std::time::Duration },
    /// To a leader: the payload has samples that its recorders have missed, or the rows made `from`
    /// them.
    Offer { from: Option<Vec<Span>> },
    /// To a leader: what it has of the part of a restore in the payload, once it has applied an
    /// entry.
    Stored { after: u64 },
    /// To a leader: starts or polls a comparison of its replicas.
    Compare { request: u64 },
    /// To the coordinator: the statements that some group may lack.
    UnfinishedStatements,
    /// To the coordinator: creates a group.
    Add(Newcomer),
    /// To the coordinator: a leader reports its group, and gets the databases and retention
    /// policies.
    Report { group: GroupId, nodes: Vec<String>, records: bool },
    /// To the coordinator: drains or removes a group.
    Change(GroupChange),
}

#[derive(Debug, Serialize, Deserialize)]
pub enum GroupResponse {
    Done,
    /// The recorder joins one of `nodes`.
    Members {
        group: String,
        nodes: Vec<String>,
        map: Option<ShardMap>,
    },
    /// The recorder is the first one of its group.
    Founded {
        group: GroupId,
        map: ShardMap,
        databases: Databases,
    },
    /// `applied` is the version in this recorder's log.
    Map {
        applied: u64,
        newer: Option<ShardMap>,
        /// All members of its group apply [tickets](crate::shards::tickets).
        #[serde(default)]
        applies_tickets: bool,
    },
    Databases(Databases),
    Status(GroupStatus),
    Problem(Option<String>),
    /// The name of each column, and its kind as files number it.
    Columns(Vec<(String, u8)>),
    /// The first time, the last time and the row count of each file.
    Extents(Vec<(i64, i64, u64)>),
    /// It is not done yet: ask again.
    Pending,
    /// Whether the group has each item of a `Seen` or `Stored` request.
    Seen(Vec<bool>),
    Compared(GroupComparison),
    UnfinishedStatements(Vec<UnfinishedStatement>),
    Checked(CheckVerdict),
    /// An error that no other recorder of the group would change.
    Refused(String),
}

/// A recorder that is joining.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Newcomer {
    /// The group to join. `None` stands for the group of the recorder that is asked.
    pub group: Option<String>,
    pub node: u64,
    pub address: String,
    /// Whether the recorder records topics.
    pub records: bool,
    /// The recorder may become a group's first, since it has no shard map in its log, and no peers.
    pub may_found: bool,
    /// The owners in the backup from which its folder was restored.
    pub restored: Option<Epochs>,
}

/// Identifies samples of the bus.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SampleIds {
    /// Ranges of sequence numbers, each of one writer.
    pub spans: Vec<Span>,
    /// The samples that have no sequence number.
    pub ends: Vec<InstanceEnd>,
}

impl GroupResponse {
    /// The error for a response that the request does not expect.
    pub fn into_error(self) -> String {
        match self {
            Self::Refused(what) => what,
            other => format!("an unexpected response: {other:?}"),
        }
    }
}
