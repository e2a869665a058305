//! Topic followers: programs that subscribe to topics as they appear, and how a writer waits for
//! them.
//!
//! A recorder creates its reader only after it has discovered a topic's writer. A VOLATILE reader
//! gets nothing that was written earlier, so it would miss the first samples of a new topic. Such a
//! program therefore declares its topics with [`Participant::follow_topics`], and a writer checks
//! [`is_followed`](crate::RawWriter::is_followed) before its first sample. That is true once every
//! follower of the topic has subscribed and all existing readers are matched.
//!
//! For each pattern, a follower has a marker: a writer without data on a topic named after the
//! pattern. Discovery distributes the markers, over shared memory and over DDS. A relay is a
//! follower that forwards topics to other sites, such as a bridge.
//!
//! ```
//! use std::time::Duration;
//! use tidewire_bus::{Participant, RawTopic};
//! use tidewire_qos::Qos;
//!
//! let domain = tidewire_bus::testing::free_domain();
//! let bus = |name: &str| Participant::builder().domain(domain).name(name).build();
//! let plant = bus("plant")?;
//! let recorder = bus("recorder")?;
//! let _follower = recorder.follow_topics(&["plant/*"], &["plant/camera"])?;
//!
//! let topic = RawTopic::new("plant/log", "Line", false);
//! let writer = plant.raw_writer(&topic, &Qos::reliable())?;
//! assert!(!writer.is_followed(), "the recorder is to read it, and does not yet");
//! let reader = recorder.raw_reader(&recorder.find_topic("plant/log", Duration::from_secs(10))?, &Qos::reliable())?;
//! assert!(writer.wait_for_followers(Duration::from_secs(10)));
//! writer.write(b"\0\x01\0\0\x2a\0\0\0", tidewire_bus::now_ns(), None)?;
//! assert!(reader.recv_timeout(Duration::from_secs(10))?.is_some(), "the very first one");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod marker;
mod tracker;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_transport::dds::RemoteEndpoint;
use tidewire_transport::{EndpointSpec, Prefix};

use crate::error::BusError;
use crate::origin::Origin;
use crate::participant::{Participant, RawTopic};
use crate::writer::{RawWriter, WriterCore};

pub(crate) use marker::is_marker;
use marker::{EXCLUDE, INCLUDE, MAX_PATTERN_BYTES, RELAY, marker_topic};
pub(crate) use tracker::FollowerTracker;

/// How long a follower may take to subscribe. A recorder on Cyclone DDS first waits up to 2 s for
/// the description of an unknown type, and DDS retransmits lost packets within a second.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for a discovered reader to match, or for a follower that timed out before. A
/// reader that vanished without notice never matches.
const MATCH_TIMEOUT: Duration = Duration::from_secs(1);

/// Announces the followed topics until it is dropped. See [`Participant::follow_topics`].
pub struct TopicFollower {
    _markers: Vec<RawWriter>,
}

impl Participant {
    /// Announces that this program subscribes to each new topic that matches a pattern in `include`
    /// and none in `exclude`. In patterns, `*` is any run of characters, `?` one character, and
    /// `[ab]` a set. Writers can wait for the subscription: see [`RawWriter::is_followed`].
    ///
    /// # Errors
    /// The same as for creating a writer.
    pub fn follow_topics(
        &self,
        include: &[impl AsRef<str>],
        exclude: &[impl AsRef<str>],
    ) -> Result<TopicFollower, BusError> {
        self.announce(INCLUDE, include, exclude)
    }

    /// Like [`follow_topics`](Self::follow_topics), for a program that forwards topics, such as a
    /// bridge. A relay does not read what another relay writes, so relays do not wait for each
    /// other.
    ///
    /// # Errors
    /// The same as for creating a writer.
    pub fn relay_topics(
        &self,
        include: &[impl AsRef<str>],
        exclude: &[impl AsRef<str>],
    ) -> Result<TopicFollower, BusError> {
        self.announce(RELAY, include, exclude)
    }

    /// Creates a marker for each pattern. Those of `include` get `include_sign`.
    fn announce(
        &self,
        include_sign: u8,
        include: &[impl AsRef<str>],
        exclude: &[impl AsRef<str>],
    ) -> Result<TopicFollower, BusError> {
        // An overlong pattern includes all topics or excludes none. A writer may then wait too
        // long, but never too briefly.
        let mut patterns = BTreeSet::new();
        for pattern in include.iter().map(AsRef::as_ref) {
            let announced = if pattern.len() <= MAX_PATTERN_BYTES { pattern } else { "*" };
            patterns.insert((include_sign, announced));
        }
        for pattern in exclude.iter().map(AsRef::as_ref) {
            if pattern.len() <= MAX_PATTERN_BYTES {
                patterns.insert((EXCLUDE, pattern));
            }
        }

        let mut markers = Vec::new();
        for (sign, pattern) in patterns {
            let topic = RawTopic::new(marker_topic(sign, pattern), "tidewire::Follower", false);
            markers.push(self.raw_writer(&topic, &Qos::sensor_data())?);
        }
        Ok(TopicFollower { _markers: markers })
    }
}

/// Whether all expected readers of `writer` are matched, or have timed out. The timeouts count from
/// the first call for this writer.
pub(crate) fn is_followed(writer: &WriterCore) -> bool {
    let participant = &writer.participant;
    let waited = writer.first_follower_check.get_or_init(Instant::now).elapsed();
    let matched = writer.matched_subscriptions();

    if must_wait_for_followers(writer, &matched, waited) {
        return false;
    }
    // This wait needs a limit, because discovery never settles while participants keep joining.
    if waited < FOLLOWER_TIMEOUT && !participant.followers.has_discovery_settled(participant) {
        return false;
    }
    waited >= MATCH_TIMEOUT || !has_pending_matches(writer, &matched)
}

/// Whether a follower has not subscribed yet and still has time. One whose time is up is reported
/// once, and marked as slow.
fn must_wait_for_followers(writer: &WriterCore, matched: &[Guid], waited: Duration) -> bool {
    let participant = &writer.participant;
    let mut slow_followers = participant.followers.slow_followers.lock();
    slow_followers.retain(|follower| !has_subscribed(follower, matched));

    let mut must_wait = false;
    for follower in missing_followers(writer, matched, waited) {
        let is_slow = slow_followers.contains(&follower);
        let timeout = if is_slow { MATCH_TIMEOUT } else { FOLLOWER_TIMEOUT };
        if waited < timeout {
            must_wait = true;
        } else if !is_slow {
            slow_followers.insert(follower);
            tracing::warn!(
                topic = writer.spec.topic,
                "`{}` follows topics and does not read this one after {FOLLOWER_TIMEOUT:?}: it misses the first \
                 samples; `tidewire why` shows why it does not match",
                participant.participant_name(&follower)
            );
        }
    }
    must_wait
}

/// The followers of the writer's topic that have not subscribed yet.
fn missing_followers(writer: &WriterCore, matched: &[Guid], waited: Duration) -> BTreeSet<Prefix> {
    let WriterCore { participant, spec, .. } = writer;
    let tracker = &participant.followers;

    // No relay reads a writer that has an origin, or that belongs to a relay.
    let is_relayed = Origin::of(&spec.qos).is_none() && !tracker.is_relay(participant);
    let signs: &[u8] = if is_relayed { &[INCLUDE, RELAY] } else { &[INCLUDE] };
    let mut missing = tracker.followers_of(participant, &spec.topic, signs);
    missing.retain(|follower| !has_subscribed(follower, matched));

    if !missing.is_empty() && waited >= MATCH_TIMEOUT {
        // A follower that has subscribed with another type will never match.
        let topics = tracker.topics(participant);
        let same_topic = topics.iter().filter(|topic| topic.name == spec.topic);
        for reader in same_topic.flat_map(|topic| &topic.readers) {
            if !has_same_type(spec, &reader.type_name, &reader.guid) {
                missing.remove(&reader.guid.prefix());
            }
        }
    }
    missing
}

fn has_subscribed(follower: &Prefix, matched: &[Guid]) -> bool {
    matched.iter().any(|reader| reader.prefix() == *follower)
}

fn has_same_type(writer: &EndpointSpec, reader_type_name: &str, reader: &Guid) -> bool {
    reader.is_keyed() == writer.keyed && reader_type_name == writer.type_name
}

/// Whether DDS has discovered compatible readers that are not matched yet.
fn has_pending_matches(writer: &WriterCore, matched: &[Guid]) -> bool {
    let WriterCore { participant, spec, .. } = writer;
    let Some(dds) = &participant.dds else { return false };

    let is_pending = |reader: &&RemoteEndpoint| {
        reader.topic == spec.topic
            && has_same_type(spec, &reader.type_name, &reader.guid)
            && !matched.contains(&reader.guid)
            && tidewire_qos::check(&spec.qos, &reader.qos).is_empty()
    };
    let pending: Vec<Prefix> = dds.with_discovered(|known| {
        known.readers.values().filter(is_pending).map(|reader| reader.guid.prefix()).collect()
    });
    // Local readers do not count, because shared memory matches at once.
    pending.iter().any(|prefix| !participant.is_local(prefix))
}

#[cfg(test)]
mod tests {
    use tidewire_shm::{ShmDomain, ShmOptions};
    use tidewire_transport::dds::{DdsEvent, DdsOptions, RemoteParticipant};

    use super::marker::parse_marker_topic;
    use super::*;
    use crate::backend::{Backend, DdsParticipant};
    use crate::participant::ParticipantCore;

    #[test]
    fn the_readers_of_a_peer_that_responds_at_once_are_waited_for() {
        let domain = crate::testing::free_domain();
        let start = |name: &str| {
            let backend = Backend::chosen().unwrap();
            DdsParticipant::start(backend, DdsOptions::new(domain, name), None).unwrap()
        };
        let peer = start("peer");
        let dds = start("writer");
        tidewire_skip::until("the peer is discovered", || {
            dds.with_discovered(|known| known.participants.contains_key(&peer.prefix()))
        });
        let core = ParticipantCore::start(
            "writer".into(),
            domain,
            dds.prefix(),
            Some(dds),
            None,
            Vec::new(),
        );
        assert!(core.followers.newcomers.lock().contains_key(&peer.prefix()));
    }

    #[test]
    fn a_peer_that_dds_finds_before_it_joins_shared_memory_is_not_waited_for() {
        let domain = crate::testing::free_domain();
        let participant = Participant::builder().domain(domain).build().unwrap();
        let core = &participant.core;
        let settles_alone = core.followers.settles_at(core);

        let peer = RemoteParticipant { prefix: [7; 12], name: None, vendor: [1, 0x10] };
        core.followers.on_discovery_event(core, &DdsEvent::ParticipantFound(peer.clone()));
        assert!(core.followers.settles_at(core) > settles_alone, "it may be on another host");

        let _joined = ShmDomain::join(domain, peer.prefix, "peer", &ShmOptions::default()).unwrap();
        assert_eq!(core.followers.settles_at(core), settles_alone);
    }

    #[test]
    fn a_marker_says_which_topics_are_followed() {
        for pattern in ["*", "plant/*", "gasfüllstand", ""] {
            for sign in [INCLUDE, RELAY, EXCLUDE] {
                assert_eq!(
                    parse_marker_topic(&marker_topic(sign, pattern)),
                    Some((sign, pattern.to_owned()))
                );
            }
        }
        assert!(marker_topic(INCLUDE, &"x".repeat(MAX_PATTERN_BYTES)).len() <= 255);
        for other in
            ["plant/log", "_tidewire/follows/", "_tidewire/follows/2", "_tidewire/follows/zz"]
        {
            assert_eq!(parse_marker_topic(other), None, "{other}");
        }
        assert_eq!(parse_marker_topic("_tidewire/follows/2bff"), None, "no UTF-8");
    }
}
