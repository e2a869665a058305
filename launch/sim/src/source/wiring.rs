//! Connects a source to the bus: creates its writers, and waits for their readers.
//!
//! A source knows each topic by a fixed name, such as `vibration`. Its [`Wiring`] comes from the
//! launch file or the command line, and decides the name on the bus and the QoS.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::{EndpointInfo, Guid, Participant, RawTopic, RawWriter};
use tidewire_idl::{KeyReader, TypeHandle, TypeSupport};
use tidewire_qos::{Profile, Qos, Reliability, check};

use super::{Count, Out, Stats};
use crate::error::SimError;

const READER_POLL_INTERVAL: Duration = Duration::from_millis(10);
const FOLLOWER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How long to wait for a participant by default.
const DEFAULT_MATCH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a write may block on a slow reader: the pacing makes up for it.
const MAX_BLOCKING_TIME: tidewire_qos::Duration = tidewire_qos::Duration::from_millis(1000);

/// How long other readers get to match once all awaited ones are discovered.
const MATCH_GRACE: Duration = Duration::from_secs(1);

/// How a source's topics map to the bus: names, QoS, and the readers to await before writing.
#[derive(Clone, Debug, Default)]
pub struct Wiring {
    /// Maps the source's names for its topics to their names on the bus.
    pub remap: BTreeMap<String, String>,
    /// QoS profile; without one, RELIABLE for samples and TRANSIENT_LOCAL for truth.
    pub profile: Option<Profile>,
    /// Participants that must read a topic before anything is written to it: VOLATILE samples
    /// written earlier would never reach them.
    pub wait_for: Vec<String>,
    /// How long to wait for them; zero means ten seconds.
    pub patience: Duration,
}

impl Wiring {
    /// The name on the bus of the topic called `topic` in code.
    pub fn name(&self, topic: &str) -> String {
        self.remap.get(topic).cloned().unwrap_or_else(|| topic.to_owned())
    }

    fn qos(&self, name: &str, mut default: Qos) -> Qos {
        if let Reliability::Reliable { max_blocking_time } = &mut default.reliability {
            *max_blocking_time = MAX_BLOCKING_TIME;
        }
        self.profile.as_ref().map_or(default, |profile| profile.writer_qos(name))
    }

    /// A typed writer on `topic`, counted in `stats`.
    pub fn writer<T: TypeSupport>(
        &self,
        participant: &Participant,
        topic: &str,
        default: Qos,
        stats: &Stats,
    ) -> Result<Out<T>, SimError> {
        let name = self.name(topic);
        let writer = participant
            .writer::<T>(&name, &self.qos(&name, default))
            .map_err(|source| SimError::Bus { topic: name.clone(), source })?;
        Ok(Out { writer, count: stats.topic(&name), name })
    }

    /// Creates a writer of ready-made CDR on `topic`, counted in `stats`. It announces `ty`, so
    /// that readers need no IDL.
    pub fn raw_writer_of(
        &self,
        participant: &Participant,
        topic: &str,
        ty: &TypeHandle,
        stats: &Stats,
    ) -> Result<(RawWriter, Arc<Count>), SimError> {
        let name = self.name(topic);
        let raw = RawTopic::new(&name, &ty.name, KeyReader::new(ty).is_some());
        let writer = participant
            .raw_writer_of(&raw, ty, &self.qos(&name, Qos::reliable()))
            .map_err(|source| SimError::Bus { topic: name.clone(), source })?;
        Ok((writer, stats.topic(&name)))
    }

    /// Like [`raw_writer_of`](Self::raw_writer_of), for a type of which only the name is known.
    pub fn raw_writer(
        &self,
        participant: &Participant,
        topic: &str,
        type_name: &str,
        keyed: bool,
        stats: &Stats,
    ) -> Result<(RawWriter, Arc<Count>), SimError> {
        let name = self.name(topic);
        let raw = RawTopic { name: name.clone(), type_name: type_name.to_owned(), keyed };
        let writer = participant
            .raw_writer(&raw, &self.qos(&name, Qos::reliable()))
            .map_err(|source| SimError::Bus { topic: name.clone(), source })?;
        Ok((writer, stats.topic(&name)))
    }

    /// Blocks until each participant in `wait_for` reads the topic called `name` on the bus, and
    /// all known readers that are compatible with the writer are matched. `matched` is the writer's
    /// own count. Returns `Ok` early when `stop` is set.
    pub fn wait_for_readers(
        &self,
        participant: &Participant,
        name: &str,
        offered: &Qos,
        matched: impl Fn() -> usize,
        stop: &AtomicBool,
    ) -> Result<(), SimError> {
        if self.wait_for.is_empty() {
            return Ok(());
        }
        let timeout = if self.patience.is_zero() { DEFAULT_MATCH_TIMEOUT } else { self.patience };
        let start = Instant::now();
        let mut all_discovered_at = None;

        while !stop.load(Ordering::Relaxed) {
            let readers = compatible_readers(participant, name, offered);
            let missing = self
                .wait_for
                .iter()
                .find(|awaited| !readers.iter().any(|reader| belongs_to(reader, awaited)));

            if let Some(missing) = missing {
                all_discovered_at = None;
                if start.elapsed() >= timeout {
                    return Err(SimError::NoReader {
                        topic: name.to_owned(),
                        reader: missing.clone(),
                        seconds: timeout.as_secs_f64(),
                    });
                }
            } else {
                // The writer knows only how many readers it has matched, not which. It therefore
                // waits for all of them, but only for a while.
                let discovered_at = *all_discovered_at.get_or_insert_with(Instant::now);
                if matched() >= readers.len() || discovered_at.elapsed() >= MATCH_GRACE {
                    return Ok(());
                }
            }
            std::thread::sleep(READER_POLL_INTERVAL);
        }
        Ok(())
    }
}

/// Returns the discovered readers of a topic whose QoS fits the one that the writer offers.
fn compatible_readers(participant: &Participant, topic: &str, offered: &Qos) -> Vec<EndpointInfo> {
    let info = participant.topics().into_iter().find(|info| info.name == topic);
    let mut readers = info.map(|info| info.readers).unwrap_or_default();
    readers.retain(|reader| check(offered, &reader.qos).is_empty());
    readers
}

/// Whether a reader belongs to the participant `NAME` or `NAME@PREFIX`. Between hosts RustDDS
/// reports no names, only the GUID prefix.
fn belongs_to(reader: &EndpointInfo, participant: &str) -> bool {
    if &*reader.participant_name == participant {
        return true;
    }
    let Some((_, prefix)) = participant.rsplit_once('@') else { return false };
    prefix == Guid::prefix_text(&reader.guid.prefix())
}

/// Blocks until all followers of a topic read it ([`RawWriter::is_followed`]), or `stop` is set.
/// A follower, such as a recorder, is a participant that has asked new writers to wait for it.
pub(crate) fn wait_for_followers(followed: impl Fn() -> bool, stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) && !followed() {
        std::thread::sleep(FOLLOWER_POLL_INTERVAL);
    }
}
