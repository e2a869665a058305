//! RPCs between the recorders of a cluster, over TCP.
//!
//! A [`Peer`] sends a [`Request`], and the [`server`] of the other recorder sends a [`Response`].
//! Each is one [`frame`], which may also have a binary *payload*. A connection begins with a
//! [`handshake`].
//!
//! This file has the messages. Their serialised names are the wire format, which neighbouring
//! releases share: unknown fields are ignored, and an unknown request gets an error response.

mod frame;
pub mod fuzzing;
mod groups;
mod handshake;
mod peer;
mod server;
mod stream;

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use openraft::raft::{AppendEntriesResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};
use tidewire_store::StoreError;
use tidewire_store::correction::{LogPosition, last_position};
use tidewire_store::replication::shards::{GroupId, Service};
use tidewire_store::volumes::Item;

use crate::checksums::{ChecksumRequest, ChecksumResponse};
use crate::command::Applied;
use crate::correction::{CheckRequest, CheckVerdict};
use crate::file_shipping::Shipment;
use crate::raft::applied::AppliedState;
use crate::raft::{LogId, Vote};
use crate::snapshot::Purpose;

pub use groups::{Databases, GroupRequest, GroupResponse, Newcomer, SampleIds};
pub use handshake::{AddressChange, HandshakeError, Handshaker};
pub use peer::{PROBE_TIMEOUT, Peer, upgrade};
pub use server::{Handler, listen};
pub use stream::{Stream, Tls};

/// A failure that begins with this text means that the peer's release does not know the request.
/// Peers of other releases send and match it too.
const UNKNOWN_REQUEST: &str = "not known to this release";

/// An RPC request.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// AppendEntries. The payload has the entries that follow `before`, and `commit` is the
    /// leader's last committed one.
    Append { vote: Vote, before: Option<LogId>, commit: Option<LogId> },
    /// RequestVote.
    Vote(VoteRequest<u64>),
    /// The payload is a command for the leader.
    #[serde(rename = "Order")]
    Propose,
    /// Adds a recorder to the membership.
    Join { node: u64, address: String },
    /// Removes a recorder that has stopped for good.
    Leave { address: String },
    /// Asks for the recorder's [`NodeStatus`].
    #[serde(rename = "Tell")]
    Status,
    /// The failure detector's probe.
    #[serde(rename = "Live")]
    Heartbeat,
    /// Hands the connection over to [`Service::Tasks`]. It must be the first request, and has no
    /// response.
    #[serde(rename = "Visit")]
    Upgrade,
    /// Works like `Upgrade`, for any service.
    UpgradeTo { service: Service },
    /// Begins a snapshot of about `bytes`. `number` identifies the transfer.
    #[serde(rename = "Begin")]
    BeginSnapshot { vote: Vote, number: u64, bytes: u64 },
    /// The payload has the next bytes of one of the snapshot's files.
    #[serde(rename = "Piece")]
    SnapshotChunk { vote: Vote, number: u64, file: String },
    /// Ends the snapshot, which contains the log up to some entry.
    #[serde(rename = "End")]
    EndSnapshot {
        vote: Vote,
        number: u64,
        saved: Box<AppliedState>,
        #[serde(default)]
        purpose: Purpose,
    },
    /// The caller's files are damaged: it repeats this until it has received a snapshot.
    Heal { node: u64, address: String },
    /// Asks for a gossiped state, unless it has the digest `known`. It comes as the payload.
    Gossip { name: String, known: String },
    /// Returns when the recording's files have everything that the cluster has acknowledged.
    Flush,
    /// Lists the files of a volume, once the log is applied up to an index.
    #[serde(rename = "Lend")]
    ListVolume {
        volume: u64,
        #[serde(rename = "reached")]
        applied_index: u64,
        /// A backup cannot catch up with a later correction, so it names the one that it needs.
        #[serde(default)]
        exactly: Option<LastCorrection>,
    },
    /// Reads from a file that `ListVolume` has listed with this `size`.
    Read {
        volume: u64,
        file: u64,
        offset: u64,
        length: u64,
        #[serde(default)]
        size: Option<u64>,
    },
    /// Asks which of these volumes the recorder stores and is a replica of.
    Has { volumes: Vec<u64> },
    /// The payload has files of rows that the follower has in memory.
    #[serde(rename = "Packed")]
    ShipFiles(Box<Shipment>),
    /// A step in the comparison of the replicas.
    Checksum { round: u64, step: ChecksumRequest },
    /// Starts or polls the check of a correction on this replica.
    CheckCorrection(Box<CheckRequest>),
    /// A request that concerns a group as a whole. If `group` is set, the recorder must be in that
    /// one.
    Group { group: Option<GroupId>, request: Box<GroupRequest> },
}

/// An RPC response.
#[derive(Debug, Serialize, Deserialize)]
pub enum Response {
    Append(AppendEntriesResponse<u64>),
    Vote(VoteResponse<u64>),
    #[serde(rename = "Done")]
    Applied(Applied),
    Joined,
    Left,
    #[serde(rename = "Told")]
    Status(NodeStatus),
    /// The recorder's id on the bus, and the ids of the peers that it has lately declared dead.
    #[serde(rename = "Lives")]
    Alive {
        #[serde(rename = "called")]
        bus_id: String,
        #[serde(rename = "mourned")]
        dead_peers: Vec<String>,
    },
    /// The snapshot is accepted, unless the vote is higher than the sender's.
    #[serde(rename = "Taken")]
    Accepted {
        vote: Vote,
    },
    /// `items` is `None` if the recorder does not have the volume.
    #[serde(rename = "Lent")]
    VolumeFiles {
        items: Option<Vec<Item>>,
        #[serde(rename = "reached")]
        applied_index: u64,
        /// The files have had no correction after this entry. Earlier releases do not tell.
        #[serde(default)]
        last_correction: Option<u64>,
    },
    /// The request has succeeded. Its result, if it has one, is the payload.
    Bytes,
    Has {
        volumes: Vec<u64>,
    },
    /// Whether the follower accepted the files.
    #[serde(rename = "Packed")]
    Shipped {
        taken: bool,
    },
    Checksum(ChecksumResponse),
    Checked(CheckVerdict),
    Group(Box<GroupResponse>),
    Failed {
        what: String,
    },
}

/// A recorder's progress and disk usage.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The index of the last applied entry.
    pub applied: u64,
    /// The index of the last entry in the log.
    pub last: u64,
    /// Whether the store refuses writes, as it does on a full disk.
    pub full: bool,
    /// The address of the HTTP server.
    pub http: String,
    pub bytes_on_disk: u64,
    /// The free bytes on the disk.
    pub free: Option<u64>,
    /// Volumes of which it is a replica. `None` if its release has no volumes.
    pub volumes: Option<u64>,
    /// Volumes that it has yet to fetch or to offload.
    #[serde(default)]
    pub moving: u64,
    /// Files in which its scrub has found damage.
    #[serde(default)]
    pub damaged: u64,
    /// Some of its background work has failed at the last attempt.
    #[serde(default)]
    pub is_failing: bool,
    /// Whether it records topics. `None` if its release has no groups.
    #[serde(default)]
    pub records: Option<bool>,
    /// The time by which it would expire data, or `None` if its release does that without the log.
    #[serde(default)]
    pub time: Option<i64>,
    /// Whether its release applies corrections of history.
    #[serde(default)]
    pub corrects: bool,
    /// Its copies of volumes have had the deletions and corrections up to this entry.
    #[serde(default)]
    pub rewrites_needed_after: Option<u64>,
    /// The volumes of which it has a copy that is not up to date yet.
    #[serde(default)]
    pub restorable_volumes: BTreeSet<u64>,
}

/// The last correction that a recording has had, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastCorrection {
    position: Option<LogPosition>,
}

impl LastCorrection {
    pub fn of(recording: &Path) -> Result<Self, StoreError> {
        Ok(Self { position: last_position(recording)? })
    }
}

impl Response {
    /// The error for a response that the request does not expect.
    pub fn into_error(self) -> io::Error {
        io::Error::other(match self {
            Self::Failed { what } => what,
            other => format!("an unexpected response: {other:?}"),
        })
    }

    /// Returns why a request did not get the expected response.
    pub fn error_of(result: io::Result<Self>) -> io::Error {
        match result {
            Ok(response) => response.into_error(),
            Err(error) => error,
        }
    }

    /// Returns [`Self::error_of`] as a part of a message.
    pub fn error_text(result: io::Result<Self>) -> String {
        Self::error_of(result).to_string()
    }

    /// Whether the peer runs a release that does not know the request.
    pub fn is_unknown_request(&self) -> bool {
        matches!(self, Self::Failed { what } if what.starts_with(UNKNOWN_REQUEST))
    }
}
