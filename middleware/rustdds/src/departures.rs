//! Keeps an endpoint that has left from being discovered again.
//!
//! RustDDS reports the end of an endpoint from its discovery thread, but its announcements and
//! matches from its event loop. So the end can overtake them. The endpoint would then stay listed
//! as long as its participant, and a writer with EXCLUSIVE ownership would keep its instances.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use tidewire_idl::Guid;
use tidewire_transport::dds::{DdsEvent, Discovered};

/// An announcement that comes this long after an end is that of a new endpoint. Fast DDS lets a
/// program choose its entity ids, and so use a GUID again.
const MAX_EVENT_DELAY: Duration = Duration::from_secs(2);

/// The endpoints that have left within [`MAX_EVENT_DELAY`].
#[derive(Default)]
pub(crate) struct Departures {
    /// Whether each was reported as found before its end.
    was_found: HashMap<Guid, bool>,
    oldest_first: VecDeque<(Instant, Guid)>,
}

impl Departures {
    /// Returns the events to apply in place of `event`. `known` has the effect of all earlier ones.
    pub fn put_in_order(
        &mut self,
        event: DdsEvent,
        known: &Discovered,
        now: Instant,
    ) -> Vec<DdsEvent> {
        self.forget_old(now);
        match &event {
            DdsEvent::EndpointLost(guid) if !self.was_found.contains_key(guid) => {
                let was_found =
                    known.writers.contains_key(guid) || known.readers.contains_key(guid);
                self.was_found.insert(*guid, was_found);
                self.oldest_first.push_back((now, *guid));
            }
            DdsEvent::WriterFound(endpoint) | DdsEvent::ReaderFound(endpoint) => {
                let guid = endpoint.guid;
                match self.was_found.get_mut(&guid) {
                    Some(true) => return Vec::new(),
                    // Observers still learn that the endpoint has existed.
                    Some(was_found) => {
                        *was_found = true;
                        return vec![event, DdsEvent::EndpointLost(guid)];
                    }
                    None => {}
                }
            }
            DdsEvent::Matched { remote, .. } if self.was_found.contains_key(remote) => {
                return Vec::new();
            }
            // A participant with a configured prefix has the same GUIDs after a restart.
            DdsEvent::ParticipantFound(found)
                if !known.participants.contains_key(&found.prefix) =>
            {
                self.was_found.retain(|guid, _| guid.prefix() != found.prefix);
                self.oldest_first.retain(|(_, guid)| guid.prefix() != found.prefix);
            }
            _ => {}
        }
        vec![event]
    }

    fn forget_old(&mut self, now: Instant) {
        while let Some((_, guid)) =
            self.oldest_first.pop_front_if(|(left_at, _)| now - *left_at >= MAX_EVENT_DELAY)
        {
            self.was_found.remove(&guid);
        }
    }
}

#[cfg(test)]
mod tests {
    use tidewire_transport::dds::{RemoteEndpoint, RemoteParticipant};

    use super::*;

    const WRITER: Guid = Guid([2; 16]);
    const READER: Guid = Guid([7; 16]);
    const MATCHED: DdsEvent = DdsEvent::Matched { local: READER, remote: WRITER };
    const LOST: DdsEvent = DdsEvent::EndpointLost(WRITER);

    fn found() -> DdsEvent {
        DdsEvent::WriterFound(RemoteEndpoint {
            guid: WRITER,
            topic: "level".to_owned(),
            type_name: "Level".to_owned(),
            type_hash: None,
            qos: Default::default(),
        })
    }

    /// Returns what is known after the events, and how many of them have changed it.
    fn apply(events: Vec<DdsEvent>) -> (Discovered, usize) {
        let mut departures = Departures::default();
        let mut known = Discovered::default();
        let mut changes = 0;
        let now = Instant::now();
        for reported in events {
            for event in departures.put_in_order(reported, &known, now) {
                changes += usize::from(known.apply(&event));
            }
        }
        (known, changes)
    }

    #[test]
    fn an_announcement_that_is_repeated_after_the_end_is_ignored() {
        let (known, changes) = apply(vec![found(), MATCHED, LOST, found(), MATCHED]);

        assert!(known.writers.is_empty() && known.matched(&READER).is_empty());
        assert_eq!(changes, 3);
    }

    #[test]
    fn an_end_that_overtakes_the_first_announcement_is_put_after_it() {
        let (known, changes) = apply(vec![LOST, found(), MATCHED, found()]);

        assert!(known.writers.is_empty() && known.matched(&READER).is_empty());
        assert_eq!(changes, 2);
    }

    #[test]
    fn a_guid_may_be_used_again_later() {
        let mut departures = Departures::default();
        let known = Discovered::default();
        let left_at = Instant::now();
        departures.put_in_order(LOST, &known, left_at);

        let events = departures.put_in_order(found(), &known, left_at + MAX_EVENT_DELAY);

        assert!(matches!(events[..], [DdsEvent::WriterFound(_)]), "{events:?}");
    }

    #[test]
    fn a_restarted_participant_may_use_its_guids_again() {
        let participant =
            RemoteParticipant { prefix: WRITER.prefix(), name: None, vendor: [1, 15] };
        let restart = DdsEvent::ParticipantFound(participant);

        let (known, _) = apply(vec![found(), LOST, restart, found(), MATCHED]);

        assert!(known.writers.contains_key(&WRITER));
        assert_eq!(known.matched(&READER), [WRITER]);
    }
}
