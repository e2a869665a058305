//! The messages between two bridges (`docs/development/file-formats.md`).
//!
//! Messages arrive in order, but those on a link that breaks are lost. So each belongs to a session
//! of the sender, in which data messages are numbered. A receiver that misses a number refuses the
//! session, and the sender begins another one from what the receiver has in its log.
//!
//! Release 0.1 ignores bytes after the fields that it knows, and messages of other kinds. That is
//! where the additions stand.
//!
//! A session gives each feed a *track*, and each track two *lanes*: `2 * track` for live samples
//! and `2 * track + 1` for the backlog. A lane carries batches of entries, cut into *fragments*.
//! Each message begins with its kind and the id of its session.

use bytes::{Buf, Bytes};

use super::note::Note;
use crate::log::peer::Subscription;
use crate::log::varint::{put_bytes, put_varint, take_bytes, take_varint};

/// The protocol version of this module and `batch`.
pub const VERSION: u64 = 1;

/// Each track has a lane for live samples, and one for the backlog.
pub const LANES_PER_TRACK: u64 = 2;

/// Smaller fragments are cheaper to copy than to refer to.
const MIN_PIECE_BYTES: usize = 4096;

/// The reason of a refusal is shown to the user, so it is cut at this length.
const MAX_REFUSAL_BYTES: usize = 500;

// The first byte of a message is its kind.
const HELLO: u8 = 1;
const DATA: u8 = 2;
const WELCOME: u8 = 3;
const ACK: u8 = 4;
const REFUSAL: u8 = 5;
const INTERESTS: u8 = 6;
const NOTE: u8 = 7;

/// A request or a response, with the id of its session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// The sender of samples sends requests.
    Request(u32, Request),
    /// The receiver of samples sends responses.
    Response(u32, Response),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Begins a session.
    Hello { version: u64, greeting: Option<Greeting> },
    /// `behind` is the sender's backlog in samples. Without fragments it is a keep-alive.
    Data { number: u64, behind: u64, fragments: Vec<Fragment> },
    /// It gets no response. Releases before 0.3 ignore it.
    Note(Note),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// Accepts a session.
    Welcome(Subscription),
    /// Acknowledges data messages.
    Ack {
        /// The last data message that was received.
        number: u64,
        /// When that was, in µs of the receiver's monotonic clock.
        micros: u64,
        /// The last data message that is on disk.
        synced: u64,
        /// The receiver's time in ns since 1970. Release 0.1 does not tell it.
        clock: Option<i64>,
    },
    /// What the receiver wants of these tracks. All others have their default.
    Interests(Vec<(u64, Interest)>),
    /// Ends a session, with the reason. An empty one only asks for a new session.
    Refusal(String),
}

/// What a sender says of itself. One of release 0.1 says nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Greeting {
    /// The id of the sender's log.
    pub store_id: u64,
    /// The sender's time in ns since 1970.
    pub clock: i64,
    /// The [id](run_id) of the bridge that greets.
    pub from_run: u64,
    /// The id of the bridge that is meant. Two bridges may claim one site, and both get the
    /// greeting.
    pub to_run: u64,
}

/// Whether a receiver takes the samples of a track.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interest {
    Wanted = 0,
    /// The receiver's log is full. The sender keeps the samples.
    Paused = 1,
    /// The topic crosses on demand, and there is none. The sender skips the samples.
    NoReader = 2,
}

/// A part of a batch. Those of one lane are in order; other lanes may interleave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fragment {
    pub lane: u64,
    /// Whether the fragment completes its batch.
    pub is_last: bool,
    pub bytes: Bytes,
}

impl Message {
    /// Encodes the message, in pieces that refer to large fragments instead of copying them.
    pub fn to_pieces(&self) -> Vec<Bytes> {
        let (Self::Request(session, _) | Self::Response(session, _)) = self;
        let mut out = vec![self.kind()];
        out.extend(session.to_le_bytes());

        let mut pieces = Vec::new();
        match self {
            Self::Request(_, request) => put_request(&mut pieces, &mut out, request),
            Self::Response(_, response) => put_response(&mut out, response),
        }
        if !out.is_empty() {
            pieces.push(out.into());
        }
        pieces
    }

    fn kind(&self) -> u8 {
        match self {
            Self::Request(_, Request::Hello { .. }) => HELLO,
            Self::Request(_, Request::Data { .. }) => DATA,
            Self::Request(_, Request::Note(_)) => NOTE,
            Self::Response(_, Response::Welcome(_)) => WELCOME,
            Self::Response(_, Response::Ack { .. }) => ACK,
            Self::Response(_, Response::Refusal(_)) => REFUSAL,
            Self::Response(_, Response::Interests(_)) => INTERESTS,
        }
    }

    /// Decodes a message; `None` if it is malformed, or of an unknown kind.
    pub fn parse(mut bytes: Bytes) -> Option<Self> {
        let kind = bytes.try_get_u8().ok()?;
        let session = bytes.try_get_u32_le().ok()?;
        Some(match kind {
            HELLO => {
                let version = take_varint(&mut bytes)?;
                let greeting = take_greeting(bytes);
                Self::Request(session, Request::Hello { version, greeting })
            }
            DATA => Self::Request(session, take_data(bytes)?),
            NOTE => Self::Request(session, Request::Note(serde_json::from_slice(&bytes).ok()?)),
            WELCOME => {
                let subscription = serde_json::from_slice(&bytes).ok()?;
                Self::Response(session, Response::Welcome(subscription))
            }
            ACK => Self::Response(session, take_ack(bytes)?),
            REFUSAL => {
                let why = String::from_utf8_lossy(&bytes[..bytes.len().min(MAX_REFUSAL_BYTES)]);
                Self::Response(session, Response::Refusal(why.replace(char::is_control, " ")))
            }
            INTERESTS => Self::Response(session, Response::Interests(take_interests(bytes)?)),
            _ => return None,
        })
    }
}

/// Encodes the body of a request. `out` is the unfinished piece that follows `pieces`.
fn put_request(pieces: &mut Vec<Bytes>, out: &mut Vec<u8>, request: &Request) {
    match request {
        Request::Hello { version, greeting } => {
            put_varint(out, *version);
            if let Some(greeting) = greeting {
                put_varint(out, greeting.store_id);
                put_varint(out, greeting.clock as u64);
                put_varint(out, greeting.from_run);
                put_varint(out, greeting.to_run);
            }
        }
        Request::Note(note) => {
            out.extend(serde_json::to_vec(note).expect("plain data with string keys"));
        }
        Request::Data { number, behind, fragments } => {
            put_varint(out, *number);
            put_varint(out, *behind);
            for fragment in fragments {
                let lane_and_flag = (fragment.lane << 1) | u64::from(fragment.is_last);
                put_varint(out, lane_and_flag);
                if fragment.bytes.len() < MIN_PIECE_BYTES {
                    put_bytes(out, &fragment.bytes);
                } else {
                    put_varint(out, fragment.bytes.len() as u64);
                    pieces.push(std::mem::take(out).into());
                    pieces.push(fragment.bytes.clone());
                }
            }
        }
    }
}

fn put_response(out: &mut Vec<u8>, response: &Response) {
    match response {
        Response::Welcome(subscription) => {
            out.extend(serde_json::to_vec(subscription).expect("plain data with string keys"));
        }
        Response::Ack { number, micros, synced, clock } => {
            put_varint(out, *number);
            put_varint(out, *micros);
            put_varint(out, *synced);
            if let Some(clock) = clock {
                put_varint(out, *clock as u64);
            }
        }
        Response::Interests(interests) => {
            for (track, interest) in interests {
                put_varint(out, *track);
                out.push(*interest as u8);
            }
        }
        Response::Refusal(why) => out.extend(why.as_bytes()),
    }
}

fn take_greeting(mut bytes: Bytes) -> Option<Greeting> {
    Some(Greeting {
        store_id: take_varint(&mut bytes)?,
        clock: take_varint(&mut bytes)? as i64,
        from_run: take_varint(&mut bytes)?,
        to_run: take_varint(&mut bytes)?,
    })
}

fn take_data(mut bytes: Bytes) -> Option<Request> {
    let number = take_varint(&mut bytes)?;
    let behind = take_varint(&mut bytes)?;
    let mut fragments = Vec::new();
    while !bytes.is_empty() {
        let lane_and_flag = take_varint(&mut bytes)?;
        fragments.push(Fragment {
            lane: lane_and_flag >> 1,
            is_last: lane_and_flag & 1 == 1,
            bytes: take_bytes(&mut bytes)?,
        });
    }
    Some(Request::Data { number, behind, fragments })
}

fn take_ack(mut bytes: Bytes) -> Option<Response> {
    Some(Response::Ack {
        number: take_varint(&mut bytes)?,
        micros: take_varint(&mut bytes)?,
        synced: take_varint(&mut bytes)?,
        clock: take_varint(&mut bytes).map(|clock| clock as i64),
    })
}

fn take_interests(mut bytes: Bytes) -> Option<Vec<(u64, Interest)>> {
    let mut interests = Vec::new();
    while !bytes.is_empty() {
        let track = take_varint(&mut bytes)?;
        let interest = match bytes.try_get_u8().ok()? {
            0 => Interest::Wanted,
            1 => Interest::Paused,
            2 => Interest::NoReader,
            _ => return None,
        };
        interests.push((track, interest));
    }
    Some(interests)
}

/// The low 64 bits of a run's name. A *run* is one start of a bridge, and its name is a random
/// number in hexadecimal.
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
