//! Asks for subscriptions, and collects the broker's answers.
//!
//! Each filter has a packet of its own. Hosted brokers limit the filters of one packet, do not
//! announce that limit, and close the connection beyond it.

use std::collections::BTreeMap;

use super::incoming::SubscribeOutcome;
use super::{ClientError, Packet, outgoing};
use crate::mqtt::Version;
use crate::mqtt::filter::overlap;

pub(super) struct PendingSubscriptions {
    /// The filters without an answer, by packet id.
    unanswered_filters: BTreeMap<u16, String>,
    /// The number of obsolete filters whose end is not confirmed.
    unanswered_unsubscribes: usize,
    granted: GrantedFilters,
}

/// The filters that the broker has accepted, and messages about what it has refused or limited.
#[derive(Default)]
pub(in crate::mqtt) struct GrantedFilters {
    pub filters: Vec<String>,
    pub warnings: Vec<String>,
}

impl PendingSubscriptions {
    /// Begins to subscribe to `filters` and to unsubscribe from `obsolete`, and returns the packets
    /// to send. They subscribe first, so that a topic that both lists select has no gap.
    pub fn request(
        version: Version,
        filters: &[String],
        obsolete: &[String],
    ) -> Result<(Self, Vec<u8>), ClientError> {
        let mut packet_ids = 1..=u16::MAX;
        let mut packets = Vec::new();
        let mut unanswered_filters = BTreeMap::new();
        for (filter, packet_id) in filters.iter().zip(&mut packet_ids) {
            packets.extend(outgoing::subscribe(version, packet_id, filter)?);
            unanswered_filters.insert(packet_id, filter.clone());
        }
        for (filter, packet_id) in obsolete.iter().zip(packet_ids) {
            packets.extend(outgoing::unsubscribe(version, packet_id, filter)?);
        }

        let pending = Self {
            unanswered_filters,
            unanswered_unsubscribes: obsolete.len(),
            granted: GrantedFilters::default(),
        };
        Ok((pending, packets))
    }

    /// Takes any packet from the broker, and ignores those that answer none of the requests.
    pub fn note_answer(&mut self, packet: &Packet<'_>) {
        match packet {
            Packet::Unsubscribed => {
                self.unanswered_unsubscribes = self.unanswered_unsubscribes.saturating_sub(1)
            }
            Packet::Subscribed { packet_id, outcomes } => {
                if let Some(filter) = self.unanswered_filters.remove(packet_id)
                    && let Some(outcome) = outcomes.first()
                {
                    self.granted.add(filter, outcome);
                }
            }
            _ => {}
        }
    }

    pub fn are_answered(&self) -> bool {
        self.unanswered_filters.is_empty() && self.unanswered_unsubscribes == 0
    }

    /// Returns the outcome, once all requests are answered.
    ///
    /// # Errors
    /// The broker has refused every filter.
    pub fn granted(self) -> Result<GrantedFilters, ClientError> {
        if self.granted.filters.is_empty() {
            return Err(ClientError::Refused(self.granted.warnings.join("; ")));
        }
        Ok(self.granted)
    }
}

impl GrantedFilters {
    fn add(&mut self, filter: String, outcome: &SubscribeOutcome) {
        if let SubscribeOutcome::Refused { reason } = outcome {
            self.warnings.push(format!(
                "the broker has refused the subscription to `{filter}` ({reason}): check this user's access rights"
            ));
            return;
        }

        if let SubscribeOutcome::Granted { qos: 0 } = outcome {
            self.warnings.push(format!(
                "the broker grants only QoS 0 for `{filter}`, so messages are lost during any outage: allow QoS 1 there"
            ));
        }
        if let Some(other) = self.filters.iter().find(|other| overlap(other, &filter)) {
            self.warnings.push(format!(
                "the broker may deliver a topic twice that matches both `{other}` and `{filter}`: end the URL with one filter for both"
            ));
        }
        self.filters.push(filter);
    }
}
