//! RPCs between the recorders of a cluster, over TCP.
//!
//! After the [`handshake`] both sides send frames: `length u32`, `length of the header u32`, the header in JSON, and a payload.
//! Unknown members of a header are ignored, and an unknown request gets an error response. Serialised names are the wire format.

mod groups;
mod handshake;
mod peer;
mod server;
mod stream;

use std::io;

use bytes::{Bytes, BytesMut};
use openraft::raft::{AppendEntriesResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};
use tidewire_store::replication::shards::{GroupId, Service};
use tidewire_store::volumes::Item;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::checksums::{ChecksumRequest, ChecksumResponse};
use crate::chunks::Chunks;
use crate::command::{Applied, take};
use crate::correction::{CheckRequest, Verdict};
use crate::file_shipping::Shipment;
use crate::raft::applied::AppliedState;
use crate::raft::{LogId, Vote};
use crate::snapshot::Purpose;

pub use groups::{Databases, GroupRequest, GroupResponse, Newcomer, SampleIds};
pub use handshake::{Handshaker, OTHER_CLUSTER};
pub use peer::{PROBE_TIMEOUT, Peer, upgrade};
pub use server::{Handler, listen};
pub use stream::Tls;

/// Bytes that are allocated before they have arrived.
const PREALLOCATED_BYTES: usize = 4 << 20;

/// The largest batch of rows, with its headers.
const MAX_FRAME_BYTES: usize = 300 << 20;

/// An RPC request.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// AppendEntries. The payload has the entries.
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
    /// Its progress and disk usage.
    #[serde(rename = "Tell")]
    Status,
    /// The failure detector's probe.
    #[serde(rename = "Live")]
    Heartbeat,
    /// Only as the first request: hands the connection over to another protocol. There is no response.
    #[serde(rename = "Visit")]
    Upgrade,
    /// The same for any service.
    UpgradeTo { service: Service },
    /// Begins a snapshot of about `bytes`. `number` identifies the transfer.
    #[serde(rename = "Begin")]
    BeginSnapshot { vote: Vote, number: u64, bytes: u64 },
    /// Bytes of one of its files, in order.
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
    /// A gossiped state, unless it has this digest. It comes as the payload.
    Gossip { name: String, known: String },
    /// Returns when the recording's files have everything that the cluster has acknowledged.
    Flush,
    /// Lists the files of a volume, once the log is applied up to an index.
    #[serde(rename = "Lend")]
    ListVolume {
        volume: u64,
        #[serde(rename = "reached")]
        applied_index: u64,
    },
    /// Reads from one of those files.
    Read { volume: u64, file: u64, offset: u64, length: u64 },
    /// Which of these volumes it stores and is a replica of.
    Has { volumes: Vec<u64> },
    /// The payload has files of rows that the follower has in memory.
    #[serde(rename = "Packed")]
    ShipFiles(Box<Shipment>),
    /// A step in the comparison of the replicas.
    Checksum { round: u64, step: ChecksumRequest },
    /// Starts or polls the check of a correction on this replica.
    CheckCorrection(Box<CheckRequest>),
    /// `group` is the one that the recorder must be in.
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
    /// Its id on the bus, and the ids of the peers that it has lately declared dead.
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
    /// `None`: it does not have the volume.
    #[serde(rename = "Lent")]
    VolumeFiles {
        items: Option<Vec<Item>>,
        #[serde(rename = "reached")]
        applied_index: u64,
    },
    /// The result is the payload.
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
    Checked(Verdict),
    Group(Box<GroupResponse>),
    Failed {
        what: String,
    },
}

/// A recorder's progress and disk usage.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The indexes of its last applied and its last appended entry.
    pub applied: u64,
    pub last: u64,
    pub full: bool,
    pub http: String,
    pub bytes_on_disk: u64,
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
    /// Its clock for retention. `None` if its release expires data by itself.
    #[serde(default)]
    pub time: Option<i64>,
    /// Whether its release applies corrections of history.
    #[serde(default)]
    pub corrects: bool,
}

impl Response {
    /// The error for a response that the request does not expect.
    pub fn into_error(self) -> io::Error {
        io::Error::other(match self {
            Self::Failed { what } => what,
            other => format!("an unexpected response: {other:?}"),
        })
    }

    /// Why a request did not get the expected response.
    pub fn error_text(result: io::Result<Self>) -> String {
        result.map_or_else(|error| error, Self::into_error).to_string()
    }
}

/// A frame's header. `group` is unused: a recorder is in one Raft group.
#[derive(Debug, Serialize, Deserialize)]
struct FrameHeader<T> {
    id: u64,
    #[serde(default)]
    group: u32,
    say: T,
}

fn frame<T: Serialize>(id: u64, say: T, body: impl Into<Chunks>) -> Chunks {
    let head = FrameHeader { id, group: 0, say };
    let head = serde_json::to_vec(&head).expect("plain data with string keys");
    let (body, mut out) = (body.into(), Chunks::default());
    out.copy(&((4 + head.len() + body.len()) as u32).to_le_bytes());
    out.copy(&(head.len() as u32).to_le_bytes());
    out.copy(&head);
    out.append(body);
    out
}

/// Starts a task that writes the queued frames, until a write fails.
fn write_frames(mut to: stream::Writer, capacity: usize) -> (mpsc::Sender<Chunks>, JoinHandle<()>) {
    let (frames, mut queue) = mpsc::channel::<Chunks>(capacity);
    let write = async move {
        while let Some(frame) = queue.recv().await
            && frame.send(&mut to).await.is_ok()
        {}
    };
    (frames, tokio::spawn(write))
}

/// Reads the header and the payload of the next frame.
async fn read(from: &mut (impl AsyncRead + Unpin), max: usize) -> io::Result<(Bytes, Bytes)> {
    let len = from.read_u32_le().await? as usize;
    let wrong = || {
        let what = "no cluster member responds there: join at the address of --cluster, not that of --http";
        io::Error::new(io::ErrorKind::InvalidData, what)
    };
    if len > max {
        return Err(wrong());
    }
    let mut bytes = BytesMut::with_capacity(len.min(PREALLOCATED_BYTES));
    while bytes.len() < len {
        let mut rest = (&mut *from).take((len - bytes.len()) as u64);
        if rest.read_buf(&mut bytes).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let mut bytes = bytes.freeze();
    let head = take(&mut bytes).ok_or_else(wrong)?;
    Ok((head, bytes))
}
