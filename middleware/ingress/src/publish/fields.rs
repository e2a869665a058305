//! Republishes rows as single fields, for programs that read [`Field`].
//!
//! Fields have their own writer on the rows' topic. It exists only while a reader of fields does,
//! so it costs nothing and stays undiscovered otherwise. On a durable topic it always exists.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use tidewire_bus::{BusError, Participant, RawTopic, RawWriter, TopicInfo, WriteError};
use tidewire_idl::{Encoding, TypeSupport};
use tidewire_qos::policy::{DataRepresentation, Durability};
use tidewire_qos::{Qos, check};
use tidewire_types::line::{Field, Row, RowRef};

/// How long the discovered readers of fields may take to match a new writer.
const MATCH_TIMEOUT: Duration = Duration::from_millis(500);

/// The companion of one writer of rows, which the methods get as `row_writer`. Their `topics` are
/// all topics of the domain.
#[derive(Default)]
pub(super) struct FieldPublisher {
    active: RwLock<Option<Arc<FieldWriter>>>,
}

struct FieldWriter {
    writer: RawWriter,
    created_at: Instant,
}

impl FieldPublisher {
    /// Returns `None` unless the type is that of rows.
    pub fn for_type(type_name: &str) -> Option<Self> {
        (type_name == Row::TYPE_NAME).then(Self::default)
    }

    /// Creates the writer of fields if it has become needed, and drops it if it no longer is.
    pub fn update_writer(
        &self,
        participant: &Participant,
        topics: &[TopicInfo],
        row_writer: &RawWriter,
    ) -> Result<(), BusError> {
        let is_durable = row_writer.qos().durability > Durability::Volatile;
        let is_needed = is_durable || count_field_readers(topics, row_writer) > 0;
        let exists = self.active.read().is_some();

        if is_needed && !exists {
            let is_keyed = true;
            let topic = RawTopic::new(row_writer.topic(), Field::TYPE_NAME, is_keyed);
            let writer = participant.raw_writer(&topic, &field_qos(row_writer))?;
            let created = Arc::new(FieldWriter { writer, created_at: Instant::now() });
            *self.active.write() = Some(created);
        } else if !is_needed && exists {
            *self.active.write() = None;
        }
        Ok(())
    }

    /// Returns a handle of the writer, so that the lock is not held while a write blocks.
    fn active(&self) -> Option<Arc<FieldWriter>> {
        self.active.read().clone()
    }

    /// Whether all readers of fields are matched, or have timed out.
    pub fn are_readers_matched(&self, topics: &[TopicInfo], row_writer: &RawWriter) -> bool {
        let Some(active) = self.active() else { return true };
        active.created_at.elapsed() >= MATCH_TIMEOUT
            || active.writer.matched_readers() >= count_field_readers(topics, row_writer)
    }

    pub fn matched_readers(&self) -> usize {
        self.active().map_or(0, |active| active.writer.matched_readers())
    }

    /// Writes each field of an encoded row as a sample, if the writer of fields exists.
    pub fn write(&self, row: &[u8], time: i64) -> Result<(), WriteError> {
        let Some(active) = self.active() else { return Ok(()) };
        // A payload that is not a row has no fields.
        let Ok(row) = RowRef::decode(row) else { return Ok(()) };

        let mut payload = Vec::new();
        for field in row.split() {
            payload.clear();
            field.encode(Encoding::XCDR1, &mut payload);
            active.writer.write(&payload, time, Some(field.key_hash()))?;
        }
        Ok(())
    }

    /// Waits until remote RELIABLE readers have acknowledged everything. Returns false on timeout.
    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        self.active().is_none_or(|active| active.writer.wait_for_acknowledgments(timeout))
    }
}

/// Fields have the QoS of their rows, with the encoding that all readers accept.
fn field_qos(row_writer: &RawWriter) -> Qos {
    Qos { data_representation: vec![DataRepresentation::Xcdr1], ..row_writer.qos().clone() }
}

/// Counts the readers of fields on the rows' topic whose QoS is compatible.
fn count_field_readers(topics: &[TopicInfo], row_writer: &RawWriter) -> usize {
    let Some(topic) = topics.iter().find(|topic| topic.name == row_writer.topic()) else {
        return 0;
    };
    let offered = field_qos(row_writer);
    let field_readers = topic.readers.iter().filter(|reader| reader.type_name == Field::TYPE_NAME);
    field_readers.filter(|reader| check(&offered, &reader.qos).is_empty()).count()
}
