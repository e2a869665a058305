//! Recognises messages whose rows are already in the buffer, so that they are not stored twice.
//!
//! A broker repeats a message in two cases. It *redelivers* one whose acknowledgement it has not
//! received, with the same packet id and the DUP flag. And it sends the *retained* message of each
//! topic when we subscribe. The history is saved in the buffer, and so survives a restart.

use std::collections::{HashMap, VecDeque};

use super::client::NO_PACKET_ID;

/// How many unacknowledged messages an MQTT 5 broker may send. It is well below the 65,535 packet
/// ids, so the ids of that many earlier messages differ from those in flight.
pub(super) const RECEIVE_MAXIMUM: u16 = 16_384;

/// This bounds the memory. Retained messages of further topics are not recognised.
const MAX_TOPICS: usize = 1 << 18;

/// This hash must stay the same across releases, since the buffer holds its values.
pub(super) fn stable_hash(bytes: &[u8]) -> u64 {
    twox_hash::XxHash64::oneshot(0, bytes)
}

/// What is remembered of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MessageDigest {
    /// A message with QoS 0 has [`NO_PACKET_ID`].
    pub packet_id: u16,
    /// Whether the broker has sent it from its retained messages.
    pub is_retained: bool,
    pub topic_hash: u64,
    pub payload_hash: u64,
}

impl MessageDigest {
    fn content_hash(&self) -> u64 {
        self.topic_hash.rotate_left(1) ^ self.payload_hash
    }
}

/// The hashes of the last payloads of a topic. A message that has arrived live may come again as
/// the retained one, so both count.
#[derive(Debug, Default, PartialEq, Eq)]
struct LastPayloads {
    live: u64,
    retained: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct MessageHistory {
    /// The key is the hash of the topic.
    topics: HashMap<u64, LastPayloads>,
    /// The packet ids of the last [`RECEIVE_MAXIMUM`] messages that had one, the oldest first.
    recent_ids: VecDeque<u16>,
    content_by_id: HashMap<u16, u64>,
    /// For this many further messages no redelivery is recognised, because the broker has reused a
    /// packet id early. A new message could then look exactly like an old one.
    distrusted_messages: u16,
}

impl MessageHistory {
    /// Whether a message with the DUP flag is one that is in the buffer.
    pub fn is_redelivery(&self, message: &MessageDigest) -> bool {
        self.distrusted_messages == 0
            && self.content_by_id.get(&message.packet_id) == Some(&message.content_hash())
    }

    /// Whether this is a retained message that its topic has had before.
    pub fn is_retained_again(&self, message: &MessageDigest) -> bool {
        if !message.is_retained {
            return false;
        }
        let Some(last) = self.topics.get(&message.topic_hash) else { return false };
        message.payload_hash == last.live || message.payload_hash == last.retained
    }

    pub fn add(&mut self, message: &MessageDigest) {
        self.remember_payload(message);
        if message.packet_id != NO_PACKET_ID {
            self.remember_packet_id(message);
        }
    }

    fn remember_payload(&mut self, message: &MessageDigest) {
        if self.topics.len() >= MAX_TOPICS && !self.topics.contains_key(&message.topic_hash) {
            return;
        }
        let last = self.topics.entry(message.topic_hash).or_default();
        if message.is_retained {
            last.retained = message.payload_hash;
        } else {
            last.live = message.payload_hash;
        }
    }

    fn remember_packet_id(&mut self, message: &MessageDigest) {
        let earlier_use = self.content_by_id.insert(message.packet_id, message.content_hash());
        self.distrusted_messages = match earlier_use {
            Some(_) => RECEIVE_MAXIMUM,
            None => self.distrusted_messages.saturating_sub(1),
        };

        self.recent_ids.push_back(message.packet_id);
        if self.recent_ids.len() > RECEIVE_MAXIMUM.into()
            && let Some(oldest) = self.recent_ids.pop_front()
        {
            self.content_by_id.remove(&oldest);
        }
    }

    /// Forgets the packet ids, which start anew with each session. Retained messages outlive it.
    pub fn begin_session(&mut self) {
        *self = Self { topics: std::mem::take(&mut self.topics), ..Self::default() };
    }

    /// Appends the history as little-endian 64-bit words. The topics come last, without a count.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_word(out, self.distrusted_messages.into());

        put_word(out, self.recent_ids.len() as u64);
        for &id in &self.recent_ids {
            put_word(out, id.into());
            // A reused id has lost its content when its first use was forgotten.
            put_word(out, self.content_by_id.get(&id).copied().unwrap_or_default());
        }

        for (&topic_hash, last) in &self.topics {
            put_word(out, topic_hash);
            put_word(out, last.live);
            put_word(out, last.retained);
        }
    }

    /// Reads what [`Self::encode`] has written. Returns `None` if it is invalid.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (words, _) = bytes.as_chunks();
        let mut words = words.iter().map(|word| u64::from_le_bytes(*word));
        let distrusted_messages = words.next()?.try_into().ok()?;
        let mut history = Self { distrusted_messages, ..Self::default() };

        let id_count = words.next()?;
        for _ in 0..id_count {
            let id = words.next()?.try_into().ok()?;
            history.recent_ids.push_back(id);
            history.content_by_id.insert(id, words.next()?);
        }

        while let Some(topic_hash) = words.next() {
            let last = LastPayloads { live: words.next()?, retained: words.next()? };
            history.topics.insert(topic_hash, last);
        }
        Some(history)
    }
}

fn put_word(out: &mut Vec<u8>, word: u64) {
    out.extend_from_slice(&word.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(packet_id: u16, payload: u64) -> MessageDigest {
        MessageDigest { packet_id, is_retained: false, topic_hash: 7, payload_hash: payload }
    }

    #[test]
    fn an_equal_message_with_a_reused_id_is_no_redelivery() {
        let mut history = MessageHistory::default();
        (1..=RECEIVE_MAXIMUM + 1).for_each(|id| history.add(&message(id, 1)));
        assert!(history.is_redelivery(&message(2, 1)));
        assert!(!history.is_redelivery(&message(2, 9)) && !history.is_redelivery(&message(1, 1)));
        let mut bytes = Vec::new();
        history.encode(&mut bytes);
        assert_eq!(MessageHistory::decode(&bytes).as_ref(), Some(&history));
        history.add(&message(5, 1));
        assert!(!history.is_redelivery(&message(5, 1)), "this broker reuses ids");
        history.begin_session();
        assert!(!history.is_redelivery(&message(9, 1)));
    }

    #[test]
    fn a_retained_message_is_known_even_after_others() {
        let retained = |payload| MessageDigest { is_retained: true, ..message(0, payload) };
        let mut history = MessageHistory::default();
        history.add(&message(0, 1));
        assert!(
            history.is_retained_again(&retained(1)) && !history.is_retained_again(&retained(2))
        );
        history.add(&retained(1));
        history.add(&message(0, 3));
        assert!(history.is_retained_again(&retained(1)));
        assert!(!history.is_retained_again(&message(0, 3)), "a live message is always new");
    }
}
