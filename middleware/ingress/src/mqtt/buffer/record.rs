//! The records of a buffer. Integers are little-endian; `docs/reference/mqtt.md` has the layout.

use std::borrow::Cow;

use tidewire_bus::receipts::ARRIVAL_FIELD;
use tidewire_idl::{Encoding, KeyHash};
use tidewire_log::{Framing, Layout, PREFIX_BYTES, Scanner};
use tidewire_types::line::{RowRef, ScalarRef};

use crate::mqtt::history::{Digest, History};

pub(super) const LAYOUT: Layout = Layout { lengths: 1..=128 << 20, uncounted: 0 };

const ROW: u8 = 1;
const SPARKPLUG: u8 = 2;
const MESSAGE: u8 = 3;
const HISTORY: u8 = 4;
const SHIFTED_ROW: u8 = 5;
const REVISED_ROW: u8 = 6;

/// The times of a row, in ns since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub(in crate::mqtt) struct Stamp {
    pub time: i64,
    /// What an ordinary table needs added to `time`, so that the row replaces no other.
    pub shift: u32,
    /// An ordinary table has this many of the last fields in another row, and must not count them twice.
    pub repeated: u16,
    /// No other row has this arrival time.
    pub arrival: i64,
}

impl Stamp {
    pub fn shifted_time(&self) -> i64 {
        self.time.saturating_add(self.shift.into())
    }
}

#[derive(Debug)]
pub(in crate::mqtt) struct Row<'a> {
    pub table: &'a str,
    pub stamp: Stamp,
    pub key: KeyHash,
    /// A `tidewire::line::Row` in CDR.
    pub payload: &'a [u8],
}

impl Row<'_> {
    /// The time and the payload to store. An event table tells rows apart by their arrival numbers, and needs no shift.
    pub fn for_table(&self, is_events: bool) -> (i64, Cow<'_, [u8]>) {
        if is_events && let Ok(mut decoded) = RowRef::decode(self.payload) {
            let mut payload = Vec::new();
            decoded.fields.push((ARRIVAL_FIELD.into(), ScalarRef::Integer(self.stamp.arrival)));
            decoded.encode(Encoding::XCDR1, &mut payload);
            return (self.stamp.time, payload.into());
        }
        if self.stamp.repeated > 0
            && let Ok(mut decoded) = RowRef::decode(self.payload)
        {
            let mut payload = Vec::new();
            let kept = decoded.fields.len().saturating_sub(self.stamp.repeated.into());
            decoded.fields.truncate(kept);
            decoded.encode(Encoding::XCDR1, &mut payload);
            return (self.stamp.shifted_time(), payload.into());
        }
        (self.stamp.shifted_time(), self.payload.into())
    }
}

#[derive(Debug)]
pub(in crate::mqtt) enum Record<'a> {
    Row(Row<'a>),
    /// A birth or death.
    Sparkplug {
        topic: &'a str,
        payload: &'a [u8],
    },
    /// Follows the other records of a message.
    Message(Digest),
    /// An encoded [`History`], in place of all earlier messages.
    History(&'a [u8]),
}

impl Record<'_> {
    /// Whether the records up to this one are complete.
    pub fn is_commit(&self) -> bool {
        matches!(self, Self::Message(_) | Self::History(_))
    }
}

/// Records that are appended together.
#[derive(Debug, Default)]
pub(in crate::mqtt) struct Batch(pub(super) Vec<u8>);

impl Batch {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        Scanner::new(Records(&self.0), 0).filter_map(|frame| match frame.record {
            Record::Row(row) => Some(row),
            _ => None,
        })
    }

    pub fn row(&mut self, table: &str, stamp: Stamp, row: &RowRef<'_>) {
        LAYOUT.put(&mut self.0, |out| {
            if stamp.repeated > 0 {
                out.push(REVISED_ROW);
                out.extend(stamp.repeated.to_le_bytes());
                out.extend(stamp.shift.to_le_bytes());
            } else if stamp.shift == 0 {
                out.push(ROW);
            } else {
                out.push(SHIFTED_ROW);
                out.extend(stamp.shift.to_le_bytes());
            }
            put_text(out, table);
            out.extend(stamp.time.to_le_bytes());
            out.extend(stamp.arrival.to_le_bytes());
            out.extend(row.key_hash().0);
            row.encode(Encoding::XCDR1, out);
        });
    }

    pub fn sparkplug(&mut self, topic: &str, payload: &[u8]) {
        LAYOUT.put(&mut self.0, |out| {
            out.push(SPARKPLUG);
            put_text(out, topic);
            out.extend(payload);
        });
    }

    pub fn message(&mut self, digest: &Digest) {
        LAYOUT.put(&mut self.0, |out| {
            out.extend([MESSAGE, digest.is_retained.into()]);
            out.extend(digest.packet_id.to_le_bytes());
            out.extend(digest.topic.to_le_bytes());
            out.extend(digest.payload.to_le_bytes());
        });
    }

    pub fn history(&mut self, history: &History) {
        LAYOUT.put(&mut self.0, |out| {
            out.push(HISTORY);
            history.encode(out);
        });
    }
}

/// A topic has at most 65,535 bytes, and a table fewer.
fn put_text(out: &mut Vec<u8>, text: &str) {
    out.extend((text.len() as u16).to_le_bytes());
    out.extend(text.as_bytes());
}

fn text(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (text, rest) = rest.split_at_checked(u16::from_le_bytes(*length).into())?;
    Some((std::str::from_utf8(text).ok()?, rest))
}

fn row(bytes: &[u8], shift: u32, repeated: u16) -> Option<Row<'_>> {
    let (table, rest) = text(bytes)?;
    let (time, rest) = rest.split_first_chunk()?;
    let (arrival, rest) = rest.split_first_chunk()?;
    let (key, payload) = rest.split_first_chunk()?;
    let stamp = Stamp {
        time: i64::from_le_bytes(*time),
        shift,
        repeated,
        arrival: i64::from_le_bytes(*arrival),
    };
    Some(Row { table, stamp, key: KeyHash(*key), payload })
}

fn decode(body: &[u8]) -> Option<Record<'_>> {
    let (kind, rest) = body.split_first()?;
    Some(match *kind {
        ROW => Record::Row(row(rest, 0, 0)?),
        SHIFTED_ROW => {
            let (shift, rest) = rest.split_first_chunk()?;
            Record::Row(row(rest, u32::from_le_bytes(*shift), 0)?)
        }
        REVISED_ROW => {
            let (repeated, rest) = rest.split_first_chunk()?;
            let (shift, rest) = rest.split_first_chunk()?;
            Record::Row(row(rest, u32::from_le_bytes(*shift), u16::from_le_bytes(*repeated))?)
        }
        SPARKPLUG => text(rest).map(|(topic, payload)| Record::Sparkplug { topic, payload })?,
        MESSAGE => {
            let (&[retained, low, high], rest) = rest.split_first_chunk()?;
            let (topic, payload) = rest.split_first_chunk()?;
            Record::Message(Digest {
                packet_id: u16::from_le_bytes([low, high]),
                is_retained: retained != 0,
                topic: u64::from_le_bytes(*topic),
                payload: u64::from_le_bytes(payload.try_into().ok()?),
            })
        }
        HISTORY => Record::History(rest),
        _ => return None,
    })
}

/// Bytes of a segment.
#[derive(Clone, Copy)]
pub(super) struct Records<'a>(pub &'a [u8]);

impl<'a> Framing for Records<'a> {
    type Record = Record<'a>;

    fn read(&self, at: usize) -> Option<(Record<'a>, usize)> {
        let body = LAYOUT.body(self.0.get(at..)?)?;
        Some((decode(body)?, at + PREFIX_BYTES + body.len()))
    }

    fn resync(&self, at: usize) -> Option<usize> {
        let has_kind =
            |at: &usize| matches!(self.0.get(at + PREFIX_BYTES), Some(ROW..=REVISED_ROW));
        (at + 1..self.0.len()).filter(has_kind).find(|at| self.read(*at).is_some())
    }
}
