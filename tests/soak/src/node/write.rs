//! The writers of a soak process, one for each topic, on one thread.
//!
//! Each writer numbers its samples from 1, sends them at its topic's period, and notes its longest
//! write. For an audit the runner pauses the writers and requests a marker, which is one more
//! sample of each topic: it turns a loss at the end into a gap that readers notice.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawTopic, RawWriter, WriteError, Writer, now_ns};
use tidewire_types::bench::{Block1M, Block64};
use tidewire_types::sensor::Temperature;

use super::pause_monitor::PauseMonitor;
use super::{Request, emit, emit_error};
use crate::pattern;
use crate::stats::{Message, WriterStats};
use crate::topics::{CDR_HEADER, STATE_INSTANCES, SampleForm, Topic};

/// How long a small sample stays on loan before it is sent, so that processes are killed and
/// stopped with it.
const LOAN_HOLD_TIME: Duration = Duration::from_millis(2);

/// The wait for a request while no write is due. No audit takes this long.
const PAUSED_WAIT: Duration = Duration::from_secs(3600);

enum AnyWriter {
    Plain(Writer<Block64>),
    Large(Writer<Block1M>),
    Bytes { writer: RawWriter, min_len: usize, max_len: usize },
    State(Writer<Temperature>),
}

struct TopicWriter {
    endpoint: AnyWriter,
    topic: Topic,
    due: Instant,
    stats: WriterStats,
}

pub struct Writers {
    /// The start of the keys that this process writes on the state topic.
    name: String,
    topic_writers: Vec<TopicWriter>,
    pause_monitor: Arc<PauseMonitor>,
    buffer: Vec<u8>,
}

impl Writers {
    pub fn open(
        bus: &Participant,
        name: &str,
        topics: &[Topic],
        pause_monitor: Arc<PauseMonitor>,
    ) -> anyhow::Result<Self> {
        let mut topic_writers = Vec::new();
        for (index, topic) in topics.iter().enumerate() {
            let endpoint = match topic.form {
                SampleForm::Plain => AnyWriter::Plain(bus.writer(topic.name, &topic.qos)?),
                SampleForm::Large => AnyWriter::Large(bus.writer(topic.name, &topic.qos)?),
                SampleForm::State => AnyWriter::State(bus.writer(topic.name, &topic.qos)?),
                SampleForm::Bytes { min_len, max_len } => {
                    let raw = RawTopic::new(topic.name, "soak::Bytes", false);
                    AnyWriter::Bytes { writer: bus.raw_writer(&raw, &topic.qos)?, min_len, max_len }
                }
            };
            let stats =
                WriterStats { topic: index, writer: guid(&endpoint), ..WriterStats::default() };
            topic_writers.push(TopicWriter {
                endpoint,
                topic: topic.clone(),
                due: Instant::now(),
                stats,
            });
        }

        // The process id keeps these instances apart from those of the role's earlier processes.
        let name = format!("{name}/{}", std::process::id());
        Ok(Self { name, topic_writers, pause_monitor, buffer: Vec::new() })
    }

    /// The writers' GUIDs, in the order of the topics.
    pub fn guids(&self) -> Vec<String> {
        self.topic_writers.iter().map(|topic_writer| topic_writer.stats.writer.clone()).collect()
    }

    /// Writes samples and answers requests until the process ends.
    pub fn run(&mut self, requests: &Receiver<Request>) {
        let mut is_paused = false;
        loop {
            let wait = if is_paused { PAUSED_WAIT } else { self.time_to_next_write() };
            match requests.recv_timeout(wait) {
                Ok(Request::Quit) | Err(RecvTimeoutError::Disconnected) => return,
                Ok(Request::PauseWriters) => {
                    is_paused = true;
                    self.report();
                }
                Ok(Request::WriteMarkers) => {
                    for index in 0..self.topic_writers.len() {
                        self.write(index);
                    }
                    self.report();
                }
                Ok(Request::Resume(_)) => {
                    is_paused = false;
                    self.begin_audit_period();
                }
                Ok(Request::ReportReaders) => (),
                Err(RecvTimeoutError::Timeout) => self.write_due_samples(),
            }
        }
    }

    fn time_to_next_write(&self) -> Duration {
        let next = self.topic_writers.iter().map(|writer| writer.due).min();
        next.map_or(PAUSED_WAIT, |due| due.saturating_duration_since(Instant::now()))
    }

    fn begin_audit_period(&mut self) {
        for writer in &mut self.topic_writers {
            writer.due = Instant::now();
            writer.stats.stall_ns = 0;
        }
    }

    fn write_due_samples(&mut self) {
        let now = Instant::now();
        for index in 0..self.topic_writers.len() {
            if self.topic_writers[index].due <= now {
                self.write(index);
                // A process that was stopped does not catch up on the writes it missed.
                let writer = &mut self.topic_writers[index];
                writer.due = (writer.due + writer.topic.period).max(Instant::now());
            }
        }
    }

    fn report(&self) {
        let all_stats = self.topic_writers.iter().map(|writer| writer.stats.clone()).collect();
        emit(&Message::WriterStats { all_stats });
    }

    /// Writes the next sample of one topic, and tells the runner if that fails.
    fn write(&mut self, index: usize) {
        let Self { name, topic_writers, pause_monitor, buffer } = self;
        let TopicWriter { endpoint, topic, stats, .. } = &mut topic_writers[index];
        stats.last += 1;
        let counter = stats.last;

        let (written, stall) = match endpoint {
            AnyWriter::Plain(writer) => write_plain(writer, counter, pause_monitor),
            AnyWriter::Large(writer) => pause_monitor.time(|| {
                let mut loan = writer.loan()?;
                pattern::fill(&mut loan.data, counter);
                loan.send()
            }),
            AnyWriter::Bytes { writer, min_len, max_len } => {
                fill_payload(buffer, counter, *min_len, *max_len);
                pause_monitor.time(|| writer.write(buffer, now_ns(), None))
            }
            AnyWriter::State(writer) => {
                let point = format!("{name}/{}", counter % STATE_INSTANCES);
                let value = Temperature { point: point.clone(), celsius: counter as f64 };
                let outcome = pause_monitor.time(|| writer.write(&value));
                stats.values.insert(point, counter);
                outcome
            }
        };

        stats.stall_ns = stats.stall_ns.max(stall.as_nanos() as u64);
        match written {
            Ok(()) => (),
            Err(WriteError::Timeout { .. }) => {
                emit(&Message::Refused { writer: stats.writer.clone(), counter });
            }
            Err(error) => emit_error(format!("{}: {error}", topic.name)),
        }
    }
}

/// Builds a raw payload whose length varies with `counter`, in steps of the pattern's 8 bytes.
fn fill_payload(buffer: &mut Vec<u8>, counter: u64, min_len: usize, max_len: usize) {
    let length_count = (max_len - min_len) / 8 + 1;
    // Every length occurs, since 61 is coprime to their number.
    let len = min_len + 8 * (counter as usize * 61 % length_count);

    buffer.resize(CDR_HEADER.len() + len, 0);
    let (header, body) = buffer.split_at_mut(CDR_HEADER.len());
    header.copy_from_slice(&CDR_HEADER);
    pattern::fill(body, counter);
}

/// Loans, holds and sends a sample. Both the loan and the send may block, so the longer of the two
/// is returned.
fn write_plain(
    writer: &Writer<Block64>,
    counter: u64,
    pause_monitor: &PauseMonitor,
) -> (Result<(), WriteError>, Duration) {
    let (loan, waited) = pause_monitor.time(|| writer.loan());
    let mut loan = match loan {
        Ok(loan) => loan,
        Err(error) => return (Err(error), waited),
    };
    pattern::fill(&mut loan.data, counter);
    std::thread::sleep(LOAN_HOLD_TIME);
    let (sent, took) = pause_monitor.time(|| loan.send());
    (sent, waited.max(took))
}

fn guid(endpoint: &AnyWriter) -> String {
    match endpoint {
        AnyWriter::Plain(writer) => writer.guid(),
        AnyWriter::Large(writer) => writer.guid(),
        AnyWriter::Bytes { writer, .. } => writer.guid(),
        AnyWriter::State(writer) => writer.guid(),
    }
    .to_string()
}
