//! Warns of a model that reads nothing, because the writers of its topic have another type.

use std::collections::HashSet;

use tidewire_bus::Participant;

use crate::lane::Lane;

#[derive(Default)]
pub(super) struct WrongTypes {
    /// The participant's count of changes at the last check. Listing all topics is costly on a
    /// large bus.
    checked_at: Option<u64>,
    warned_topics: HashSet<String>,
}

impl WrongTypes {
    /// Compares the type of each lane, which is one model on its topic, with those of the topic's
    /// writers. Each topic gets at most one warning.
    pub fn check(&mut self, participant: &Participant, lanes: &[Lane]) {
        let changes = Some(participant.changes());
        if lanes.is_empty() || self.checked_at == changes {
            return;
        }
        self.checked_at = changes;

        for topic in participant.topics().iter().filter(|topic| !topic.writers.is_empty()) {
            for lane in lanes.iter().filter(|lane| lane.topic() == topic.name) {
                let trained_on = &lane.ty().name;
                let has_writer = topic.writers.iter().any(|writer| writer.type_name == *trained_on);
                if !has_writer && self.warned_topics.insert(topic.name.clone()) {
                    tracing::warn!(
                        "the model {} reads nothing: it was trained on {trained_on}, and the topic {} has {}; \
                         record the topic, and train on that recording",
                        lane.model().header().id,
                        topic.name,
                        topic.type_name,
                    );
                }
            }
        }
    }
}
