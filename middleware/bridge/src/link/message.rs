//! The messages between two bridges (`docs/reference/file-formats.md`).
//!
//! Messages arrive in order, but those on a link that breaks are lost. So each belongs to a session of the sender, in which data
//! messages are numbered. A receiver that misses a number refuses the session, and the sender begins another one from what the
//! receiver has in its log.
//!
//! Release 0.1 ignores bytes after the fields that it knows, and messages of other kinds. That is where the additions stand.

use bytes::{Buf, Bytes};

use crate::log::entry::{put_bytes, put_varint, take_bytes, take_varint};
use crate::log::peer::Subscription;

/// The protocol version of this module and `batch`.
pub const VERSION: u64 = 1;

/// Smaller fragments are cheaper to copy than to refer to.
const MIN_PIECE_BYTES: usize = 4096;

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
    Hello { version: u64, greeting: Option<Greeting> },
    /// `behind` is the sender's backlog in samples. Without fragments it is a keep-alive.
    Data { number: u64, behind: u64, fragments: Vec<Fragment> },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// Accepts a session.
    Welcome(Subscription),
    /// The last data message received and when, in µs of a monotonic clock; the last one that is on disk; and the time in ns since 1970.
    Ack { number: u64, micros: u64, synced: u64, clock: Option<i64> },
    /// What the receiver wants of these tracks. All others have their default.
    Interests(Vec<(u64, Interest)>),
    /// Ends a session, with the reason.
    Refusal(String),
}

/// What a sender says of itself. One of release 0.1 says nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Greeting {
    /// The id of its log.
    pub store_id: u64,
    /// Its time in ns since 1970.
    pub clock: i64,
    /// The [ids](run_id) of the bridge that greets and of the one that it means. Two bridges may claim one site, and both get this.
    pub from_run: u64,
    pub to_run: u64,
}

/// Whether a receiver takes the samples of a track.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interest {
    Wanted = 0,
    /// Its log in memory is full. The sender keeps the samples.
    Paused = 1,
    /// The topic crosses on demand, and there is none. The sender skips the samples.
    NoReader = 2,
}

/// A part of a batch. Those of one lane are in order; other lanes may interleave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fragment {
    pub lane: u64,
    pub is_last: bool,
    pub bytes: Bytes,
}

impl Message {
    /// Its bytes, in pieces that refer to large fragments instead of copying them.
    pub fn to_pieces(&self) -> Vec<Bytes> {
        let (kind, session) = match self {
            Self::Request(session, Request::Hello { .. }) => (1, session),
            Self::Request(session, Request::Data { .. }) => (2, session),
            Self::Response(session, Response::Welcome(_)) => (3, session),
            Self::Response(session, Response::Ack { .. }) => (4, session),
            Self::Response(session, Response::Refusal(_)) => (5, session),
            Self::Response(session, Response::Interests(_)) => (6, session),
        };
        let mut pieces = Vec::new();
        let mut out = vec![kind];
        out.extend(session.to_le_bytes());
        match self {
            Self::Request(_, Request::Hello { version, greeting }) => {
                put_varint(&mut out, *version);
                if let Some(Greeting { store_id, clock, from_run, to_run }) = *greeting {
                    for number in [store_id, clock as u64, from_run, to_run] {
                        put_varint(&mut out, number);
                    }
                }
            }
            Self::Request(_, Request::Data { number, behind, fragments }) => {
                [number, behind].into_iter().for_each(|it| put_varint(&mut out, *it));
                for fragment in fragments {
                    put_varint(&mut out, fragment.lane << 1 | u64::from(fragment.is_last));
                    if fragment.bytes.len() < MIN_PIECE_BYTES {
                        put_bytes(&mut out, &fragment.bytes);
                    } else {
                        put_varint(&mut out, fragment.bytes.len() as u64);
                        pieces.extend([std::mem::take(&mut out).into(), fragment.bytes.clone()]);
                    }
                }
            }
            Self::Response(_, Response::Welcome(subscription)) => {
                out.extend(serde_json::to_vec(subscription).expect("plain data with string keys"));
            }
            Self::Response(_, Response::Ack { number, micros, synced, clock }) => {
                [number, micros, synced].into_iter().for_each(|it| put_varint(&mut out, *it));
                clock.inspect(|clock| put_varint(&mut out, *clock as u64));
            }
            Self::Response(_, Response::Interests(interests)) => {
                for (track, interest) in interests {
                    put_varint(&mut out, *track);
                    out.push(*interest as u8);
                }
            }
            Self::Response(_, Response::Refusal(why)) => out.extend(why.as_bytes()),
        }
        if !out.is_empty() {
            pieces.push(out.into());
        }
        pieces
    }

    /// `None` if the bytes are malformed.
    pub fn parse(mut bytes: Bytes) -> Option<Self> {
        let (kind, session) = (bytes.try_get_u8().ok()?, bytes.try_get_u32_le().ok()?);
        let mut next = || take_varint(&mut bytes);
        Some(match kind {
            1 => {
                let version = next()?;
                let greeting = next().and_then(|store_id| {
                    let clock = next()? as i64;
                    Some(Greeting { store_id, clock, from_run: next()?, to_run: next()? })
                });
                Self::Request(session, Request::Hello { version, greeting })
            }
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
                Response::Ack {
                    number: next()?,
                    micros: next()?,
                    synced: next()?,
                    clock: next().map(|clock| clock as i64),
                },
            ),
            5 => {
                let why = String::from_utf8_lossy(&bytes[..bytes.len().min(500)]);
                Self::Response(session, Response::Refusal(why.replace(char::is_control, " ")))
            }
            6 => Self::Response(session, Response::Interests(take_interests(bytes)?)),
            _ => return None,
        })
    }
}

fn take_interests(mut bytes: Bytes) -> Option<Vec<(u64, Interest)>> {
    let mut interests = Vec::new();
    while !bytes.is_empty() {
        let track = take_varint(&mut bytes)?;
        let code = usize::from(bytes.try_get_u8().ok()?);
        let interest = *[Interest::Wanted, Interest::Paused, Interest::NoReader].get(code)?;
        interests.push((track, interest));
    }
    Some(interests)
}

/// A short form of a run's name, which is a random number in hexadecimal.
pub fn run_id(run: &str) -> u64 {
    u128::from_str_radix(run, 16).unwrap_or_default() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn additions_follow_the_bytes_of_release_0_1() {
        let greeting = Some(Greeting { store_id: 9, clock: -5, from_run: 1, to_run: 2 });
        let hello = |greeting| Message::Request(7, Request::Hello { version: 1, greeting });
        let ack =
            |clock| Message::Response(7, Response::Ack { number: 1, micros: 2, synced: 3, clock });
        for (old, bytes, new) in [
            (hello(None), &[1, 7, 0, 0, 0, 1][..], hello(greeting)),
            (ack(None), &[4, 7, 0, 0, 0, 1, 2, 3], ack(Some(4))),
        ] {
            assert_eq!(Message::parse(bytes.to_vec().into()), Some(old));
            assert!(new.to_pieces().concat().starts_with(bytes));
            assert_eq!(Message::parse(new.to_pieces().concat().into()), Some(new));
        }
    }
}
