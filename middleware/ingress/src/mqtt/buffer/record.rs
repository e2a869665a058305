//! The records in a broker's buffer on disk, and their encoding.
//!
//! Each record is framed by its length and a checksum, and begins with a byte for its kind.
//! Integers are little-endian, and `docs/reference/mqtt.md` has the layout.
//!
//! A row is stored so that it suits either kind of table. An *ordinary table* holds one value for
//! each series, field and time, while an *event table* keeps every row.

use std::borrow::Cow;

use tidewire_bus::receipts::ARRIVAL_FIELD;
use tidewire_idl::{Encoding, KeyHash};
use tidewire_log::{Framing, Layout, PREFIX_BYTES, Scanner};
use tidewire_types::line::{RowRef, ScalarRef};

use crate::mqtt::history::{MessageDigest, MessageHistory};

/// The framing of records. A length outside of this range is taken for damage.
pub(super) const LAYOUT: Layout = Layout { lengths: 1..=128 << 20, uncounted: 0 };

// The kinds of record. The three kinds of row leave out the parts of a stamp that are zero.
const ROW: u8 = 1;
const SPARKPLUG: u8 = 2;
const MESSAGE: u8 = 3;
const HISTORY: u8 = 4;
const SHIFTED_ROW: u8 = 5;
const REVISED_ROW: u8 = 6;

/// The place of a row in its table. Times are in ns since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub(in crate::mqtt) struct RowStamp {
    pub time: i64,
    /// What an ordinary table needs added to `time`, so that the row replaces no other.
    pub shift: u32,
    /// An ordinary table has this many of the last fields in another row, and must not count them
    /// twice.
    pub repeated: u16,
    /// When the row has arrived. No other row has this time, so it also serves as the row's number.
    pub arrival: i64,
}

impl RowStamp {
    pub fn shifted_time(&self) -> i64 {
        self.time.saturating_add(self.shift.into())
    }
}

#[derive(Debug)]
pub(in crate::mqtt) struct BufferedRow<'a> {
    pub table: &'a str,
    pub stamp: RowStamp,
    pub key: KeyHash,
    /// A `tidewire::line::Row` in CDR.
    pub payload: &'a [u8],
}

impl BufferedRow<'_> {
    /// Returns the time and the payload to store.
    pub fn for_table(&self, is_event_table: bool) -> (i64, Cow<'_, [u8]>) {
        // An event table tells rows apart by their arrival numbers, and needs no shift.
        if is_event_table && let Ok(mut row) = RowRef::decode(self.payload) {
            row.fields.push((ARRIVAL_FIELD.into(), ScalarRef::Integer(self.stamp.arrival)));
            return (self.stamp.time, encode_row(&row).into());
        }
        self.for_ordinary_table()
    }

    /// Returns the shifted time, and the payload without the repeated fields.
    pub fn for_ordinary_table(&self) -> (i64, Cow<'_, [u8]>) {
        let time = self.stamp.shifted_time();
        if self.stamp.repeated > 0
            && let Ok(mut row) = RowRef::decode(self.payload)
        {
            let kept = row.fields.len().saturating_sub(self.stamp.repeated.into());
            row.fields.truncate(kept);
            return (time, encode_row(&row).into());
        }
        (time, self.payload.into())
    }
}

fn encode_row(row: &RowRef<'_>) -> Vec<u8> {
    let mut payload = Vec::new();
    row.encode(Encoding::XCDR1, &mut payload);
    payload
}

#[derive(Debug)]
pub(in crate::mqtt) enum BufferRecord<'a> {
    Row(BufferedRow<'a>),
    /// A birth or death of Sparkplug, on which the reading of later messages depends.
    Sparkplug {
        topic: &'a str,
        payload: &'a [u8],
    },
    /// The end of a message, after its other records.
    Message(MessageDigest),
    /// An encoded [`MessageHistory`], in place of all earlier messages.
    History(&'a [u8]),
}

impl BufferRecord<'_> {
    /// Whether this record completes a message or a snapshot. A restart cuts off all that follows
    /// the last such record.
    pub fn is_commit(&self) -> bool {
        matches!(self, Self::Message(_) | Self::History(_))
    }
}

/// Records that are appended together.
#[derive(Debug, Default)]
pub(in crate::mqtt) struct RecordBatch {
    pub(super) bytes: Vec<u8>,
}

impl RecordBatch {
    /// Returns the encoded size in bytes.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    pub fn rows(&self) -> impl Iterator<Item = BufferedRow<'_>> {
        Scanner::new(SegmentBytes(&self.bytes), 0).filter_map(|frame| match frame.record {
            BufferRecord::Row(row) => Some(row),
            _ => None,
        })
    }

    pub fn push_row(&mut self, table: &str, stamp: RowStamp, row: &RowRef<'_>) {
        LAYOUT.put(&mut self.bytes, |out| {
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

    pub fn push_sparkplug(&mut self, topic: &str, payload: &[u8]) {
        LAYOUT.put(&mut self.bytes, |out| {
            out.push(SPARKPLUG);
            put_text(out, topic);
            out.extend(payload);
        });
    }

    pub fn push_message(&mut self, digest: &MessageDigest) {
        LAYOUT.put(&mut self.bytes, |out| {
            out.extend([MESSAGE, digest.is_retained.into()]);
            out.extend(digest.packet_id.to_le_bytes());
            out.extend(digest.topic_hash.to_le_bytes());
            out.extend(digest.payload_hash.to_le_bytes());
        });
    }

    pub fn push_history(&mut self, history: &MessageHistory) {
        LAYOUT.put(&mut self.bytes, |out| {
            out.push(HISTORY);
            history.encode(out);
        });
    }
}

/// Appends a text after its length. That fits, since a topic has at most 65,535 bytes, and a table
/// fewer.
fn put_text(out: &mut Vec<u8>, text: &str) {
    out.extend((text.len() as u16).to_le_bytes());
    out.extend(text.as_bytes());
}

/// Takes `N` bytes off the front of `rest`.
fn take_bytes<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (bytes, after) = rest.split_first_chunk()?;
    *rest = after;
    Some(*bytes)
}

fn take_text<'a>(rest: &mut &'a [u8]) -> Option<&'a str> {
    let length = u16::from_le_bytes(take_bytes(rest)?);
    let text = rest.split_off(..usize::from(length))?;
    std::str::from_utf8(text).ok()
}

fn decode_record(body: &[u8]) -> Option<BufferRecord<'_>> {
    let (&kind, mut rest) = body.split_first()?;
    match kind {
        ROW | SHIFTED_ROW | REVISED_ROW => decode_row(kind, rest).map(BufferRecord::Row),
        SPARKPLUG => {
            let topic = take_text(&mut rest)?;
            Some(BufferRecord::Sparkplug { topic, payload: rest })
        }
        MESSAGE => decode_digest(rest).map(BufferRecord::Message),
        HISTORY => Some(BufferRecord::History(rest)),
        _ => None,
    }
}

fn decode_row(kind: u8, mut rest: &[u8]) -> Option<BufferedRow<'_>> {
    let repeated = if kind == REVISED_ROW { u16::from_le_bytes(take_bytes(&mut rest)?) } else { 0 };
    let shift = if kind == ROW { 0 } else { u32::from_le_bytes(take_bytes(&mut rest)?) };
    let table = take_text(&mut rest)?;
    let time = i64::from_le_bytes(take_bytes(&mut rest)?);
    let arrival = i64::from_le_bytes(take_bytes(&mut rest)?);
    let key = KeyHash(take_bytes(&mut rest)?);

    let stamp = RowStamp { time, shift, repeated, arrival };
    Some(BufferedRow { table, stamp, key, payload: rest })
}

fn decode_digest(mut rest: &[u8]) -> Option<MessageDigest> {
    let [retained] = take_bytes(&mut rest)?;
    let packet_id = u16::from_le_bytes(take_bytes(&mut rest)?);
    let topic_hash = u64::from_le_bytes(take_bytes(&mut rest)?);
    let payload_hash = u64::from_le_bytes(take_bytes(&mut rest)?);
    if !rest.is_empty() {
        return None;
    }
    Some(MessageDigest { packet_id, is_retained: retained != 0, topic_hash, payload_hash })
}

/// Encoded records, in the form that a [`Scanner`] reads.
#[derive(Clone, Copy)]
pub(super) struct SegmentBytes<'a>(pub &'a [u8]);

impl<'a> Framing for SegmentBytes<'a> {
    type Record = BufferRecord<'a>;

    fn read(&self, offset: usize) -> Option<(BufferRecord<'a>, usize)> {
        let body = LAYOUT.body(self.0.get(offset..)?)?;
        Some((decode_record(body)?, offset + PREFIX_BYTES + body.len()))
    }

    /// Finds the next valid record after a damaged one.
    fn resync(&self, damaged_offset: usize) -> Option<usize> {
        (damaged_offset + 1..self.0.len()).find(|&offset| {
            // The kind rules out most offsets without the cost of a checksum.
            let has_kind = matches!(self.0.get(offset + PREFIX_BYTES), Some(ROW..=REVISED_ROW));
            has_kind && self.read(offset).is_some()
        })
    }
}
