//! Reports the readers that get nothing from the replay, since DDS refuses them.
//!
//! DDS matches a reader with a writer only if their QoS and types fit. A reader is *refused* if it
//! matches none of the replay's writers on its topic. If the type is the reason, the replay may be
//! able to *withdraw* it: without an announced type, DDS matches by the type's name alone.

use std::collections::HashSet;
use std::time::Duration;

use tidewire_bus::why::{self, Pair, Reason};
use tidewire_bus::{Participant, TopicInfo};
use tidewire_idl::Guid;
use tidewire_qos::Policy;

use crate::changes::DiscoveryChanges;
use crate::publisher::Publisher;

/// Reports each refused reader once, also one that starts during the replay.
pub(crate) struct RefusalWatch<'a> {
    participant: &'a Participant,
    discovery: DiscoveryChanges,
    reported_readers: HashSet<Guid>,
    /// The topics on which a reader refuses the type.
    refused_types: HashSet<String>,
}

impl<'a> RefusalWatch<'a> {
    pub(crate) fn new(participant: &'a Participant) -> Self {
        Self {
            participant,
            discovery: DiscoveryChanges::default(),
            reported_readers: HashSet::new(),
            refused_types: HashSet::new(),
        }
    }

    /// Logs the refused readers that are new. It costs two atomic loads while discovery has no
    /// news.
    pub(crate) fn check(&mut self, publishers: &[Publisher<'_>]) {
        if !self.discovery.take_change(self.participant) {
            return;
        }

        for topic in self.participant.topics() {
            if !topic.readers.is_empty()
                && publishers.iter().any(|publisher| publisher.track.topic == topic.name)
            {
                self.check_topic(topic);
            }
        }
    }

    /// Like [`Self::check`], and withdraws the types that readers refuse, where possible. Returns
    /// whether there are new writers then, whose readers have to be waited for.
    pub(crate) fn withdraw_refused_types(&mut self, publishers: &mut [Publisher<'_>]) -> bool {
        self.check(publishers);

        let mut has_new_writers = false;
        for publisher in publishers {
            if self.refused_types.remove(&publisher.track.topic) {
                has_new_writers |= publisher.withdraw_unconfirmed_type();
            }
        }
        has_new_writers
    }

    fn check_topic(&mut self, mut topic: TopicInfo) {
        // `own` marks the endpoints of the replay's participant.
        topic.writers.retain(|writer| writer.own);
        let pairs = why::pairs_with_types(self.participant, &topic, Duration::ZERO);

        for reader in topic.readers.iter().filter(|reader| !reader.own) {
            // Of all writers, the one with the fewest reasons against it decides.
            let nearest = pairs
                .iter()
                .filter(|pair| pair.reader.guid == reader.guid)
                .min_by_key(|pair| pair.reasons.len());
            let Some(nearest) = nearest else { continue };
            // A reader in another partition does not want these samples.
            if nearest.matches() || violates(nearest, Policy::Partition) {
                continue;
            }

            if violates(nearest, Policy::TypeConsistency) {
                // The bus has logged that, as it does for every writer.
                self.refused_types.insert(topic.name.clone());
            } else if self.reported_readers.insert(reader.guid) {
                report(&topic.name, nearest);
            }
        }
    }
}

fn violates(pair: &Pair<'_>, policy: Policy) -> bool {
    pair.policies().any(|mismatch| mismatch.policy == policy)
}

fn report(topic: &str, pair: &Pair<'_>) {
    let reasons: Vec<String> = pair.reasons.iter().map(Reason::to_string).collect();
    tracing::warn!(
        "topic {topic:?}: DDS refuses a reader of {:?} ({}); `tidewire why` has the remedy",
        pair.reader.participant_name,
        reasons.join("; ").escape_debug(),
    );
}
