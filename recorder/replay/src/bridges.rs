//! Keeps replayed samples from the bridges to other sites, or says which ones they will cross.
//!
//! No bridge forwards a writer that announces an [`Origin`]. The origin of a replay's writer has no site: a detector would send its
//! findings to that site, although they are about the past.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_bus::origin::{BRIDGE_PREFIX, Origin};
use tidewire_bus::{BusError, Participant, RawTopic, RawWriter};
use tidewire_idl::TypeHandle;
use tidewire_qos::Qos;
use tidewire_qos::names::ros_topic;

use crate::error::ReplayError;

/// Which of the replayed topics a bridge may forward to other sites.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reach {
    /// Those that the recording did not get through a bridge. A warning names them before the first sample.
    #[default]
    Bridged,
    /// None.
    Local,
}

/// Creates a writer. With a `local_point` no bridge forwards it, and its readers report that collection point unless it is empty.
pub(crate) fn create_writer(
    participant: &Participant,
    topic: &RawTopic,
    ty: Option<&TypeHandle>,
    qos: &Qos,
    local_point: Option<&str>,
) -> Result<RawWriter, BusError> {
    match (local_point, ty) {
        (Some(point), _) => {
            let origin = Origin { point: point.to_owned(), ..Origin::local() };
            participant.proxy_writer(topic, ty, qos, &origin)
        }
        (None, Some(ty)) => participant.raw_writer_of(topic, ty, qos),
        (None, None) => participant.raw_writer(topic, qos),
    }
}

/// A topic that the replay writes.
pub(crate) struct WrittenTopic {
    pub(crate) name: String,
    /// Whether its writers announce an origin.
    pub(crate) is_local: bool,
}

/// The topics of the replay that one bridge is set up to forward.
#[derive(Default, PartialEq, Eq)]
struct BridgedTopics {
    forwarded: Vec<String>,
    withheld: Vec<String>,
}

/// Reports each bridge before it can get a sample, also one that starts during the replay.
pub(crate) struct BridgeWatch<'a> {
    participant: &'a Participant,
    topics: Vec<WrittenTopic>,
    /// The participant's count of discovery changes at the last check.
    checked_at: Option<u64>,
    /// What was reported last, by the name of each bridge's participant.
    reported: BTreeMap<Arc<str>, BridgedTopics>,
}

impl<'a> BridgeWatch<'a> {
    pub(crate) fn new(participant: &'a Participant, topics: Vec<WrittenTopic>) -> Self {
        Self { participant, topics, checked_at: None, reported: BTreeMap::new() }
    }

    /// Logs the bridges that are new. It costs two atomic loads while discovery has no news.
    ///
    /// # Errors
    /// [`ReplayError::CannotStayLocal`] if a bridge would forward a topic that has to stay local.
    pub(crate) fn check(&mut self) -> Result<(), ReplayError> {
        let changes = Some(self.participant.changes());
        if self.checked_at == changes {
            return Ok(());
        }
        self.checked_at = changes;
        for (bridge, topics) in self.find_bridges()? {
            if self.reported.get(&bridge) != Some(&topics) {
                report(short_name(&bridge), &topics);
                self.reported.insert(bridge, topics);
            }
        }
        Ok(())
    }

    fn find_bridges(&self) -> Result<BTreeMap<Arc<str>, BridgedTopics>, ReplayError> {
        let mut bridges = BTreeMap::<Arc<str>, BridgedTopics>::new();
        for topic in &self.topics {
            for relay in self.participant.relays_of(&topic.name) {
                let name = ros_topic(&topic.name).unwrap_or(&topic.name).to_owned();
                let sees_origin = relay.is_local || self.participant.announces_data();
                if topic.is_local && !sees_origin {
                    let bridge = short_name(&relay.name).to_owned();
                    return Err(ReplayError::CannotStayLocal { topic: name, bridge });
                }
                let topics = bridges.entry(relay.name).or_default();
                if topic.is_local {
                    topics.withheld.push(name);
                } else {
                    topics.forwarded.push(name);
                }
            }
        }
        Ok(bridges)
    }
}

fn report(bridge: &str, topics: &BridgedTopics) {
    if !topics.withheld.is_empty() {
        tracing::warn!(
            "kept from the bridge \"{bridge}\", and played at this site only: {}",
            topics.withheld.join(", ")
        );
    }
    if !topics.forwarded.is_empty() {
        tracing::warn!(
            "the bridge \"{bridge}\" will forward the replay of {} to other sites; \
             to prevent that, add --local (in a launch file, `local: true`)",
            topics.forwarded.join(", ")
        );
    }
}

fn short_name(participant: &str) -> &str {
    participant.strip_prefix(BRIDGE_PREFIX).unwrap_or(participant)
}
