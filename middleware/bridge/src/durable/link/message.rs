//! What two bridges tell each other (`docs/sites.md`).
//!
//! Messages arrive in their order, but those on a link that breaks are lost. So each belongs to a session of the sender, in which data are
//! numbered. Whoever misses a number refuses the session, and the sender begins another one with what the other's disk has.

use bytes::{Buf, Bytes};

use crate::durable::disk::book::Wishes;
use crate::durable::entry::{put_bytes, put_number, take_bytes, take_number};

/// Of all that this module and `parcel` describe.
pub const VERSION: u64 = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// From the sender of samples.
    Ask(u32, Ask),
    /// From their receiver.
    Answer(u32, Answer),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask {
    Hello {
        version: u64,
    },
    /// `behind` is how many samples have yet to come. Without pieces it shows that the link lives.
    Data {
        number: u64,
        behind: u64,
        pieces: Vec<Piece>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Welcome(Wishes),
    /// The last data that have come and when, in µs of a steady clock; and the last that are on disk.
    Got {
        number: u64,
        micros: u64,
        kept: u64,
    },
    Refusal(String),
}

/// A part of a parcel. Those of one lane follow each other; others may come between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    pub lane: u64,
    pub is_last: bool,
    pub bytes: Bytes,
}

impl Message {
    pub fn to_bytes(&self) -> Vec<u8> {
        let (kind, session) = match self {
            Self::Ask(session, Ask::Hello { .. }) => (1, session),
            Self::Ask(session, Ask::Data { .. }) => (2, session),
            Self::Answer(session, Answer::Welcome(_)) => (3, session),
            Self::Answer(session, Answer::Got { .. }) => (4, session),
            Self::Answer(session, Answer::Refusal(_)) => (5, session),
        };
        let mut out = vec![kind];
        out.extend(session.to_le_bytes());
        match self {
            Self::Ask(_, Ask::Hello { version }) => put_number(&mut out, *version),
            Self::Ask(_, Ask::Data { number, behind, pieces }) => {
                out.reserve(pieces.iter().map(|piece| piece.bytes.len() + 8).sum::<usize>() + 20);
                [number, behind].into_iter().for_each(|it| put_number(&mut out, *it));
                for piece in pieces {
                    put_number(&mut out, piece.lane << 1 | u64::from(piece.is_last));
                    put_bytes(&mut out, &piece.bytes);
                }
            }
            Self::Answer(_, Answer::Welcome(wishes)) => {
                out.extend(
                    serde_json::to_vec(wishes).expect("numbers and strings always serialise"),
                );
            }
            Self::Answer(_, Answer::Got { number, micros, kept }) => {
                [number, micros, kept].into_iter().for_each(|it| put_number(&mut out, *it));
            }
            Self::Answer(_, Answer::Refusal(why)) => out.extend(why.as_bytes()),
        }
        out
    }

    /// `None` if these are other bytes.
    pub fn parse(mut bytes: Bytes) -> Option<Self> {
        let (kind, session) = (bytes.try_get_u8().ok()?, bytes.try_get_u32_le().ok()?);
        let mut next = || take_number(&mut bytes);
        Some(match kind {
            1 => Self::Ask(session, Ask::Hello { version: next()? }),
            2 => {
                let (number, behind, mut pieces) = (next()?, next()?, Vec::new());
                while !bytes.is_empty() {
                    let lane = take_number(&mut bytes)?;
                    pieces.push(Piece {
                        lane: lane >> 1,
                        is_last: lane & 1 == 1,
                        bytes: take_bytes(&mut bytes)?,
                    });
                }
                Self::Ask(session, Ask::Data { number, behind, pieces })
            }
            3 => Self::Answer(session, Answer::Welcome(serde_json::from_slice(&bytes).ok()?)),
            4 => Self::Answer(
                session,
                Answer::Got { number: next()?, micros: next()?, kept: next()? },
            ),
            5 => {
                let why = String::from_utf8_lossy(&bytes[..bytes.len().min(500)]);
                Self::Answer(session, Answer::Refusal(why.replace(char::is_control, " ")))
            }
            _ => return None,
        })
    }
}
