//! Entry points without a broker, for `tests/fuzz` and this crate's tests only. They are not part
//! of the API.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_idl::{Encoding, TypeSupport};
use tidewire_types::line::{Row, RowRef};

use super::buffer::RowStamp;
use super::client::{Packet, parse};
use super::pattern::TopicPattern;
use super::payload::PayloadDecoder;
use super::{BrokerStats, MqttOptions, Version};
use crate::{IngressError, IngressOptions, Reject};

/// Each entry is a table, a time in ns since the Unix epoch, and a row.
pub type Rows = Vec<(String, i64, Row)>;

/// Converts messages as a subscriber does.
pub struct Messages<'a> {
    decoder: PayloadDecoder<'a>,
    stats: Arc<BrokerStats>,
}

impl<'a> Messages<'a> {
    /// Acts as a subscriber to all topics.
    ///
    /// # Errors
    /// A pattern or the mapping is invalid.
    pub fn new(mqtt: &'a MqttOptions, options: &'a IngressOptions) -> Result<Self, IngressError> {
        let stats = Arc::<BrokerStats>::default();
        let decoder = PayloadDecoder::new(mqtt, &["#".to_owned()], options, stats.clone())?;
        Ok(Self { decoder, stats })
    }

    /// Returns the rows of a message that has arrived at `now`, and why a part of it has none.
    ///
    /// # Panics
    /// A row cannot be read back.
    pub fn decode(&mut self, topic: &str, payload: &[u8], now: i64) -> (Rows, Option<Reject>) {
        let mut rows = Vec::new();
        let mut emit = |table: &str, stamp: RowStamp, row: &RowRef<'_>| {
            let mut bytes = Vec::new();
            row.encode(Encoding::XCDR1, &mut bytes);
            let decoded = Row::decode(&bytes).expect("a valid row");
            rows.push((table.to_owned(), stamp.shifted_time(), decoded));
            Ok(())
        };
        let reject = self.decoder.decode(topic, payload, now, &mut emit).reject;
        (rows, reject)
    }

    /// Returns the broker's counters that are not zero, by name.
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.stats.report().counts
    }
}

/// Whether a pattern matches a topic, and whether rumqttc finds that its filter does. `None` for an
/// invalid pattern.
pub fn matches(pattern: &str, topic: &str) -> Option<(bool, bool)> {
    let pattern = TopicPattern::parse(pattern).ok()?;
    Some((pattern.route(topic).is_some(), rumqttc_v4::matches(topic, &pattern.filter())))
}

/// Returns the payloads of the messages that a broker sends as `bytes`, except oversized ones.
pub fn payloads(mut bytes: &[u8], version: Version, max_payload: usize) -> Vec<&[u8]> {
    let mut payloads = Vec::new();
    while let Ok(Some((packet, length))) = parse(bytes, version, max_payload) {
        if let Packet::Message(message) = packet
            && let Ok(payload) = message.payload
        {
            payloads.push(payload);
        }

        // An oversized message is parsed before all its bytes are there.
        bytes = bytes.get(length..).unwrap_or_default();
    }
    payloads
}
