//! Reports the readers that get nothing from the replay, since DDS refuses them.

use std::collections::HashSet;
use std::time::Duration;

use tidewire_bus::why::{self, Pair, Reason};
use tidewire_bus::{Participant, TopicInfo};
use tidewire_idl::Guid;
use tidewire_qos::Policy;

use crate::publisher::Publisher;

/// Reports each refused reader once, also one that starts during the replay.
pub(crate) struct RefusalWatch<'a> {
    participant: &'a Participant,
    /// The participant's count of discovery changes at the last check.
    checked_at: Option<u64>,
    reported: HashSet<Guid>,
    /// The topics on which a reader refuses the type.
    refused_types: HashSet<String>,
}

impl<'a> RefusalWatch<'a> {
    pub(crate) fn new(participant: &'a Participant) -> Self {
        Self {
            participant,
            checked_at: None,
            reported: HashSet::new(),
            refused_types: HashSet::new(),
        }
    }

    /// Logs the refused readers that are new. It costs two atomic loads while discovery has no news.
    pub(crate) fn check(&mut self, publishers: &[Publisher<'_>]) {
        let changes = Some(self.participant.changes());
        if self.checked_at == changes {
            return;
        }
        self.checked_at = changes;
        for topic in self.participant.topics() {
            if !topic.readers.is_empty() && publishers.iter().any(|it| it.track.topic == topic.name)
            {
                self.check_topic(topic);
            }
        }
    }

    /// Like [`Self::check`], and withdraws the types that readers refuse, where possible. Returns whether there are new writers then,
    /// whose readers have to be waited for.
    pub(crate) fn adapt(&mut self, publishers: &mut [Publisher<'_>]) -> bool {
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
        topic.writers.retain(|writer| writer.own);
        let pairs = why::pairs_with_types(self.participant, &topic, Duration::ZERO);
        for reader in topic.readers.iter().filter(|reader| !reader.own) {
            let own: Vec<&Pair<'_>> =
                pairs.iter().filter(|pair| pair.reader.guid == reader.guid).collect();
            let Some(nearest) = own.iter().min_by_key(|pair| pair.reasons.len()) else { continue };
            // A reader in another partition does not want these samples.
            if nearest.matches() || violates(nearest, Policy::Partition) {
                continue;
            }
            if violates(nearest, Policy::TypeConsistency) {
                // The bus has logged that, as it does for every writer.
                self.refused_types.insert(topic.name.clone());
            } else if self.reported.insert(reader.guid) {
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
