//! Recorders of a cluster talking to each other, over TCP.
//!
//! After [`greet`] both sides send frames: `length u32, length of the head u32`, the head in JSON, and bytes. Members of a
//! head that a release does not know are left out, and a call that it does not know is answered with what is wrong.

mod greet;
mod peer;
mod serve;
mod stream;

use std::io;

use bytes::{Bytes, BytesMut};
use openraft::raft::{AppendEntriesResponse, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};
use tidewire_store::volumes::Item;
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::order::{Done, take};
use crate::packed::Offer;
use crate::pieces::Pieces;
use crate::raft::saved::Saved;
use crate::raft::{LogId, Vote};
use crate::snapshot::Purpose;

pub use greet::{Greeter, STRANGER};
pub use peer::{Peer, visit};
pub use serve::{Serve, listen};
pub use stream::Tls;

/// Bytes that are made room for before they are there.
const ROOM: usize = 4 << 20;

/// Largest frame: a batch with what is said of it.
const MOST: usize = 300 << 20;

/// What one recorder asks of another.
#[derive(Debug, Serialize, Deserialize)]
pub enum Call {
    /// Entries of the log are in the bytes.
    Append { vote: Vote, before: Option<LogId>, commit: Option<LogId> },
    /// May it lead?
    Vote(VoteRequest<u64>),
    /// An order for the leader is in the bytes.
    Order,
    /// A recorder wants to belong to the cluster.
    Join { node: u64, address: String },
    /// A recorder has stopped for good.
    Leave { address: String },
    /// How is it?
    Tell,
    /// Does it live?
    Live,
    /// As the first call: from now on the connection is for something else. There is no answer.
    Visit,
    /// A whole recording comes, of about so many bytes. Its number tells it from others.
    Begin { vote: Vote, number: u64, bytes: u64 },
    /// Bytes of one of its files, in order.
    Piece { vote: Vote, number: u64, file: String },
    /// That was all, and it has everything up to some entry of the log.
    End {
        vote: Vote,
        number: u64,
        saved: Box<Saved>,
        #[serde(default)]
        purpose: Purpose,
    },
    /// The caller's files are damaged: it wants a whole recording, and repeats this until that has come.
    Heal { node: u64, address: String },
    /// A state beside the rows, unless it has this digest. It comes as bytes.
    Gossip { name: String, known: String },
    /// Returns when the recording's files have everything that the cluster has acknowledged.
    Flush,
    /// Which files does it have of a volume, once it has come so far in the log?
    Lend { volume: u64, reached: u64 },
    /// Bytes of one of them.
    Read { volume: u64, file: u64, offset: u64, length: u64 },
    /// Which of these volumes does it have, and keep?
    Has { volumes: Vec<u64> },
    /// Files of rows that it has in memory are in the bytes.
    Packed(Box<Offer>),
}

/// What it gets.
#[derive(Debug, Serialize, Deserialize)]
pub enum Answer {
    Append(AppendEntriesResponse<u64>),
    Vote(VoteResponse<u64>),
    Done(Done),
    Joined,
    Left,
    /// The last entry that it has carried out, and what it holds.
    Told {
        applied: u64,
        /// The last one in its log.
        last: u64,
        full: bool,
        http: String,
        bytes_on_disk: u64,
        #[serde(default)]
        free: Option<u64>,
        /// Volumes that it keeps. `None` if its release knows of none.
        #[serde(default)]
        volumes: Option<u64>,
        /// Volumes on their way to it, or about to go.
        #[serde(default)]
        moving: u64,
        /// Files in which its scrub has found damage.
        #[serde(default)]
        damaged: u64,
    },
    /// What it is called elsewhere, and those that it took for dead lately, by what they were called.
    Lives {
        called: String,
        mourned: Vec<String>,
    },
    /// Pieces are taken, unless the vote is higher than the sender's.
    Taken {
        vote: Vote,
    },
    /// `None`: it does not have the volume.
    Lent {
        items: Option<Vec<Item>>,
        reached: u64,
    },
    /// They are behind it.
    Bytes,
    Has {
        volumes: Vec<u64>,
    },
    /// Whether it takes them.
    Packed {
        taken: bool,
    },
    Failed {
        what: String,
    },
}

/// A head. `group` tells the groups of a cluster apart, once there are several.
#[derive(Debug, Serialize, Deserialize)]
struct Head<T> {
    id: u64,
    #[serde(default)]
    group: u32,
    say: T,
}

fn frame<T: Serialize>(id: u64, say: T, body: impl Into<Pieces>) -> Pieces {
    let head = Head { id, group: 0, say };
    let head = serde_json::to_vec(&head).expect("plain data with string keys");
    let (body, mut out) = (body.into(), Pieces::default());
    out.copy(&((4 + head.len() + body.len()) as u32).to_le_bytes());
    out.copy(&(head.len() as u32).to_le_bytes());
    out.copy(&head);
    out.append(body);
    out
}

/// The next frame: its head, and the bytes behind it.
async fn read(from: &mut (impl AsyncRead + Unpin), most: usize) -> io::Result<(Bytes, Bytes)> {
    let len = from.read_u32_le().await? as usize;
    let wrong = || {
        let what = "no recorder of a cluster answers there: join at the address behind --cluster, not at the one for programs";
        io::Error::new(io::ErrorKind::InvalidData, what)
    };
    if len > most {
        return Err(wrong());
    }
    let mut bytes = BytesMut::with_capacity(len.min(ROOM));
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
