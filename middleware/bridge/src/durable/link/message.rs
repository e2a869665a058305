//! The messages between two bridges (`docs/reference/file-formats.md`).
//!
//! Messages arrive in order, but those on a link that breaks are lost. So each belongs to a session of the sender, in which data
//! messages are numbered. A receiver that misses a number refuses the session, and the sender begins another one from what the
//! receiver has on disk.

use bytes::{Buf, Bytes};

use crate::durable::disk::peer_state::Subscription;
use crate::durable::entry::{put_bytes, put_varint, take_bytes, take_varint};

/// The protocol version of this module and `batch`.
pub const VERSION: u64 = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// From the sender of samples.
    Request(u32, Request),
    /// From their receiver.
    Response(u32, Response),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Begins a session.
    Hello { version: u64 },
    /// `behind` is the sender's backlog in samples. Without fragments it is a keep-alive.
    Data { number: u64, behind: u64, fragments: Vec<Fragment> },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// Accepts a session.
    Welcome(Subscription),
    /// The last data message received and when, in µs of a monotonic clock; and the last one that is on disk.
    Ack { number: u64, micros: u64, synced: u64 },
    /// Ends a session, with the reason.
    Refusal(String),
}

/// A part of a batch. Those of one lane are in order; other lanes may interleave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fragment {
    pub lane: u64,
    pub is_last: bool,
    pub bytes: Bytes,
}

impl Message {
    pub fn to_bytes(&self) -> Vec<u8> {
        let (kind, session) = match self {
            Self::Request(session, Request::Hello { .. }) => (1, session),
            Self::Request(session, Request::Data { .. }) => (2, session),
            Self::Response(session, Response::Welcome(_)) => (3, session),
            Self::Response(session, Response::Ack { .. }) => (4, session),
            Self::Response(session, Response::Refusal(_)) => (5, session),
        };
        let mut out = vec![kind];
        out.extend(session.to_le_bytes());
        match self {
            Self::Request(_, Request::Hello { version }) => put_varint(&mut out, *version),
            Self::Request(_, Request::Data { number, behind, fragments }) => {
                out.reserve(fragments.iter().map(|it| it.bytes.len() + 8).sum::<usize>() + 20);
                [number, behind].into_iter().for_each(|it| put_varint(&mut out, *it));
                for fragment in fragments {
                    put_varint(&mut out, fragment.lane << 1 | u64::from(fragment.is_last));
                    put_bytes(&mut out, &fragment.bytes);
                }
            }
            Self::Response(_, Response::Welcome(subscription)) => {
                out.extend(serde_json::to_vec(subscription).expect("plain data with string keys"));
            }
            Self::Response(_, Response::Ack { number, micros, synced }) => {
                [number, micros, synced].into_iter().for_each(|it| put_varint(&mut out, *it));
            }
            Self::Response(_, Response::Refusal(why)) => out.extend(why.as_bytes()),
        }
        out
    }

    /// `None` if the bytes are malformed.
    pub fn parse(mut bytes: Bytes) -> Option<Self> {
        let (kind, session) = (bytes.try_get_u8().ok()?, bytes.try_get_u32_le().ok()?);
        let mut next = || take_varint(&mut bytes);
        Some(match kind {
            1 => Self::Request(session, Request::Hello { version: next()? }),
            2 => {
                let (number, behind, mut fragments) = (next()?, next()?, Vec::new());
                while !bytes.is_empty() {
                    let lane = take_varint(&mut bytes)?;
                    let bytes = take_bytes(&mut bytes)?;
                    fragments.push(Fragment { lane: lane >> 1, is_last: lane & 1 == 1, bytes });
                }
                Self::Request(session, Request::Data { number, behind, fragments })
            }
            3 => Self::Response(session, Response::Welcome(serde_json::from_slice(&bytes).ok()?)),
            4 => Self::Response(
                session,
                Response::Ack { number: next()?, micros: next()?, synced: next()? },
            ),
            5 => {
                let why = String::from_utf8_lossy(&bytes[..bytes.len().min(500)]);
                Self::Response(session, Response::Refusal(why.replace(char::is_control, " ")))
            }
            _ => return None,
        })
    }
}
