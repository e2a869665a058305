//! Shows the rows that live messages would give. It stores nothing, publishes nothing and leaves no session.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::{fmt, io};

use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value as Json};
use tidewire_bus::now_ns;
use tidewire_types::line::{RowRef, read_tags};

use super::buffer::Row;
use super::client::{ClientError, Connector, Message};
use super::intake::Intake;
use super::pattern::unshared;
use super::payload::to_json;
use super::{BrokerStats, MqttOptions, run_each};
use crate::{IngressError, IngressOptions, IngressStats};

/// A row as it would be stored.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct PreviewRow {
    /// The topic of its message.
    pub topic: String,
    pub table: String,
    /// In RFC 3339.
    pub time: String,
    pub tags: Map<String, Json>,
    pub fields: Map<String, Json>,
}

impl PreviewRow {
    pub(super) fn new(topic: &str, row: &Row<'_>, options: &IngressOptions) -> Option<Self> {
        let (time, payload) = row.for_table(false);
        let decoded = RowRef::decode(&payload).ok()?;
        let mut tags = read_tags(&decoded.tags).ok()?;
        if decoded.point != options.point {
            tags.push(("point".into(), decoded.point.clone()));
        }
        Some(Self {
            topic: topic.to_owned(),
            table: format!("{}{}", options.prefix, row.table),
            time: Timestamp::from_nanosecond(time.into()).ok()?.to_string(),
            tags: tags.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
            fields: decoded
                .fields
                .iter()
                .map(|(name, value)| (name.to_string(), to_json(value)))
                .collect(),
        })
    }
}

impl fmt::Display for PreviewRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.time, self.table)?;
        for (name, value) in &self.tags {
            write!(f, ",{name}={}", value.as_str().unwrap_or_default())?;
        }
        self.fields.iter().try_for_each(|(name, value)| write!(f, " {name}={value}"))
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
    let mqtt = MqttOptions { no_rebirth: true, ..mqtt.clone() };
    let mut previews = Vec::new();
    for url in mqtt.brokers()? {
        // As a member of a shared subscription, it would take messages from those who record them.
        let filters: Vec<_> =
            url.filters.iter().map(|filter| unshared(filter).to_owned()).collect();
        let stats = stats.broker(url.to_string());
        let connector = Connector::new(&url, &mqtt, options.max_frame)?;
        stats.state.lock().client_id = connector.client_id().to_owned();
        let intake = Intake::new(&mqtt, &filters, options, stats.clone())?;
        previews.push(Preview { connector, filters, intake, options, stats, show });
    }
    run_each(previews, stop, stats, |mut preview, stopped| match preview.run(stopped) {
        Err(error) if !stopped() => Err(IngressError::system(
            &preview.stats.name,
            "cannot read messages",
        )(io::Error::other(error))),
        _ => Ok(()),
    })
}

struct Preview<'a> {
    connector: Connector,
    filters: Vec<String>,
    intake: Intake<'a>,
    options: &'a IngressOptions,
    stats: Arc<BrokerStats>,
    show: &'a (dyn Fn(PreviewRow) + Sync),
}

impl Preview<'_> {
    fn run(&mut self, stopped: &dyn Fn() -> bool) -> Result<(), ClientError> {
        let mut client = self.connector.connect(stopped)?;
        self.stats.state.lock().version = Some(client.version.name());
        client.subscribe(&self.filters, &[])?;
        while !stopped() {
            client.receive(|message| {
                self.take(message);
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

    fn take(&mut self, message: &Message<'_>) {
        self.intake.take(message, now_ns());
        let batch = std::mem::take(&mut self.intake.batch);
        let topic = String::from_utf8_lossy(message.topic);
        batch
            .rows()
            .filter_map(|row| PreviewRow::new(&topic, &row, self.options))
            .for_each(self.show);
    }
}
