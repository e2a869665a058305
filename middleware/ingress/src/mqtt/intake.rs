//! Turns each message into records for the buffer, unless it is there already.

use std::collections::HashSet;
use std::sync::Arc;

use tidewire_types::line::RowRef;

use super::MqttOptions;
use super::buffer::{Batch, Record};
use super::client::Message;
use super::history::{Digest, History, hash};
use super::payload::Decoder;
use super::stats::{BrokerStats, Count};
use crate::publish::check_topic;
use crate::stats::EndpointStats;
use crate::{IngressError, IngressOptions, Reason, Reject};

pub(super) struct Intake<'a> {
    pub decoder: Decoder<'a>,
    /// The records that are not in the buffer yet.
    pub batch: Batch,
    history: History,
    tables: HashSet<String>,
    options: &'a IngressOptions,
    stats: Arc<BrokerStats>,
}

impl<'a> Intake<'a> {
    pub fn new(
        mqtt: &MqttOptions,
        filters: &[String],
        options: &'a IngressOptions,
        stats: Arc<BrokerStats>,
    ) -> Result<Self, IngressError> {
        let (batch, history, tables) = Default::default();
        let decoder = Decoder::new(mqtt, filters, options, stats.clone())?;
        Ok(Self { decoder, batch, history, tables, options, stats })
    }

    /// Applies a record from before a restart.
    pub fn restore(&mut self, record: Record<'_>) {
        match record {
            Record::Row(_) => {}
            Record::Sparkplug { topic, payload } => self.decoder.sparkplug.restore(topic, payload),
            Record::Message(digest) => self.history.add(&digest),
            Record::History(bytes) => self.history = History::decode(bytes).unwrap_or_default(),
        }
    }

    /// Appends the records from which [`Self::restore`] rebuilds the present state.
    pub fn snapshot(&self, batch: &mut Batch) {
        self.decoder
            .sparkplug
            .births()
            .for_each(|(topic, payload)| batch.sparkplug(topic, payload));
        batch.history(&self.history);
    }

    /// The broker has no earlier session.
    pub fn begin_session(&mut self) {
        self.history.begin_session();
        self.batch.history(&self.history);
    }

    /// Takes a message that has arrived at `now`, in ns since the Unix epoch. One without rows is counted.
    pub fn take(&mut self, message: &Message<'_>, now: i64) {
        let size = message.payload.map_or_else(|size| size, <[u8]>::len);
        EndpointStats::add(&self.stats.endpoint.received, 1);
        EndpointStats::add(&self.stats.endpoint.bytes, size as u64);
        let digest = Digest {
            packet_id: message.packet_id,
            is_retained: message.is_retained,
            topic: hash(message.topic),
            payload: message.payload.map_or(size as u64, hash),
        };
        if message.is_duplicate && self.history.is_redelivery(&digest) {
            return self.stats.add(Count::Redelivered, 1);
        }
        if self.history.is_retained_again(&digest) {
            self.stats.add(Count::RetainedAgain, 1);
        } else if let Err(Reject { reason, text }) = self.convert(message, now) {
            let topic = String::from_utf8_lossy(message.topic);
            let reject = Reject::new(reason, format!("`{topic:.200}`: {text}"));
            self.stats.endpoint.reject(&reject, &"the broker");
        }
        self.history.add(&digest);
        self.batch.message(&digest);
    }

    fn convert(&mut self, message: &Message<'_>, now: i64) -> Result<(), Reject> {
        let Self { decoder, batch, tables, options, .. } = self;
        let topic = std::str::from_utf8(message.topic)
            .map_err(|_| Reject::new(Reason::Topic, "the topic is not UTF-8"))?;
        let payload = message.payload.map_err(|size| {
            let text = format!("{size} bytes are more than {} (max_frame)", options.max_frame);
            Reject::new(Reason::TooLarge, text)
        })?;
        let mut emit = |table: &str, stamp, row: &RowRef<'_>| {
            if !tables.contains(table) {
                check_topic(&format!("{}{table}", options.prefix), &options.allow)?;
                if tables.len() >= options.max_topics {
                    let text = format!(
                        "`{table}` is one table too many: {} are written (max_topics); make this level a tag with --pattern",
                        tables.len()
                    );
                    return Err(Reject::new(Reason::Topic, text));
                }
                tables.insert(table.to_owned());
            }
            batch.row(table, stamp, row);
            Ok(())
        };
        let decoded = decoder.decode(topic, payload, now, &mut emit);
        if decoded.is_state {
            batch.sparkplug(topic, payload);
        }
        decoded.reject.map_or(Ok(()), Err)
    }
}
