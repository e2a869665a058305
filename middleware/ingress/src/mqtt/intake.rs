//! Turns each MQTT message into records for the buffer on disk, unless it is there already.
//!
//! Beside the rows, the records hold what a restart needs to go on: a digest of each message, by
//! which a repetition is recognised, and the births and deaths of Sparkplug.

use std::collections::HashSet;
use std::sync::Arc;

use tidewire_types::line::RowRef;

use super::MqttOptions;
use super::buffer::{BufferRecord, RecordBatch};
use super::client::Message;
use super::history::{MessageDigest, MessageHistory, stable_hash};
use super::payload::PayloadDecoder;
use super::quarantine::{self, Quarantine, RefusedMessage};
use super::stats::{BrokerCounter, BrokerStats};
use crate::publish::check_topic;
use crate::stats::EndpointStats;
use crate::{IngressError, IngressOptions, Reason, Reject};

pub(super) struct MessageIntake<'a> {
    pub decoder: PayloadDecoder<'a>,
    /// The records that are not in the buffer yet.
    pub batch: RecordBatch,
    history: MessageHistory,
    /// The tables that have had a row since the start, which `max_topics` limits.
    tables: HashSet<String>,
    quarantine: Quarantine,
    options: &'a IngressOptions,
    stats: Arc<BrokerStats>,
}

impl<'a> MessageIntake<'a> {
    /// `filters` are the subscriptions that the messages come from.
    pub fn new(
        mqtt: &MqttOptions,
        filters: &[String],
        options: &'a IngressOptions,
        stats: Arc<BrokerStats>,
    ) -> Result<Self, IngressError> {
        let decoder = PayloadDecoder::new(mqtt, filters, options, stats.clone())?;
        Ok(Self {
            decoder,
            batch: RecordBatch::default(),
            history: MessageHistory::default(),
            tables: HashSet::new(),
            quarantine: Quarantine::default(),
            options,
            stats,
        })
    }

    /// Applies a record from before a restart.
    pub fn restore(&mut self, record: BufferRecord<'_>) {
        match record {
            BufferRecord::Row(_) => {}
            BufferRecord::Sparkplug { topic, payload } => {
                self.decoder.sparkplug.restore(topic, payload)
            }
            BufferRecord::Message(digest) => self.history.add(&digest),
            BufferRecord::History(bytes) => {
                self.history = MessageHistory::decode(bytes).unwrap_or_default()
            }
        }
    }

    /// Appends the records from which [`Self::restore`] rebuilds the present state.
    pub fn snapshot(&self, batch: &mut RecordBatch) {
        for (topic, payload) in self.decoder.sparkplug.births() {
            batch.push_sparkplug(topic, payload);
        }
        // The history comes last, since it marks the snapshot as complete.
        batch.push_history(&self.history);
    }

    /// Notes that the broker has begun a new session, so that earlier packet ids mean nothing.
    pub fn begin_session(&mut self) {
        self.history.begin_session();
        self.batch.push_history(&self.history);
    }

    /// Adds the records of a message that has arrived at `now`, in ns since the Unix epoch. A
    /// message that is repeated or invalid is counted.
    pub fn ingest(&mut self, message: &Message<'_>, now: i64) {
        EndpointStats::add(&self.stats.endpoint.received, 1);
        EndpointStats::add(&self.stats.endpoint.bytes, message.payload_size() as u64);

        let digest = digest_of(message);
        if message.is_duplicate && self.history.is_redelivery(&digest) {
            self.stats.add(BrokerCounter::Redelivered, 1);
            return;
        }

        if self.history.is_retained_again(&digest) {
            self.stats.add(BrokerCounter::RetainedAgain, 1);
        } else if let Err(Reject { reason, text }) = self.add_rows(message, now) {
            let topic = String::from_utf8_lossy(message.topic);
            let reject = Reject::new(reason, format!("`{topic:.200}`: {text}"));
            self.stats.endpoint.reject(&reject, &"the broker");
        }

        // The digest comes last, since it marks the records of the message as complete.
        self.history.add(&digest);
        self.batch.push_message(&digest);
    }

    /// Decodes a message into the batch. Its valid rows stay there even if this returns an error.
    fn add_rows(&mut self, message: &Message<'_>, now: i64) -> Result<(), Reject> {
        let topic = std::str::from_utf8(message.topic)
            .map_err(|_| Reject::new(Reason::Topic, "the topic is not UTF-8"))?;
        let payload = message.payload.map_err(|size| {
            let text = format!("{size} bytes are more than {} (max_frame)", self.options.max_frame);
            Reject::new(Reason::TooLarge, text)
        })?;

        let mut emit = |table: &str, stamp, row: &RowRef<'_>| {
            admit_table(table, &mut self.tables, self.options)?;
            self.batch.push_row(table, stamp, row);
            Ok(())
        };
        let outcome = self.decoder.decode(topic, payload, now, &mut emit);
        if outcome.changes_births {
            self.batch.push_sparkplug(topic, payload);
        }
        let Some(reject) = outcome.reject else { return Ok(()) };
        // A topic that the options leave out is no mistake of its message.
        if reject.reason != Reason::Topic {
            self.keep_refused(RefusedMessage { topic, payload, reason: &reject.text }, now);
        }
        Err(reject)
    }

    fn keep_refused(&mut self, message: RefusedMessage<'_>, now: i64) {
        let topic = format!("{}{}", self.options.prefix, quarantine::TABLE);
        if check_topic(&topic, &self.options.allow).is_ok()
            && let Some((stamp, row)) = self.quarantine.row(message, now)
        {
            self.batch.push_row(quarantine::TABLE, stamp, &row);
            self.stats.add(BrokerCounter::Quarantined, 1);
        }
    }
}

fn digest_of(message: &Message<'_>) -> MessageDigest {
    MessageDigest {
        packet_id: message.packet_id,
        is_retained: message.is_retained,
        topic_hash: stable_hash(message.topic),
        payload_hash: match message.payload {
            Ok(payload) => stable_hash(payload),
            // An oversized payload is not read, so its size stands in.
            Err(size) => size as u64,
        },
    }
}

/// Adds a table to `tables` if it is new and the options allow it.
fn admit_table(
    table: &str,
    tables: &mut HashSet<String>,
    options: &IngressOptions,
) -> Result<(), Reject> {
    if tables.contains(table) {
        return Ok(());
    }

    check_topic(&format!("{}{table}", options.prefix), &options.allow)?;
    if tables.len() >= options.max_topics {
        let text = format!(
            "`{table}` is one table too many: {} are written (max_topics); make this level a tag with --pattern",
            tables.len()
        );
        return Err(Reject::new(Reason::Topic, text));
    }
    tables.insert(table.to_owned());
    Ok(())
}
