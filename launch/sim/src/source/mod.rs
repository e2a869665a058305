//! The writers and counters that all *sources*, the simulators and the CSV player, share.
//!
//! A source gets an [`Out`] for each topic from its [`Wiring`], waits for the readers, marks its
//! [`Stats`] as ready, and writes until it is stopped. Other threads read the stats meanwhile.
//!
//! ```
//! use tidewire_sim::Stats;
//!
//! let stats = Stats::default();
//! stats.topic("vibration").wrote();
//! assert_eq!(stats.topics()[0].written, 1);
//! assert!(!stats.is_ready(), "the node is ready once its readers matched");
//! ```

mod truth;
mod wiring;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tidewire_bus::{Participant, WriteError, Writer};
use tidewire_idl::TypeSupport;

use crate::error::SimError;

pub use truth::Truth;
pub use wiring::Wiring;
pub(crate) use wiring::wait_for_followers;

/// How long a source that ends waits for readers to acknowledge its last samples.
pub(crate) const ACKNOWLEDGMENT_TIMEOUT: Duration = Duration::from_secs(1);

/// A typed writer with its counters: a refused sample is counted and the source continues.
pub struct Out<T: TypeSupport> {
    writer: Writer<T>,
    count: Arc<Count>,
    name: String,
}

impl<T: TypeSupport> Out<T> {
    /// Writes one sample, stamped now.
    pub fn write(&self, sample: &T) {
        self.count.note(&self.name, self.writer.write(sample));
    }

    /// Writes one sample with a source time of its own, ns since the Unix epoch.
    pub fn write_at(&self, sample: &T, source_time: i64) {
        self.count.note(&self.name, self.writer.write_at(sample, source_time));
    }

    /// Waits at most a second for RELIABLE readers on other hosts to acknowledge, since a closed
    /// writer cannot retransmit. Counts the samples that no reader received.
    pub fn finish(&self) {
        self.count.add_unread(self.writer.unread());
        if !self.writer.wait_for_acknowledgments(ACKNOWLEDGMENT_TIMEOUT) {
            tracing::warn!(topic = self.name, "not every reader has acknowledged the last samples");
        }
    }

    /// Blocks until the readers that `wiring` awaits and all followers of the topic have matched.
    /// See [`Wiring::wait_for_readers`].
    pub fn wait(
        &self,
        wiring: &Wiring,
        participant: &Participant,
        stop: &AtomicBool,
    ) -> Result<(), SimError> {
        let writer = &self.writer;
        wiring.wait_for_readers(
            participant,
            &self.name,
            writer.qos(),
            || writer.matched_readers(),
            stop,
        )?;
        wait_for_followers(|| writer.is_followed(), stop);
        Ok(())
    }
}

/// The sample counters of one topic.
#[derive(Debug, Default)]
pub struct Count {
    written: AtomicU64,
    refused: AtomicU64,
    unread: AtomicU64,
}

impl Count {
    /// Adds `count` written samples that no reader received: [`tidewire_bus::RawWriter::unread`].
    pub fn add_unread(&self, count: u64) {
        self.unread.fetch_add(count, Ordering::Relaxed);
    }

    /// Counts one written sample.
    pub fn wrote(&self) {
        self.written.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts the outcome of one write; the first refusal of a topic is logged with its reason.
    pub fn note(&self, topic: &str, outcome: Result<(), WriteError>) {
        match outcome {
            Ok(()) => self.wrote(),
            Err(error) => {
                let refused_before = self.refused.fetch_add(1, Ordering::Relaxed);
                if refused_before == 0 {
                    tracing::warn!(topic, %error, "a sample was refused; further ones are only counted");
                }
            }
        }
    }
}

/// Counts of one topic, as they are reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicCount {
    /// Name on the bus.
    pub topic: String,
    /// Samples written to the bus.
    pub written: u64,
    /// Samples the bus refused (back-pressure past `max_blocking_time`).
    pub refused: u64,
    /// Samples written that no reader received. Known when the source has ended.
    pub unread: u64,
}

/// What a running source has done so far; cheap to clone, read from any thread.
#[derive(Clone, Debug, Default)]
pub struct Stats(Arc<SharedStats>);

#[derive(Debug, Default)]
struct SharedStats {
    ready: AtomicBool,
    topics: Mutex<BTreeMap<String, Arc<Count>>>,
}

impl Stats {
    /// The counter of a topic, made on first use.
    pub fn topic(&self, name: &str) -> Arc<Count> {
        let mut topics = self.0.topics.lock().unwrap_or_else(PoisonError::into_inner);
        topics.entry(name.to_owned()).or_default().clone()
    }

    /// All topics by name.
    pub fn topics(&self) -> Vec<TopicCount> {
        let topics = self.0.topics.lock().unwrap_or_else(PoisonError::into_inner);
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        topics
            .iter()
            .map(|(topic, count)| TopicCount {
                topic: topic.clone(),
                written: read(&count.written),
                refused: read(&count.refused),
                unread: read(&count.unread),
            })
            .collect()
    }

    /// Records that the writers exist and all awaited readers have matched.
    pub fn set_ready(&self) {
        self.0.ready.store(true, Ordering::Release);
    }

    /// Whether the node writes samples.
    pub fn is_ready(&self) -> bool {
        self.0.ready.load(Ordering::Acquire)
    }
}
