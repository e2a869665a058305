//! The messages between a query and the workers of a sharded cluster's replica groups.
//!
//! A query first opens a snapshot on one recorder of a group, and gets a *session* number for it.
//! SQL then calls [`SnapshotCall::Plan`] and streams the plan's partitions with
//! [`WorkerRequest::Read`]. InfluxQL calls [`SnapshotCall::Series`] and fetches rows with
//! [`SnapshotCall::Page`].
//!
//! Each [`WorkerRequest`] but `Close` is answered by a [`WorkerReply`]. They are encoded with
//! postcard, so variants may only be appended.

use serde::{Deserialize, Serialize};
use tidewire_store::replication::shards::{GroupId, TagValues};

use super::description::{GroupDescription, TableDefinition};
use super::page::PageRequest;
use crate::source::{Extent, TableId};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum WorkerRequest {
    /// Pins a snapshot with the log up to `position`, until `Close` or the end of this connection.
    /// The reply is [`OpenedSnapshot`].
    Open {
        group: GroupId,
        /// The version of the shard map that the query uses.
        version: u64,
        position: u64,
        /// The digest of the group's description that the query already has.
        digest: Option<u64>,
    },
    Close,
    /// Uses a snapshot, on any connection. The reply has [`SessionNotes`] after its value.
    Call {
        session: u64,
        call: SnapshotCall,
    },
    /// Streams a partition of a planned scan, as [`ScanMessage`] replies.
    Read {
        session: u64,
        plan: usize,
        partition: usize,
        batch_rows: usize,
        top: Option<RemoteTopK>,
    },
    /// The rest of the connection is the gRPC of datafusion-distributed.
    Tasks,
    /// The rest of the connection has replies with lists of [`FeedChange`], at least one each
    /// second.
    Changes {
        group: GroupId,
    },
}

/// A request that a replica group answers from its snapshot, with a single reply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum SnapshotCall {
    /// Returns `()`, and so only the [`SessionNotes`] that come with every reply.
    Notes,
    /// Returns `Vec<TopicCounts>`.
    Topics,
    /// Returns a [`ShareSummary`].
    Summary(TableId),
    /// Returns an [`Extent`].
    Extent(TableId),
    /// Returns where a table ends, as `Option<i64>`. Without a table it is the time of the last
    /// sample.
    EndTime { table: Option<TableId>, now: i64 },
    /// Returns `Vec<Coverage>`.
    Rollups(DefinedTable),
    /// Plans a SQL scan, and returns [`RemotePlan`]. The filters are in DataFusion's protobuf form.
    Plan {
        table: DefinedTable,
        projection: Vec<usize>,
        filters: Vec<Vec<u8>>,
        limit: Option<usize>,
    },
    /// Opens a table for reading by series, and returns a [`SeriesList`].
    Series(SeriesRequest),
    /// Returns `Vec<SeriesPage>`, for as many of the leading `series` as fit, and at least one.
    Page { reader: usize, request: PageRequest, series: Vec<usize> },
    /// Returns `()`. Its notes warn if rows of the scan have expired.
    Miss { reader: usize, request: PageRequest, series: Vec<usize> },
}

pub(crate) type WorkerReply<T> = Result<T, WorkerFailure>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum WorkerFailure {
    /// The recorder has another version of the map.
    OtherMap,
    /// Another replica, or another attempt, may succeed.
    Unavailable(String),
    /// The query is at fault.
    Invalid(String),
}

/// A table with the columns that it has in all groups together.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DefinedTable {
    pub id: TableId,
    pub definition: TableDefinition,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct OpenedSnapshot {
    pub session: u64,
    /// The last log entry that the snapshot may have.
    pub position: u64,
    pub digest: u64,
    /// `None` if the request had its digest.
    pub description: Option<GroupDescription>,
}

/// The diagnostics of a session so far.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SessionNotes {
    pub damaged: Vec<String>,
    pub warnings: Vec<String>,
    /// The warnings about single tables.
    pub of_tables: Vec<(TableId, String)>,
}

/// What one group has of a topic.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TopicCounts {
    pub name: String,
    pub samples: u64,
    /// The data samples among them, which are the topic's rows.
    pub alive: u64,
    pub bytes: u64,
    pub times: Option<(i64, i64)>,
    pub points: Vec<String>,
}

/// A group's part of a line of `SHOW TABLES`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ShareSummary {
    pub type_name: Option<String>,
    /// The row count, or the damage that prevents counting.
    pub rows: Result<u64, RemoteDamage>,
    pub bytes: Option<u64>,
    pub times: Option<(i64, i64)>,
    pub points: Option<String>,
    pub was_written: bool,
}

/// Damage that a worker has met. It travels as its message alone.
#[derive(Clone, Debug, Serialize, Deserialize, thiserror::Error)]
#[error("{0}")]
#[serde(transparent)]
pub(crate) struct RemoteDamage(pub String);

/// A scan that a worker keeps ready.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RemotePlan {
    /// The number by which [`WorkerRequest::Read`] refers to the scan.
    pub plan: usize,
    pub partitions: usize,
    /// How many partitions the recorder can read at once.
    pub threads: usize,
    pub extent: Option<Extent>,
    /// The first time, the last time and the approximate row count of some parts.
    pub estimate: Vec<(i64, i64, u64)>,
}

/// A sort with a limit, described by its first key. A worker may leave out rows beyond the limit.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct RemoteTopK {
    pub column: usize,
    pub is_time: bool,
    pub descending: bool,
    pub nulls_first: bool,
    pub rows: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ScanMessage {
    /// The next frame is an Arrow IPC stream with one batch.
    Batch,
    End(SessionNotes),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SeriesRequest {
    pub table: DefinedTable,
    pub times: (i64, i64),
    pub conditions: TagValues,
    pub with_rollups: bool,
    /// How many bytes the reader may prefetch.
    pub memory: usize,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SeriesList {
    /// The number by which [`SnapshotCall::Page`] and [`SnapshotCall::Miss`] refer to the open
    /// table.
    pub reader: usize,
    /// The number of each series in that reader, and its values of the definition's tags.
    pub series: Vec<(usize, Vec<String>)>,
}

/// An event of a group's feed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum FeedChange {
    /// Rows of a table, in the encoding of the journal.
    Rows(Vec<u8>),
    /// A topic's description as JSON. Samples refer to it by its position among these events.
    Topic(String),
    Sample(ChangedSample),
    /// The number of rows and samples that were left out.
    Lost(u64),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ChangedSample {
    pub topic: usize,
    pub source_time: i64,
    pub reception_time: i64,
    pub writer: [u8; 16],
    pub sequence: u64,
    pub key: [u8; 16],
    pub state: u8,
    pub point: String,
    pub payload: Vec<u8>,
}

impl WorkerFailure {
    pub fn unavailable(error: impl ToString) -> Self {
        Self::Unavailable(error.to_string())
    }
}
