//! The readers of a soak process, one for each topic, on one thread.
//!
//! Each sample of a stream carries its writer's counter, from which a [`Track`] finds gaps and
//! repeats. Of the state topic only the last value of each instance counts. At an audit the runner
//! requests these statistics, and then sends `Resume` with the writers that are still alive.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::Duration;

use tidewire_bus::{Guid, Participant, RawReader, RawTopic, ReadError, Reader, Sample};
use tidewire_types::bench::{Block1M, Block64};
use tidewire_types::sensor::Temperature;

use super::pause_monitor::PauseMonitor;
use super::{Request, emit, emit_error};
use crate::pattern;
use crate::stats::{Message, ReaderStats, Track};
use crate::topics::{CDR_HEADER, SampleForm, Topic};

/// Samples that a reader keeps on loan, if they are large enough to be loaned.
const HELD_LOANS: usize = 3;

/// The longest wait for samples before the thread looks for requests again.
const IDLE_WAIT: Duration = Duration::from_millis(20);

enum AnyReader {
    Plain(Reader<Block64>),
    Large(Reader<Block1M>),
    Bytes(RawReader),
    State(Reader<Temperature>),
}

struct TopicReader {
    endpoint: AnyReader,
    name: &'static str,
    tally: Tally,
    /// The newest raw samples, so that the process is killed and stopped while it holds loans.
    held_samples: VecDeque<Sample>,
}

/// What one reader has received.
#[derive(Default)]
struct Tally {
    /// Only the counters are kept here. `to_stats` fills in the tracks and the values.
    counters: ReaderStats,
    tracks: HashMap<Guid, Track>,
    /// The last value of each instance, by its key.
    last_values: HashMap<String, LastValue>,
}

struct LastValue {
    writer: Guid,
    value: u64,
}

pub struct Readers {
    bus: Participant,
    readers: Vec<TopicReader>,
    pause_monitor: Arc<PauseMonitor>,
    /// The writers in the last report.
    reported_writers: BTreeSet<String>,
}

impl Readers {
    pub fn open(
        bus: &Participant,
        topics: &[Topic],
        queue: Option<u32>,
        pause_monitor: Arc<PauseMonitor>,
    ) -> anyhow::Result<Self> {
        let mut readers = Vec::new();
        for (index, topic) in topics.iter().enumerate() {
            let qos = topic.reader_qos(queue);
            let endpoint = match topic.form {
                SampleForm::Plain => AnyReader::Plain(bus.reader(topic.name, &qos)?),
                SampleForm::Large => AnyReader::Large(bus.reader(topic.name, &qos)?),
                SampleForm::Bytes { .. } => {
                    let raw = RawTopic::new(topic.name, "soak::Bytes", false);
                    AnyReader::Bytes(bus.raw_reader(&raw, &qos)?)
                }
                SampleForm::State => AnyReader::State(bus.reader(topic.name, &qos)?),
            };
            let counters = ReaderStats { topic: index, ..ReaderStats::default() };
            readers.push(TopicReader {
                endpoint,
                name: topic.name,
                tally: Tally { counters, ..Tally::default() },
                held_samples: VecDeque::new(),
            });
        }
        Ok(Self { bus: bus.clone(), readers, pause_monitor, reported_writers: BTreeSet::new() })
    }

    /// Takes samples and answers requests until the process ends.
    pub fn run(&mut self, requests: &Receiver<Request>) {
        loop {
            // The epoch is read first, so that a sample that arrives meanwhile ends the wait below.
            let epoch = self.bus.epoch();
            for topic_reader in &mut self.readers {
                if let Err(error) = topic_reader.drain() {
                    emit_error(format!("{}: {error}", topic_reader.name));
                }
            }
            match requests.try_recv() {
                Ok(Request::Quit) | Err(TryRecvError::Disconnected) => return,
                Ok(Request::ReportReaders) => self.report(),
                Ok(Request::Resume(living)) => self.begin_audit_period(&living),
                Ok(Request::PauseWriters | Request::WriteMarkers) => (),
                Err(TryRecvError::Empty) => {
                    self.bus.wait_since(epoch, IDLE_WAIT);
                }
            }
        }
    }

    fn report(&mut self) {
        let tallies = self.readers.iter().map(|reader| &reader.tally);
        let all_stats = tallies.clone().map(Tally::to_stats).collect();
        self.reported_writers = tallies.flat_map(Tally::writers).map(Guid::to_string).collect();

        let frozen_ns = self.pause_monitor.longest().as_nanos() as u64;
        emit(&Message::ReaderStats { all_stats, frozen_ns });
    }

    /// Forgets the pauses and gaps that have been audited, and the writers that have exited.
    fn begin_audit_period(&mut self, living: &BTreeSet<String>) {
        self.pause_monitor.reset_longest();

        let stays =
            |writer: &Guid| is_retained(&writer.to_string(), living, &self.reported_writers);
        for TopicReader { tally, .. } in &mut self.readers {
            tally.tracks.retain(|writer, _| stays(writer));
            tally.tracks.values_mut().for_each(Track::close);
            tally.last_values.retain(|_, last| stays(&last.writer));
        }
    }
}

impl TopicReader {
    /// Takes all available samples.
    fn drain(&mut self) -> Result<(), ReadError> {
        let Self { endpoint, tally, held_samples, .. } = self;
        match endpoint {
            AnyReader::Plain(reader) => {
                while let Some(sample) = reader.take_loaned()? {
                    tally.count_sample(sample.info().writer, &sample.data);
                }
                tally.counters.lost = reader.lost();
            }
            AnyReader::Large(reader) => {
                while let Some(sample) = reader.take_loaned()? {
                    tally.count_sample(sample.info().writer, &sample.data);
                }
                tally.counters.lost = reader.lost();
            }
            AnyReader::Bytes(reader) => {
                while let Some(sample) = reader.take()? {
                    let body = sample.payload.get(CDR_HEADER.len()..).unwrap_or_default();
                    tally.count_sample(sample.info.writer, body);
                    held_samples.push_back(sample);
                    if held_samples.len() > HELD_LOANS {
                        held_samples.pop_front();
                    }
                }
                tally.counters.lost = reader.lost();
            }
            // Losses do not matter here, since the audit compares only the last values.
            AnyReader::State(reader) => {
                while let Some(sample) = reader.take()? {
                    tally.counters.received += 1;
                    let last =
                        LastValue { writer: sample.info.writer, value: sample.data.celsius as u64 };
                    tally.last_values.insert(sample.data.point, last);
                }
            }
        }
        Ok(())
    }
}

impl Tally {
    /// Counts a sample of a stream, whose `body` must hold the pattern of its counter.
    fn count_sample(&mut self, writer: Guid, body: &[u8]) {
        self.counters.received += 1;
        let Some(counter) = pattern::read(body) else {
            self.counters.corrupt += 1;
            return;
        };
        let skipped = self.tracks.entry(writer).or_default().see(counter);
        self.counters.missing += skipped;
    }

    fn writers(&self) -> impl Iterator<Item = &Guid> {
        self.tracks.keys().chain(self.last_values.values().map(|last| &last.writer))
    }

    fn to_stats(&self) -> ReaderStats {
        let tracks = self.tracks.iter().map(|(writer, track)| (writer.to_string(), track.clone()));
        let values = self.last_values.iter().map(|(point, last)| (point.clone(), last.value));
        ReaderStats { tracks: tracks.collect(), values: values.collect(), ..self.counters.clone() }
    }
}

/// Whether a writer's statistics survive the removal of all but the `living` writers. Those that
/// appeared since the last report do: a stopped process handles the request late.
fn is_retained(
    writer: &str,
    living: &BTreeSet<String>,
    reported_writers: &BTreeSet<String>,
) -> bool {
    living.contains(writer) || !reported_writers.contains(writer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stats_of_new_writers_are_kept() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let living = names(&["a"]);
        let reported_writers = names(&["a", "gone"]);

        let is_retained =
            ["a", "gone", "new"].map(|writer| is_retained(writer, &living, &reported_writers));
        assert_eq!(is_retained, [true, false, true]);
    }
}
