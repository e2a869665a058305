//! Converts messages without a broker, for this module's tests.

use std::sync::{Arc, LazyLock};

use super::buffer::RecordBatch;
use super::client::Message;
use super::intake::MessageIntake;
use super::{BrokerStats, MqttOptions, PreviewRow};
use crate::{IngressError, IngressOptions};

/// Messages arrive at 2026-05-01T12:00:09Z, so a row without a time of its own shows as `9`.
const ARRIVAL: i64 = 1_777_636_809_000_000_000;

static OPTIONS: LazyLock<IngressOptions> = LazyLock::new(IngressOptions::default);

pub(super) struct TestSubscriber {
    pub intake: MessageIntake<'static>,
    pub stats: Arc<BrokerStats>,
    /// The arrival time of the next messages.
    pub now: i64,
}

impl TestSubscriber {
    pub fn with_filter(filter: &str) -> Self {
        Self::new(&MqttOptions::default(), filter).unwrap()
    }

    pub fn with_mapping(yaml: &str) -> Result<Self, IngressError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, yaml).unwrap();
        Self::new(&MqttOptions { mapping: Some(file.path().into()), ..MqttOptions::default() }, "#")
    }

    fn new(mqtt: &MqttOptions, filter: &str) -> Result<Self, IngressError> {
        let stats = Arc::<BrokerStats>::default();
        let intake = MessageIntake::new(mqtt, &[filter.to_owned()], &OPTIONS, stats.clone())?;
        Ok(Self { intake, stats, now: ARRIVAL })
    }

    /// Delivers a message with QoS 0, and returns the records that it gives.
    pub fn batch(&mut self, topic: &str, payload: impl AsRef<[u8]>) -> RecordBatch {
        let message = Message {
            topic: topic.as_bytes(),
            payload: Ok(payload.as_ref()),
            packet_id: 0,
            is_exactly_once: false,
            is_duplicate: false,
            is_retained: false,
        };
        self.intake.ingest(&message, self.now);
        std::mem::take(&mut self.intake.batch)
    }

    /// Delivers a message, and returns its rows as an ordinary table would get them.
    pub fn rows(&mut self, topic: &str, payload: impl AsRef<[u8]>) -> Vec<PreviewRow> {
        let batch = self.batch(topic, payload);
        batch.rows().map(|row| PreviewRow::new(topic, &row, &OPTIONS).unwrap()).collect()
    }

    /// Delivers a message, and writes each row as its seconds after noon and its fields, without
    /// quotes: `0 a=1 b=on | 9 c=2`.
    pub fn brief(&mut self, topic: &str, payload: impl AsRef<[u8]>) -> String {
        let rows = self.rows(topic, payload).into_iter().map(|row| {
            let time = row.time.trim_start_matches("2026-05-01T12:00:0").trim_end_matches('Z');
            let fields: Vec<_> =
                row.fields.iter().map(|(name, value)| format!("{name}={value}")).collect();
            format!("{time} {}", fields.join(" ")).replace('"', "")
        });
        rows.collect::<Vec<_>>().join(" | ")
    }

    pub fn count(&self, name: &str) -> u64 {
        self.stats.report().counts.get(name).copied().unwrap_or_default()
    }
}
