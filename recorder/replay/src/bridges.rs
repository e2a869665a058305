//! Keeps replayed samples from the bridges to other sites, or says which ones they will cross.
//!
//! A *bridge* forwards topics from this bus, one *site*, to others. It never forwards a writer that
//! announces an [`Origin`], so the replay gives one to the writers that must stay *local*. That
//! origin has no site: a detector would send its findings to that site, although they are about the
//! past.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_bus::origin::{BRIDGE_PREFIX, Origin};
use tidewire_bus::{BusError, Participant, RawTopic, RawWriter};
use tidewire_idl::TypeHandle;
use tidewire_qos::Qos;
use tidewire_qos::names::ros_topic;

use crate::changes::DiscoveryChanges;
use crate::error::ReplayError;

/// Which of the replayed topics a bridge may forward to other sites.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reach {
    /// All topics, and a warning names them before the first sample. But none if a recording has
    /// samples of other sites: it may then have the commands that were sent to them, too.
    #[default]
    Bridged,
    /// No topic: the replay stays at this site.
    Local,
    /// The topics that a recording did not get through a bridge, whatever else it has.
    AcrossBridges,
}

impl Reach {
    /// The `local_point` of [`create_writer`] for the replay's own clock and status, which stand
    /// for no collection point.
    pub(crate) fn local_point(self) -> Option<&'static str> {
        match self {
            Self::Bridged | Self::AcrossBridges => None,
            Self::Local => Some(""),
        }
    }
}

/// Creates a writer. With a `local_point` no bridge forwards it, and its readers report that
/// collection point unless it is empty.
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
    discovery: DiscoveryChanges,
    /// What was reported last, by the name of each bridge's participant.
    reported: BTreeMap<Arc<str>, BridgedTopics>,
}

impl<'a> BridgeWatch<'a> {
    pub(crate) fn new(participant: &'a Participant, topics: Vec<WrittenTopic>) -> Self {
        Self {
            participant,
            topics,
            discovery: DiscoveryChanges::default(),
            reported: BTreeMap::new(),
        }
    }

    /// Logs the bridges that are new. It costs two atomic loads while discovery has no news.
    ///
    /// # Errors
    /// [`ReplayError::CannotStayLocal`] if a bridge would forward a topic that has to stay local.
    pub(crate) fn check(&mut self) -> Result<(), ReplayError> {
        if !self.discovery.take_change(self.participant) {
            return Ok(());
        }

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
                // An origin reaches a bridge through shared memory, or in the data of DDS
                // discovery, which RustDDS does not announce.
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

/// The name of a bridge as the user knows it, from the name of its participant.
fn short_name(participant: &str) -> &str {
    participant.strip_prefix(BRIDGE_PREFIX).unwrap_or(participant)
}
