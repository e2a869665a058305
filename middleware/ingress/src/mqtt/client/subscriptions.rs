//! Asks for subscriptions, and collects the broker's answers.
//!
//! Each filter has a packet of its own. Hosted brokers limit the filters of one packet, do not announce that limit, and close the
//! connection beyond it.

use std::collections::BTreeMap;

use super::{ClientError, Packet, outgoing};
use crate::mqtt::Version;
use crate::mqtt::pattern::overlap;

pub(super) struct Subscriptions {
    /// The filters without an answer, by packet id.
    waiting: BTreeMap<u16, String>,
    /// The number of former filters whose end is not confirmed.
    ending: usize,
    granted: Granted,
}

#[derive(Default)]
pub(in crate::mqtt) struct Granted {
    pub filters: Vec<String>,
    pub warnings: Vec<String>,
}

impl Subscriptions {
    /// Also returns the packets to send. They subscribe first, so that a topic of both the old and the new filters has no gap.
    pub fn request(
        version: Version,
        filters: &[String],
        former: &[String],
    ) -> Result<(Self, Vec<u8>), ClientError> {
        let mut packet_ids = 1..=u16::MAX;
        let mut packets = Vec::new();
        let mut waiting = BTreeMap::new();
        for (filter, packet_id) in filters.iter().zip(&mut packet_ids) {
            packets.extend(outgoing::subscribe(version, packet_id, filter)?);
            waiting.insert(packet_id, filter.clone());
        }
        for (filter, packet_id) in former.iter().zip(packet_ids) {
            packets.extend(outgoing::unsubscribe(version, packet_id, filter)?);
        }
        Ok((Self { waiting, ending: former.len(), granted: Granted::default() }, packets))
    }

    pub fn note(&mut self, packet: &Packet<'_>) {
        match packet {
            Packet::Unsubscribed => self.ending = self.ending.saturating_sub(1),
            Packet::Subscribed(packet_id, codes) => {
                if let Some((filter, code)) = self.waiting.remove(packet_id).zip(codes.first()) {
                    self.granted.add(filter, code);
                }
            }
            _ => {}
        }
    }

    pub fn are_answered(&self) -> bool {
        self.waiting.is_empty() && self.ending == 0
    }

    /// # Errors
    /// The broker has refused every filter.
    pub fn granted(self) -> Result<Granted, ClientError> {
        if self.granted.filters.is_empty() {
            return Err(ClientError::Refused(self.granted.warnings.join("; ")));
        }
        Ok(self.granted)
    }
}

impl Granted {
    fn add(&mut self, filter: String, code: &Result<u8, String>) {
        if let Err(why) = code {
            return self.warnings.push(format!(
                "the broker has refused the subscription to `{filter}` ({why}): check this user's access rights"
            ));
        }
        if *code == Ok(0) {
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
