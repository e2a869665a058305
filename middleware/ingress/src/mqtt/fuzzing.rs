//! Entry points without a broker, for `tests/fuzz` and this crate's tests only. They are not part of the API.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_idl::{Encoding, TypeSupport};
use tidewire_types::line::{Row, RowRef};

use super::buffer::Stamp;
use super::client::{Packet, parse};
use super::pattern::Pattern;
use super::payload::Decoder;
use super::{BrokerStats, MqttOptions, Version};
use crate::{IngressError, IngressOptions, Reject};

/// The table, the time and the row.
pub type Rows = Vec<(String, i64, Row)>;

/// Converts messages as a subscriber does.
pub struct Messages<'a>(Decoder<'a>, Arc<BrokerStats>);

impl<'a> Messages<'a> {
    /// # Errors
    /// An invalid pattern.
    pub fn new(mqtt: &'a MqttOptions, options: &'a IngressOptions) -> Result<Self, IngressError> {
        let stats = Arc::<BrokerStats>::default();
        Ok(Self(Decoder::new(mqtt, &["#".to_owned()], options, stats.clone())?, stats))
    }

    /// # Panics
    /// A row cannot be read back.
    pub fn decode(&mut self, topic: &str, payload: &[u8], now: i64) -> (Rows, Option<Reject>) {
        let mut rows = Vec::new();
        let mut emit = |table: &str, stamp: Stamp, row: &RowRef<'_>| {
            let mut bytes = Vec::new();
            row.encode(Encoding::XCDR1, &mut bytes);
            rows.push((
                table.to_owned(),
                stamp.shifted_time(),
                Row::decode(&bytes).expect("a valid row"),
            ));
            Ok(())
        };
        let reject = self.0.decode(topic, payload, now, &mut emit).reject;
        (rows, reject)
    }

    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.1.report().counts
    }
}

/// Whether a pattern matches a topic, and whether rumqttc finds that its filter does. `None` for an invalid pattern.
pub fn matches(pattern: &str, topic: &str) -> Option<(bool, bool)> {
    let pattern = Pattern::parse(pattern).ok()?;
    Some((pattern.route(topic).is_some(), rumqttc_v4::matches(topic, &pattern.filter())))
}

/// The payloads of the messages that a broker sends as `bytes`.
pub fn payloads(mut bytes: &[u8], version: Version, max_payload: usize) -> Vec<&[u8]> {
    let mut payloads = Vec::new();
    while let Ok(Some((packet, length))) = parse(bytes, version, max_payload) {
        if let Packet::Message(message) = packet {
            payloads.extend(message.payload);
        }
        bytes = bytes.get(length..).unwrap_or_default();
    }
    payloads
}
