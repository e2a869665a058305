//! Programs that read topics as they appear, and waiting for them before a first sample.
//!
//! A recorder makes its reader when it has discovered a topic's writer. A VOLATILE reader gets nothing that
//! was written before, so that the first samples of a new topic never reach it. Such a program says with
//! [`Participant::follow_topics`] which topics it follows, and whoever has a first sample to write asks
//! [`is_followed`](crate::RawWriter::is_followed) before: it is true as soon as every follower of the topic
//! reads it, and all readers that are there already are matched.
//!
//! A follower has, for each of its patterns, a writer that carries nothing on a topic named after the pattern.
//! Discovery tells everybody of it, over shared memory and over DDS.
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

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_qos::names::matches;
use tidewire_transport::dds::{DdsEvent, RemoteEndpoint};
use tidewire_transport::{EndpointSpec, Prefix};

use crate::durable::is_present;
use crate::error::BusError;
use crate::participant::{Core, Participant, RawTopic, TopicInfo};
use crate::select::selects;
use crate::writer::{RawWriter, WriterCore};

/// Topics that say what somebody follows begin so. [`TAKES`], [`RELAYS`] or [`LEAVES`] and the pattern follow, in
/// hexadecimal: DDS allows few characters in a name.
const FOLLOWS: &str = "_tidewire/follows/";

/// Before a pattern of topics that are followed.
const TAKES: u8 = b'+';

/// Before a pattern of topics that are followed but for what another relay writes.
const RELAYS: u8 = b'>';

/// Before a pattern of topics that are not, though another pattern names them.
const LEAVES: u8 = b'-';

/// Bytes of a pattern that a name has room for.
const LONGEST: usize = 110;

/// The infrastructure's own topics begin so. Nobody follows them.
const RESERVED: &str = "_tidewire/";

/// How long participants and their endpoints elsewhere may take to be discovered: the followers among them are
/// unknown until then. RustDDS announces a participant 100 ms after it was made, is answered within 10 ms, and
/// endpoints follow at once. The rest is for what is lost on the way and for machines under load. Shared memory
/// knows everybody on this host at once.
const INTRODUCTION: Duration = Duration::from_millis(500);

/// How long a follower may take to read a topic. A recorder on the Cyclone backend waits up to 2 s for the
/// description of an unknown type before it does; DDS repeats within a second what was lost on the way.
const PATIENCE: Duration = Duration::from_secs(5);

/// How long a reader that discovery has found may take to match, and a follower that was too late before. One
/// that is gone without notice never does.
const MATCHING: Duration = Duration::from_secs(1);

/// Says which topics a program reads as they appear, for as long as it lives: see
/// [`Participant::follow_topics`].
pub struct TopicFollower {
    _markers: Vec<RawWriter>,
}

impl Participant {
    /// Says that this program reads every topic that one of the patterns `take` names (`*` any run of
    /// characters, `?` one, `[ab]` one of) and none of `leave` does, as soon as it has a writer. Who writes
    /// such a topic anew can wait for that: see [`RawWriter::is_followed`].
    ///
    /// # Errors
    /// As for a writer.
    pub fn follow_topics(
        &self,
        take: &[impl AsRef<str>],
        leave: &[impl AsRef<str>],
    ) -> Result<TopicFollower, BusError> {
        self.announce(TAKES, take, leave)
    }

    /// The same for a program that carries topics to other places, as a bridge does. It reads none that another
    /// such program writes, and so these do not wait for each other.
    ///
    /// # Errors
    /// As for a writer.
    pub fn relay_topics(
        &self,
        take: &[impl AsRef<str>],
        leave: &[impl AsRef<str>],
    ) -> Result<TopicFollower, BusError> {
        self.announce(RELAYS, take, leave)
    }

    fn announce(
        &self,
        takes: u8,
        take: &[impl AsRef<str>],
        leave: &[impl AsRef<str>],
    ) -> Result<TopicFollower, BusError> {
        // Too long a pattern is left out or takes everything: a writer waits in vain then, but not too short.
        let take = take.iter().map(|pattern| {
            let pattern = pattern.as_ref();
            (takes, if pattern.len() <= LONGEST { pattern } else { "*" })
        });
        let leave = leave.iter().map(|pattern| (LEAVES, pattern.as_ref()));
        let patterns: BTreeSet<_> =
            take.chain(leave).filter(|(_, pattern)| pattern.len() <= LONGEST).collect();
        let marker = |(sign, pattern): (u8, &str)| {
            let topic = RawTopic::new(marker(sign, pattern), "tidewire::Follower", false);
            self.raw_writer(&topic, &Qos::sensor_data())
        };
        Ok(TopicFollower { _markers: patterns.into_iter().map(marker).collect::<Result<_, _>>()? })
    }
}

/// Whether a topic tells of a follower, and carries nobody's samples.
pub(crate) fn is_marker(topic: &str) -> bool {
    topic.starts_with(FOLLOWS)
}

fn marker(sign: u8, pattern: &str) -> String {
    let bytes = std::iter::once(sign).chain(pattern.bytes());
    bytes.fold(FOLLOWS.to_owned(), |name, byte| format!("{name}{byte:02x}"))
}

/// What a marker says: its sign and the pattern.
fn read(topic: &str) -> Option<(u8, String)> {
    let digits = topic.strip_prefix(FOLLOWS)?.as_bytes();
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let bytes: Option<Vec<u8>> = digits
        .chunks(2)
        .map(|pair| Some((digit(*pair.first()?)? * 16 + digit(*pair.get(1)?)?) as u8))
        .collect();
    let mut bytes = bytes?;
    let sign = *bytes.first().filter(|sign| [TAKES, RELAYS, LEAVES].contains(sign))?;
    bytes.remove(0);
    Some((sign, String::from_utf8(bytes).ok()?))
}

/// What a participant knows of followers beside what discovery tells.
pub(crate) struct Followers {
    /// When discovery by DDS last began to learn who is there.
    introduced: Mutex<Instant>,
    /// What all of them follow.
    told: Latest<Told>,
    /// All topics.
    topics: Latest<TopicInfo>,
    /// Those that did not read a topic in time. They are waited for less until they have read one.
    slow: Mutex<BTreeSet<Prefix>>,
}

/// A list that is made anew when discovery has news, and the [changes](Core::changes) it was made at.
struct Latest<T>(Mutex<(Option<u64>, Arc<[T]>)>);

impl<T> Latest<T> {
    fn get(&self, core: &Core, make: impl FnOnce(&Core) -> Vec<T>) -> Arc<[T]> {
        // Before it looks: what comes meanwhile is read the next time.
        let changes = Some(core.changes());
        let mut latest = self.0.lock();
        if latest.0 != changes {
            *latest = (changes, make(core).into());
        }
        latest.1.clone()
    }
}

impl<T> Default for Latest<T> {
    fn default() -> Self {
        Self(Mutex::new((None, [].into())))
    }
}

/// One marker.
struct Told {
    follower: Prefix,
    sign: u8,
    pattern: String,
}

impl Default for Followers {
    fn default() -> Self {
        let introduced = Mutex::new(Instant::now());
        Self {
            introduced,
            told: Latest::default(),
            topics: Latest::default(),
            slow: Mutex::default(),
        }
    }
}

impl Followers {
    /// Discovery has news.
    pub fn note(&self, core: &Core, event: &DdsEvent) {
        if let DdsEvent::ParticipantFound(found) = event
            && found.prefix != core.prefix
            && !core.is_local(&found.prefix)
        {
            *self.introduced.lock() = Instant::now();
        }
    }

    /// Whether all who follow topics are known.
    fn are_known(&self, core: &Core) -> bool {
        core.dds.is_none() || self.introduced.lock().elapsed() >= INTRODUCTION
    }

    /// Who follows `topic`.
    fn of(&self, core: &Core, topic: &str) -> BTreeSet<Prefix> {
        if topic.starts_with(RESERVED) {
            return BTreeSet::new();
        }
        let told = self.told.get(core, markers);
        let relays = told.iter().any(|told| told.sign == RELAYS && told.follower == core.prefix);
        let names = |told: &&Told| match told.sign {
            LEAVES => matches(&told.pattern, topic),
            _ => selects(&told.pattern, topic),
        };
        let (take, leave): (Vec<_>, Vec<_>) =
            told.iter().filter(names).partition(|told| told.sign != LEAVES);
        let leaves = |told: &Told| {
            relays && told.sign == RELAYS
                || leave.iter().any(|other| other.follower == told.follower)
        };
        let followers = take.into_iter().filter(|told| !leaves(told)).map(|told| told.follower);
        followers.filter(|follower| is_present(core, follower)).collect()
    }
}

fn markers(core: &Core) -> Vec<Told> {
    let mut found = Vec::new();
    let mut note = |guid: &Guid, topic: &str| {
        if let Some((sign, pattern)) = read(topic) {
            found.push(Told { follower: guid.prefix(), sign, pattern });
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

/// Whether everybody reads the topic of `writer` who is there and is to, or has had the time.
pub(crate) fn all_read(writer: &WriterCore) -> bool {
    let (core, followers) = (&writer.core, &writer.core.followers);
    let asked = writer.asked.get_or_init(Instant::now).elapsed();
    let matched = &writer.matched_subscriptions();
    let mut slow = followers.slow.lock();
    slow.retain(|follower| !reads(matched, follower));
    let mut waits = false;
    for follower in late(writer, matched, asked) {
        let patience = if slow.contains(&follower) { MATCHING } else { PATIENCE };
        waits |= asked < patience;
        if asked >= patience && slow.insert(follower) {
            tracing::warn!(
                topic = writer.spec.topic,
                "`{}` follows topics and does not read this one after {PATIENCE:?}: it misses the first \
                 samples; `tidewire why` tells whether something keeps it away",
                core.point(&follower)
            );
        }
    }
    drop(slow);
    if waits {
        return false;
    }
    // Where new participants keep coming, all of them are never known.
    (asked >= PATIENCE || followers.are_known(core))
        && (asked >= MATCHING || !are_readers_matching(writer, matched))
}

/// Who follows the topic and does not read it yet.
fn late(writer: &WriterCore, matched: &[Guid], asked: Duration) -> BTreeSet<Prefix> {
    let (core, spec) = (&writer.core, &writer.spec);
    let mut late = core.followers.of(core, &spec.topic);
    late.retain(|follower| !reads(matched, follower));
    if !late.is_empty() && asked >= MATCHING {
        // Some read the topic as another type, and will not read this one.
        let topics = core.followers.topics.get(core, Core::topics);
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

/// Whether there are readers that DDS has found and not matched yet. Those on shared memory are there at once.
fn are_readers_matching(writer: &WriterCore, matched: &[Guid]) -> bool {
    let (core, spec) = (&writer.core, &writer.spec);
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
    use super::*;

    #[test]
    fn a_marker_says_which_topics_are_followed() {
        for pattern in ["*", "plant/*", "gasfüllstand", ""] {
            for sign in [TAKES, RELAYS, LEAVES] {
                assert_eq!(read(&marker(sign, pattern)), Some((sign, pattern.to_owned())));
            }
        }
        assert!(marker(TAKES, &"x".repeat(LONGEST)).len() <= 255);
        for other in
            ["plant/log", "_tidewire/follows/", "_tidewire/follows/2", "_tidewire/follows/zz"]
        {
            assert_eq!(read(other), None, "{other}");
        }
        assert_eq!(read("_tidewire/follows/2bff"), None, "no UTF-8");
    }
}
