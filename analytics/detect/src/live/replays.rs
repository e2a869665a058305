//! Keeps a replay out of a topic that has live samples of other sites.
//!
//! The replay has the robots' collection points. So its samples would mix with their series, and the
//! robots would be warned of faults that are long past.

use tidewire_bus::Participant;
use tidewire_idl::Guid;

pub(super) struct ReplayFilter {
    participant: Participant,
    topic: String,
    has_other_sites: bool,
    has_warned: bool,
    /// The last writer that was no replay, which spares a look-up for each sample.
    last_live: Option<Guid>,
}

impl ReplayFilter {
    pub fn new(participant: &Participant, topic: &str) -> Self {
        Self {
            participant: participant.clone(),
            topic: topic.to_owned(),
            has_other_sites: false,
            has_warned: false,
            last_live: None,
        }
    }

    /// Call it for each sample, since it learns of the other sites from theirs.
    pub fn leaves_out(&mut self, writer: &Guid) -> bool {
        if self.last_live == Some(*writer) {
            return false;
        }
        let origin = self.participant.origin_of(writer);
        let is_replay = origin.as_ref().is_some_and(|origin| origin.site.is_empty());
        if !is_replay {
            self.has_other_sites |= origin.is_some();
            self.last_live = Some(*writer);
            return false;
        }

        if self.has_other_sites && !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                "a replay of topic \"{}\" is not examined beside the samples of other sites: play it into another domain",
                self.topic
            );
        }
        self.has_other_sites
    }
}

#[cfg(test)]
mod tests {
    use tidewire_bus::origin::Origin;
    use tidewire_bus::{RawTopic, Transports, testing};
    use tidewire_qos::Qos;

    use super::*;

    #[test]
    fn a_replay_is_left_out_once_another_site_has_written() {
        let builder = Participant::builder().domain(testing::free_domain());
        let bus = builder.transports(Transports { dds: false, shm: true }).build().unwrap();
        let topic = RawTopic::new("motor", "Motor", false);
        let [replay, robot] = ["", "robot1"].map(|site| {
            let origin = Origin { site: site.to_owned(), point: "robot1/base".to_owned() };
            bus.proxy_writer(&topic, None, &Qos::reliable(), &origin).unwrap()
        });

        let mut filter = ReplayFilter::new(&bus, "motor");
        let verdicts =
            [&replay, &robot, &replay, &robot].map(|writer| filter.leaves_out(&writer.guid()));
        assert_eq!(verdicts, [false, false, true, false]);
    }
}
