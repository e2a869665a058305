//! The readers of a process, on one thread.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::Duration;

use tidewire_bus::{Guid, Participant, RawReader, RawTopic, ReadError, Reader, Sample};
use tidewire_types::bench::{Block1M, Block64};
use tidewire_types::sensor::Temperature;

use super::pause_monitor::PauseMonitor;
use super::{Request, emit, emit_error};
use crate::pattern;
use crate::stats::{Message, Read, Track};
use crate::topics::{Form, Topic};

/// Samples that a reader keeps on loan, if they are large enough to be loaned.
const HELD_LOANS: usize = 3;

enum Port {
    Plain(Reader<Block64>),
    Large(Reader<Block1M>),
    Bytes(RawReader),
    State(Reader<Temperature>),
}

struct TopicReader {
    port: Port,
    name: &'static str,
    stats: Read,
    tracks: HashMap<Guid, Track>,
    /// The last value of each instance, and who wrote it.
    values: HashMap<String, (Guid, u64)>,
    kept: VecDeque<Sample>,
}

pub struct Readers {
    bus: Participant,
    readers: Vec<TopicReader>,
    pause_monitor: Arc<PauseMonitor>,
    /// The writers in the last report.
    reported: BTreeSet<String>,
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
            let port = match topic.form {
                Form::Plain => Port::Plain(bus.reader(topic.name, &qos)?),
                Form::Large => Port::Large(bus.reader(topic.name, &qos)?),
                Form::Bytes(..) => {
                    let raw = RawTopic::new(topic.name, "soak::Bytes", false);
                    Port::Bytes(bus.raw_reader(&raw, &qos)?)
                }
                Form::State => Port::State(bus.reader(topic.name, &qos)?),
            };
            readers.push(TopicReader {
                port,
                name: topic.name,
                stats: Read { topic: index, ..Read::default() },
                tracks: HashMap::new(),
                values: HashMap::new(),
                kept: VecDeque::new(),
            });
        }
        Ok(Self { bus: bus.clone(), readers, pause_monitor, reported: BTreeSet::new() })
    }

    pub fn run(&mut self, requests: &Receiver<Request>) {
        loop {
            let seen = self.bus.epoch();
            for topic_reader in &mut self.readers {
                if let Err(error) = topic_reader.drain() {
                    emit_error(format!("{}: {error}", topic_reader.name));
                }
            }
            match requests.try_recv() {
                Ok(Request::Quit) | Err(TryRecvError::Disconnected) => return,
                Ok(Request::Stats) => self.report(),
                Ok(Request::Go(writers)) => {
                    self.pause_monitor.take_longest();
                    let is_retained =
                        |writer: &Guid| is_retained(&writer.to_string(), &writers, &self.reported);
                    for topic_reader in &mut self.readers {
                        topic_reader.tracks.retain(|writer, _| is_retained(writer));
                        topic_reader.tracks.values_mut().for_each(Track::close);
                        topic_reader.values.retain(|_, (writer, _)| is_retained(writer));
                    }
                }
                Ok(Request::Hold | Request::Mark) => (),
                Err(TryRecvError::Empty) => {
                    self.bus.wait_since(seen, Duration::from_millis(20));
                }
            }
        }
    }

    fn report(&mut self) {
        let all_stats: Vec<Read> = self.readers.iter().map(TopicReader::reported).collect();
        self.reported = all_stats.iter().flat_map(|stats| stats.tracks.keys().cloned()).collect();
        let value_writers =
            self.readers.iter().flat_map(|topic_reader| topic_reader.values.values());
        self.reported.extend(value_writers.map(|(writer, _)| writer.to_string()));
        emit(&Message::Read {
            all_stats,
            frozen_ns: self.pause_monitor.longest().as_nanos() as u64,
        });
    }
}

impl TopicReader {
    /// Takes all available samples.
    fn drain(&mut self) -> Result<(), ReadError> {
        let Self { port, stats, tracks, values, kept, .. } = self;
        match port {
            Port::Plain(reader) => {
                while let Some(sample) = reader.take_loaned()? {
                    let counter = pattern::read(&sample.data);
                    note(stats, tracks, sample.info().writer, counter);
                }
                stats.lost = reader.lost();
            }
            Port::Large(reader) => {
                while let Some(sample) = reader.take_loaned()? {
                    let counter = pattern::read(&sample.data);
                    note(stats, tracks, sample.info().writer, counter);
                }
                stats.lost = reader.lost();
            }
            Port::Bytes(reader) => {
                while let Some(sample) = reader.take()? {
                    let counter = sample.payload.get(4..).and_then(pattern::read);
                    note(stats, tracks, sample.info.writer, counter);
                    kept.push_back(sample);
                    if kept.len() > HELD_LOANS {
                        kept.pop_front();
                    }
                }
                stats.lost = reader.lost();
            }
            Port::State(reader) => {
                while let Some(sample) = reader.take()? {
                    stats.received += 1;
                    let value = (sample.info.writer, sample.data.celsius as u64);
                    values.insert(sample.data.point, value);
                }
            }
        }
        Ok(())
    }

    fn reported(&self) -> Read {
        let tracks: BTreeMap<_, _> =
            self.tracks.iter().map(|(writer, track)| (writer.to_string(), track.clone())).collect();
        let values =
            self.values.iter().map(|(point, (_, value))| (point.clone(), *value)).collect();
        Read { tracks, values, ..self.stats.clone() }
    }
}

/// Whether a writer's statistics survive the removal of all but the `living` writers. Those that appeared since the last report
/// do: a stopped process handles the request late.
fn is_retained(writer: &str, living: &BTreeSet<String>, reported: &BTreeSet<String>) -> bool {
    living.contains(writer) || !reported.contains(writer)
}

fn note(stats: &mut Read, tracks: &mut HashMap<Guid, Track>, writer: Guid, counter: Option<u64>) {
    stats.received += 1;
    match counter {
        Some(counter) => stats.missing += tracks.entry(writer).or_default().see(counter),
        None => stats.corrupt += 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stats_of_new_writers_are_kept() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let (living, reported): (BTreeSet<_>, BTreeSet<_>) = (names(&["a"]), names(&["a", "gone"]));
        let is_retained =
            ["a", "gone", "new"].map(|writer| is_retained(writer, &living, &reported));
        assert_eq!(is_retained, [true, false, true]);
    }
}
