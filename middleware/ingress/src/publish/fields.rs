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

/// How long readers of fields that are known may take to match.
const MATCH_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Fields(RwLock<Option<Arc<Served>>>);

struct Served {
    writer: RawWriter,
    since: Instant,
}

impl Fields {
    /// For a topic of rows.
    pub fn of(type_name: &str) -> Option<Self> {
        (type_name == Row::TYPE_NAME).then(Self::default)
    }

    /// Creates the writer if a reader of fields exists on the topic of `rows`, and drops it if none
    /// does. `topics` are those of the domain.
    pub fn serve(
        &self,
        participant: &Participant,
        topics: &[TopicInfo],
        rows: &RawWriter,
    ) -> Result<(), BusError> {
        let wanted = rows.qos().durability > Durability::Volatile || readers(topics, rows) > 0;
        if wanted != self.0.read().is_some() {
            let open = || {
                let topic = RawTopic::new(rows.topic(), Field::TYPE_NAME, true);
                let writer = participant.raw_writer(&topic, &offer(rows))?;
                Ok::<_, BusError>(Arc::new(Served { writer, since: Instant::now() }))
            };
            let served = wanted.then(open).transpose()?;
            *self.0.write() = served;
        }
        Ok(())
    }

    fn served(&self) -> Option<Arc<Served>> {
        self.0.read().clone()
    }

    /// Whether all readers of fields are matched, or have timed out.
    pub fn are_matched(&self, topics: &[TopicInfo], rows: &RawWriter) -> bool {
        self.served().is_none_or(|served| {
            served.since.elapsed() >= MATCH_TIMEOUT
                || served.writer.matched_readers() >= readers(topics, rows)
        })
    }

    pub fn matched_readers(&self) -> usize {
        self.served().map_or(0, |served| served.writer.matched_readers())
    }

    /// Writes the fields of a row, if they have a reader.
    pub fn write(&self, row: &[u8], time: i64) -> Result<(), WriteError> {
        let Some(served) = self.served() else { return Ok(()) };
        // A payload that is not a row has no fields.
        let Ok(row) = RowRef::decode(row) else { return Ok(()) };
        let mut payload = Vec::new();
        for field in row.split() {
            payload.clear();
            field.encode(Encoding::XCDR1, &mut payload);
            served.writer.write(&payload, time, Some(field.key_hash()))?;
        }
        Ok(())
    }

    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        self.served().is_none_or(|served| served.writer.wait_for_acknowledgments(timeout))
    }
}

/// The QoS of the rows, with the encoding that all readers accept.
fn offer(rows: &RawWriter) -> Qos {
    Qos { data_representation: vec![DataRepresentation::Xcdr1], ..rows.qos().clone() }
}

/// The number of readers of fields on the topic of `rows`.
fn readers(topics: &[TopicInfo], rows: &RawWriter) -> usize {
    let offered = offer(rows);
    let topic = topics.iter().find(|topic| topic.name == rows.topic());
    let readers = topic.into_iter().flat_map(|topic| &topic.readers);
    let of_fields = readers.filter(|reader| reader.type_name == Field::TYPE_NAME);
    of_fields.filter(|reader| check(&offered, &reader.qos).is_empty()).count()
}
