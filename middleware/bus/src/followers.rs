//! Topic followers: programs that subscribe to topics as they appear, and how a writer waits for them.
//!
//! A recorder creates its reader only after it has discovered a topic's writer. A VOLATILE reader
//! gets nothing that was written earlier, so it would miss the first samples of a new topic. Such a
//! program therefore declares its topics with [`Participant::follow_topics`], and a writer checks
//! [`is_followed`](crate::RawWriter::is_followed) before its first sample. That is true once every
//! follower of the topic has subscribed and all existing readers are matched.
//!
//! For each pattern, a follower has a marker: a writer without data on a topic named after the
//! pattern. Discovery distributes the markers, over shared memory and over DDS.
//!
//! ```
//! use std::time::Duration;
//! use tidewire_bus::{Participant, RawTopic};
//! use tidewire_qos::Qos;
//!
//! let domain = tidewire_bus::testing::free_domain();
//! let bus = |name: &str| Participant::builder().domain(domain).name(name).build();
//! let (plant, recorder) = (bus("plant")?, bus("recorder")?);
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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_qos::names::matches;
use tidewire_text::{hex, unhex};
use tidewire_transport::dds::{DdsEvent, RemoteEndpoint};
use tidewire_transport::{EndpointSpec, Prefix};

use crate::error::BusError;
use crate::origin::Origin;
use crate::participant::{Participant, ParticipantCore, RawTopic, TopicInfo};
use crate::select::selects;
use crate::writer::{RawWriter, WriterCore};

/// Prefix of marker topics. [`INCLUDE`], [`RELAY`] or [`EXCLUDE`] and the pattern follow in
/// hexadecimal, because DDS allows few characters in a name.
const MARKER_PREFIX: &str = "_tidewire/follows/";

const INCLUDE: u8 = b'+';

/// Marks a pattern of topics that are followed unless another relay writes them.
const RELAY: u8 = b'>';

/// Marks a pattern of topics that are not followed, even if another pattern matches.
const EXCLUDE: u8 = b'-';

/// The longest pattern that fits into a topic name.
const MAX_PATTERN_BYTES: usize = 110;

/// Prefix of Tidewire's internal topics, which are never followed.
const RESERVED_PREFIX: &str = "_tidewire/";

/// How long DDS discovery may take to find remote participants and their markers. RustDDS announces
/// a participant 100 ms after its creation, peers respond within 10 ms, and endpoints follow at
/// once. The rest allows for packet loss and load. Shared memory knows local participants
/// immediately.
const DISCOVERY_TIME: Duration = Duration::from_millis(500);

/// How long a participant of which no reader is known may take to announce some. Fast DDS offers its
/// endpoints so soon after itself that we often miss the offer, and it repeats that a second later.
const SLOW_DISCOVERY_TIME: Duration = Duration::from_millis(1500);

/// A participant announces its readers together, so all are known this long after the first.
const READER_BURST_TIME: Duration = Duration::from_millis(100);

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
    /// Announces that this program subscribes to each new topic that matches a pattern in `take`
    /// and none in `leave`. In patterns, `*` is any run of characters, `?` one character, and
    /// `[ab]` a set. Writers can wait for the subscription: see [`RawWriter::is_followed`].
    ///
    /// # Errors
    /// The same as for creating a writer.
    pub fn follow_topics(
        &self,
        take: &[impl AsRef<str>],
        leave: &[impl AsRef<str>],
    ) -> Result<TopicFollower, BusError> {
        self.announce(INCLUDE, take, leave)
    }

    /// Like [`follow_topics`](Self::follow_topics), for a program that forwards topics, such as a bridge.
    /// A relay does not read what another relay writes, so relays do not wait for each other.
    ///
    /// # Errors
    /// The same as for creating a writer.
    pub fn relay_topics(
        &self,
        take: &[impl AsRef<str>],
        leave: &[impl AsRef<str>],
    ) -> Result<TopicFollower, BusError> {
        self.announce(RELAY, take, leave)
    }

    fn announce(
        &self,
        takes: u8,
        take: &[impl AsRef<str>],
        leave: &[impl AsRef<str>],
    ) -> Result<TopicFollower, BusError> {
        // An overlong pattern is dropped or widened to all topics: a writer may wait too long, never too briefly.
        let take = take.iter().map(|pattern| {
            let pattern = pattern.as_ref();
            (takes, if pattern.len() <= MAX_PATTERN_BYTES { pattern } else { "*" })
        });
        let leave = leave.iter().map(|pattern| (EXCLUDE, pattern.as_ref()));
        let patterns: BTreeSet<_> =
            take.chain(leave).filter(|(_, pattern)| pattern.len() <= MAX_PATTERN_BYTES).collect();
        let marker = |(sign, pattern): (u8, &str)| {
            let topic = RawTopic::new(marker(sign, pattern), "tidewire::Follower", false);
            self.raw_writer(&topic, &Qos::sensor_data())
        };
        Ok(TopicFollower { _markers: patterns.into_iter().map(marker).collect::<Result<_, _>>()? })
    }
}

pub(crate) fn is_marker(topic: &str) -> bool {
    topic.starts_with(MARKER_PREFIX)
}

fn marker(sign: u8, pattern: &str) -> String {
    format!("{MARKER_PREFIX}{sign:02x}{}", hex(pattern.as_bytes()))
}

/// The sign and the pattern of a marker topic.
fn read(topic: &str) -> Option<(u8, String)> {
    let mut bytes = unhex(topic.strip_prefix(MARKER_PREFIX)?)?;
    let sign = *bytes.first().filter(|sign| [INCLUDE, RELAY, EXCLUDE].contains(sign))?;
    bytes.remove(0);
    Some((sign, String::from_utf8(bytes).ok()?))
}

pub(crate) struct FollowerTracker {
    discovery_start: Mutex<Instant>,
    /// For participants on other hosts, or of other vendors, the time by which their readers are known. Past ones are dropped.
    readers_due: Mutex<BTreeMap<Prefix, Instant>>,
    known_markers: Cached<Marker>,
    topics: Cached<TopicInfo>,
    /// Followers that timed out. They get a shorter timeout until they subscribe to a topic.
    slow: Mutex<BTreeSet<Prefix>>,
}

/// A list, and the [change count](ParticipantCore::changes) at which it was built. It is rebuilt when that changes.
struct Cached<T>(Mutex<(Option<u64>, Arc<[T]>)>);

impl<T> Cached<T> {
    fn get(
        &self,
        core: &ParticipantCore,
        make: impl FnOnce(&ParticipantCore) -> Vec<T>,
    ) -> Arc<[T]> {
        // Read the count first, so that a concurrent change triggers another rebuild.
        let changes = Some(core.changes());
        let mut latest = self.0.lock();
        if latest.0 != changes {
            *latest = (changes, make(core).into());
        }
        latest.1.clone()
    }
}

impl<T> Default for Cached<T> {
    fn default() -> Self {
        Self(Mutex::new((None, [].into())))
    }
}

struct Marker {
    follower: Prefix,
    sign: u8,
    pattern: String,
}

impl Default for FollowerTracker {
    fn default() -> Self {
        let discovery_start = Mutex::new(Instant::now());
        Self {
            discovery_start,
            readers_due: Mutex::default(),
            known_markers: Cached::default(),
            topics: Cached::default(),
            slow: Mutex::default(),
        }
    }
}

impl FollowerTracker {
    pub fn on_discovery_event(&self, core: &ParticipantCore, event: &DdsEvent) {
        let now = Instant::now();
        match event {
            DdsEvent::ParticipantFound(found)
                if found.prefix != core.prefix && !core.is_local(&found.prefix) =>
            {
                *self.discovery_start.lock() = now;
                let mut readers_due = self.readers_due.lock();
                readers_due.retain(|_, due| *due > now);
                readers_due.insert(found.prefix, now + SLOW_DISCOVERY_TIME);
            }
            DdsEvent::ReaderFound(reader) => {
                if let Some(due) = self.readers_due.lock().get_mut(&reader.guid.prefix()) {
                    *due = (now + READER_BURST_TIME).min(*due);
                }
            }
            _ => {}
        }
    }

    /// Whether discovery has had time to find all followers and readers.
    fn are_known(&self, core: &ParticipantCore) -> bool {
        if core.dds.is_none() {
            return true;
        }
        let now = Instant::now();
        let has_settled = self.discovery_start.lock().elapsed() >= DISCOVERY_TIME;
        has_settled && self.readers_due.lock().values().all(|due| *due <= now)
    }

    /// The followers that a writer of `topic` in this participant waits for.
    fn of(&self, core: &ParticipantCore, topic: &str) -> BTreeSet<Prefix> {
        let markers = self.known_markers.get(core, markers);
        let is_relay = markers.iter().any(|it| it.sign == RELAY && it.follower == core.prefix);
        self.with_signs(core, topic, if is_relay { &[INCLUDE] } else { &[INCLUDE, RELAY] })
    }

    pub fn relays_of(&self, core: &ParticipantCore, topic: &str) -> BTreeSet<Prefix> {
        self.with_signs(core, topic, &[RELAY])
    }

    /// The participants that select a topic with one of these signs, and do not exclude it.
    fn with_signs(&self, core: &ParticipantCore, topic: &str, signs: &[u8]) -> BTreeSet<Prefix> {
        if topic.starts_with(RESERVED_PREFIX) {
            return BTreeSet::new();
        }
        let markers = self.known_markers.get(core, markers);
        let excludes = |follower: &Prefix| {
            let mut own = markers.iter().filter(|it| it.follower == *follower);
            own.any(|it| it.sign == EXCLUDE && matches(&it.pattern, topic))
        };
        let selecting =
            markers.iter().filter(|it| signs.contains(&it.sign) && selects(&it.pattern, topic));
        let followers = selecting.map(|marker| marker.follower);
        followers.filter(|follower| !excludes(follower) && core.is_alive(follower)).collect()
    }
}

fn markers(core: &ParticipantCore) -> Vec<Marker> {
    let mut found = Vec::new();
    let mut note = |guid: &Guid, topic: &str| {
        if let Some((sign, pattern)) = read(topic) {
            found.push(Marker { follower: guid.prefix(), sign, pattern });
        }
    };
    core.writers().iter().for_each(|writer| note(&writer.guid, &writer.spec.topic));
    if let Some(dds) = &core.dds {
        dds.with_discovered(|known| {
            known.writers.values().for_each(|writer| note(&writer.guid, &writer.topic));
        });
    }
    if let Some(shm) = &core.shm {
        shm.endpoints().iter().filter(|e| e.writer).for_each(|e| note(&e.guid, &e.topic));
    }
    found
}

/// Whether all expected readers of `writer` are matched, or have timed out.
pub(crate) fn is_followed(writer: &WriterCore) -> bool {
    let (core, followers) = (&writer.participant, &writer.participant.followers);
    let waited = writer.first_follower_check.get_or_init(Instant::now).elapsed();
    let matched = &writer.matched_subscriptions();
    let mut slow = followers.slow.lock();
    slow.retain(|follower| !reads(matched, follower));
    let mut waits = false;
    for follower in late(writer, matched, waited) {
        let timeout = if slow.contains(&follower) { MATCH_TIMEOUT } else { FOLLOWER_TIMEOUT };
        waits |= waited < timeout;
        if waited >= timeout && slow.insert(follower) {
            tracing::warn!(
                topic = writer.spec.topic,
                "`{}` follows topics and does not read this one after {FOLLOWER_TIMEOUT:?}: it misses the first \
                 samples; `tidewire why` shows why it does not match",
                core.participant_name(&follower)
            );
        }
    }
    drop(slow);
    if waits {
        return false;
    }
    // While new participants keep joining, discovery never settles.
    (waited >= FOLLOWER_TIMEOUT || followers.are_known(core))
        && (waited >= MATCH_TIMEOUT || !are_readers_matching(writer, matched))
}

/// The followers of the topic that have not subscribed yet.
fn late(writer: &WriterCore, matched: &[Guid], waited: Duration) -> BTreeSet<Prefix> {
    let (core, spec) = (&writer.participant, &writer.spec);
    // No relay reads a writer that has an origin.
    let mut late = match Origin::of(&spec.qos) {
        Some(_) => core.followers.with_signs(core, &spec.topic, &[INCLUDE]),
        None => core.followers.of(core, &spec.topic),
    };
    late.retain(|follower| !reads(matched, follower));
    if !late.is_empty() && waited >= MATCH_TIMEOUT {
        // Some have subscribed with another type, and will never match.
        let topics = core.followers.topics.get(core, ParticipantCore::topics);
        let readers = topics.iter().filter(|t| t.name == spec.topic).flat_map(|t| &t.readers);
        for reader in readers.filter(|reader| !is_of(spec, &reader.type_name, &reader.guid)) {
            late.remove(&reader.guid.prefix());
        }
    }
    late
}

fn reads(matched: &[Guid], follower: &Prefix) -> bool {
    matched.iter().any(|reader| reader.prefix() == *follower)
}

fn is_of(spec: &EndpointSpec, type_name: &str, reader: &Guid) -> bool {
    reader.is_keyed() == spec.keyed && type_name == spec.type_name
}

/// Whether DDS has discovered readers that are not matched yet. Shared memory matches at once.
fn are_readers_matching(writer: &WriterCore, matched: &[Guid]) -> bool {
    let (core, spec) = (&writer.participant, &writer.spec);
    let matches = |reader: &&RemoteEndpoint| {
        reader.topic == spec.topic
            && is_of(spec, &reader.type_name, &reader.guid)
            && !matched.contains(&reader.guid)
            && tidewire_qos::check(&spec.qos, &reader.qos).is_empty()
    };
    let Some(dds) = &core.dds else { return false };
    let found: Vec<Prefix> = dds.with_discovered(|known| {
        known.readers.values().filter(matches).map(|reader| reader.guid.prefix()).collect()
    });
    found.iter().any(|prefix| !core.is_local(prefix))
}

#[cfg(test)]
mod tests {
    use tidewire_transport::dds::DdsOptions;

    use super::*;
    use crate::backend::{Backend, DdsParticipant};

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
        assert!(core.followers.readers_due.lock().contains_key(&peer.prefix()));
    }

    #[test]
    fn a_marker_says_which_topics_are_followed() {
        for pattern in ["*", "plant/*", "gasfüllstand", ""] {
            for sign in [INCLUDE, RELAY, EXCLUDE] {
                assert_eq!(read(&marker(sign, pattern)), Some((sign, pattern.to_owned())));
            }
        }
        assert!(marker(INCLUDE, &"x".repeat(MAX_PATTERN_BYTES)).len() <= 255);
        for other in
            ["plant/log", "_tidewire/follows/", "_tidewire/follows/2", "_tidewire/follows/zz"]
        {
            assert_eq!(read(other), None, "{other}");
        }
        assert_eq!(read("_tidewire/follows/2bff"), None, "no UTF-8");
    }
}
