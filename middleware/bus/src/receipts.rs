//! Receipts: recorders report which samples of a writer are on their disks, so that a writer with a
//! log can release them.
//!
//! Internal to Tidewire. Receipts are cumulative and repeated, so they travel BEST_EFFORT and never
//! block a recorder. See `docs/decisions/0030-mqtt-acknowledgements.md`.
//!
//! A message is an encapsulation header and any number of receipts, each in this layout:
//!
//! | bytes | content |
//! |---|---|
//! | 16 | the writer's GUID |
//! | 8 + 8 | the start and the end of `stored`, little-endian |
//! | 1 + 1 + 1 | `is_local`, `is_idle` and `is_events` |
//! | 5 | padding |

use std::ops::Range;

use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_qos::policy::History;

use crate::{BusError, Participant, RawReader, RawTopic, RawWriter, WriteError, now_ns};

pub(crate) const TOPIC: &str = "_tidewire/receipts";

/// The name of a row's last field, if that is its arrival number. A recorder stores such a row in
/// an event table, and only once.
pub const ARRIVAL_FIELD: &str = "_arrival";

/// The encapsulation header of XCDR1, little-endian.
const HEADER: [u8; 4] = [0, 1, 0, 0];

const RECEIPT_BYTES: usize = 40;
const PADDING_BYTES: usize = 5;

/// How many messages wait for a reader before the oldest is dropped.
const DEPTH: u32 = 64;

/// What one recorder has of one writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    pub writer: Guid,
    /// The latest sequence numbers without a gap whose samples are on disk, or rejected for good.
    /// Empty before the first.
    pub stored: Range<u64>,
    /// Whether `stored` has the sequence numbers of shared memory. Those of DDS differ, because it
    /// counts only what it has carried.
    pub is_local: bool,
    /// Whether the recorder has finished with all that it has received on the topic.
    pub is_idle: bool,
    /// Whether the rows go to an event table, and so should have an [`ARRIVAL_FIELD`].
    pub is_events: bool,
}

fn topic_and_qos() -> (RawTopic, Qos) {
    let qos = Qos { history: History::KeepLast(DEPTH), ..Qos::sensor_data() };
    (RawTopic::new(TOPIC, "tidewire::Receipts", false), qos)
}

/// Sends the receipts of a recorder.
pub struct ReceiptWriter(RawWriter);

impl ReceiptWriter {
    pub fn new(participant: &Participant) -> Result<Self, BusError> {
        let (topic, qos) = topic_and_qos();
        participant.raw_writer(&topic, &qos).map(Self)
    }

    /// Sends receipts as one message.
    pub fn write(&self, receipts: &[Receipt]) -> Result<(), WriteError> {
        let mut bytes = HEADER.to_vec();
        for receipt in receipts {
            encode(receipt, &mut bytes);
        }
        self.0.write(&bytes, now_ns(), None)
    }
}

/// Receives the receipts of all recorders, for a writer with a log.
pub struct ReceiptReader(RawReader);

impl ReceiptReader {
    pub fn new(participant: &Participant) -> Result<Self, BusError> {
        let (topic, qos) = topic_and_qos();
        participant.raw_reader(&topic, &qos).map(Self)
    }

    /// Whether any recorder sends receipts.
    pub fn has_recorders(&self) -> bool {
        self.0.matched_writers() > 0
    }

    /// The next message: an endpoint of the recorder, and its receipts.
    pub fn take(&self) -> Option<(Guid, Vec<Receipt>)> {
        let sample = self.0.take().ok()??;
        let body = sample.payload.strip_prefix(&HEADER).unwrap_or_default();
        let (encoded, _) = body.as_chunks();
        let receipts = encoded.iter().filter_map(decode).collect();
        Some((sample.info.writer, receipts))
    }
}

fn encode(receipt: &Receipt, bytes: &mut Vec<u8>) {
    bytes.extend(receipt.writer.0);
    bytes.extend(receipt.stored.start.to_le_bytes());
    bytes.extend(receipt.stored.end.to_le_bytes());
    bytes.extend([receipt.is_local, receipt.is_idle, receipt.is_events].map(u8::from));
    bytes.extend([0; PADDING_BYTES]);
}

fn decode(bytes: &[u8; RECEIPT_BYTES]) -> Option<Receipt> {
    let (writer, rest) = bytes.split_first_chunk()?;
    let (start, rest) = rest.split_first_chunk()?;
    let (end, flags) = rest.split_first_chunk()?;
    Some(Receipt {
        writer: Guid(*writer),
        stored: u64::from_le_bytes(*start)..u64::from_le_bytes(*end),
        is_local: *flags.first()? != 0,
        is_idle: *flags.get(1)? != 0,
        is_events: *flags.get(2)? != 0,
    })
}
