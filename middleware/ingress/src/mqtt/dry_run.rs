//! `tidewire ingress --dry-run`: shows the rows that live messages would give.
//!
//! It stores nothing, publishes nothing and leaves no session, so it does not disturb an ingress
//! that records from the same broker.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::{fmt, io};

use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value as Json};
use tidewire_bus::now_ns;
use tidewire_types::line::{RowRef, read_tags};

use super::broker::run_each;
use super::buffer::BufferedRow;
use super::client::{ClientError, Connector, Message};
use super::filter::unshared;
use super::intake::MessageIntake;
use super::payload::to_json;
use super::{BrokerStats, MqttOptions};
use crate::{IngressError, IngressOptions, IngressStats};

/// A row as it would be stored.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct PreviewRow {
    /// The topic of its message.
    pub topic: String,
    pub table: String,
    /// The time of the row, in RFC 3339.
    pub time: String,
    pub tags: Map<String, Json>,
    pub fields: Map<String, Json>,
}

impl PreviewRow {
    /// Shows a row as an ordinary table would get it. Returns `None` if it cannot be decoded.
    pub(super) fn new(
        topic: &str,
        row: &BufferedRow<'_>,
        options: &IngressOptions,
    ) -> Option<Self> {
        let (time, payload) = row.for_ordinary_table();
        let decoded = RowRef::decode(&payload).ok()?;
        let mut tags = read_tags(&decoded.tags).ok()?;

        // The collection point is shown only if the message has set another than the default.
        if decoded.point != options.point {
            tags.push(("point".into(), decoded.point.clone()));
        }

        let fields = decoded.fields.iter().map(|(name, value)| (name.to_string(), to_json(value)));
        Some(Self {
            topic: topic.to_owned(),
            table: format!("{}{}", options.prefix, row.table),
            time: Timestamp::from_nanosecond(time.into()).ok()?.to_string(),
            tags: tags.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
            fields: fields.collect(),
        })
    }
}

impl fmt::Display for PreviewRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.time, self.table)?;
        for (name, value) in &self.tags {
            write!(f, ",{name}={}", value.as_str().unwrap_or_default())?;
        }
        for (name, value) in &self.fields {
            write!(f, " {name}={value}")?;
        }
        Ok(())
    }
}

/// Passes the rows of all messages to `show`, until `stop` is set.
///
/// # Errors
/// Invalid options, or a connection fails.
pub fn dry_run(
    mqtt: &MqttOptions,
    options: &IngressOptions,
    stop: &AtomicBool,
    stats: &IngressStats,
    show: &(dyn Fn(PreviewRow) + Sync),
) -> Result<(), IngressError> {
    mqtt.check(options)?;

    // A request for a Sparkplug rebirth would interrupt the data for all other subscribers.
    let mqtt = MqttOptions { no_rebirth: true, ..mqtt.clone() };
    let mut previews = Vec::new();
    for url in mqtt.brokers()? {
        // In a shared subscription, the dry run would take messages away from its other members.
        let filters: Vec<_> =
            url.filters.iter().map(|filter| unshared(filter).to_owned()).collect();
        let stats = stats.add_broker(url.to_string());
        let connector = Connector::new(&url, &mqtt, options.max_frame)?;
        stats.state.lock().client_id = connector.client_id().to_owned();
        let intake = MessageIntake::new(&mqtt, &filters, options, stats.clone())?;
        previews.push(BrokerPreview { connector, filters, intake, options, stats, show });
    }

    run_each(previews, stop, stats, |mut preview, stopped| match preview.run(stopped) {
        Err(error) if !stopped() => {
            let failure = IngressError::system(&preview.stats.name, "cannot read messages");
            Err(failure(io::Error::other(error)))
        }
        _ => Ok(()),
    })
}

/// The dry run at one broker.
struct BrokerPreview<'a> {
    connector: Connector,
    filters: Vec<String>,
    intake: MessageIntake<'a>,
    options: &'a IngressOptions,
    stats: Arc<BrokerStats>,
    show: &'a (dyn Fn(PreviewRow) + Sync),
}

impl BrokerPreview<'_> {
    /// Connects once, and shows rows until `stopped`. A lost connection is not retried.
    fn run(&mut self, stopped: &dyn Fn() -> bool) -> Result<(), ClientError> {
        let mut client = self.connector.connect(stopped)?;
        self.stats.state.lock().version = Some(client.version.name());
        client.subscribe(&self.filters, &[])?;

        while !stopped() {
            client.receive(|message| {
                self.show_rows(message);
                true
            })?;
            client.acknowledge()?;
            if let Some(granted) = client.take_granted()? {
                self.stats.set_subscribed(granted.filters, granted.warnings);
            }
        }
        client.disconnect();
        Ok(())
    }

    fn show_rows(&mut self, message: &Message<'_>) {
        self.intake.ingest(message, now_ns());
        let batch = std::mem::take(&mut self.intake.batch);
        let topic = String::from_utf8_lossy(message.topic);
        for row in batch.rows() {
            if let Some(preview) = PreviewRow::new(&topic, &row, self.options) {
                (self.show)(preview);
            }
        }
    }
}
