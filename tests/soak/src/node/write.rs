//! The writers of a process, on one thread.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawTopic, RawWriter, WriteError, Writer, now_ns};
use tidewire_types::bench::{Block1M, Block64};
use tidewire_types::sensor::Temperature;

use super::pause_monitor::PauseMonitor;
use super::{Request, emit, emit_error};
use crate::pattern;
use crate::stats::{Message, Written};
use crate::topics::{Form, KEYS, Topic};

/// How long a small sample stays on loan before it is sent, so that processes are killed and stopped with it.
const LOAN_HOLD_TIME: Duration = Duration::from_millis(2);

enum Port {
    Plain(Writer<Block64>),
    Large(Writer<Block1M>),
    Bytes(RawWriter, usize, usize),
    State(Writer<Temperature>),
}

struct TopicWriter {
    port: Port,
    topic: Topic,
    due: Instant,
    stats: Written,
}

pub struct Writers {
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
            let port = match topic.form {
                Form::Plain => Port::Plain(bus.writer(topic.name, &topic.qos)?),
                Form::Large => Port::Large(bus.writer(topic.name, &topic.qos)?),
                Form::State => Port::State(bus.writer(topic.name, &topic.qos)?),
                Form::Bytes(min_len, max_len) => {
                    let raw = RawTopic::new(topic.name, "soak::Bytes", false);
                    Port::Bytes(bus.raw_writer(&raw, &topic.qos)?, min_len, max_len)
                }
            };
            let stats = Written { topic: index, writer: guid(&port), ..Written::default() };
            topic_writers.push(TopicWriter {
                port,
                topic: topic.clone(),
                due: Instant::now(),
                stats,
            });
        }
        // Instances are this process's own, whichever one of its name it is.
        let name = format!("{name}/{}", std::process::id());
        Ok(Self { name, topic_writers, pause_monitor, buffer: Vec::new() })
    }

    /// By topic.
    pub fn guids(&self) -> Vec<String> {
        self.topic_writers.iter().map(|topic_writer| topic_writer.stats.writer.clone()).collect()
    }

    pub fn run(&mut self, requests: &Receiver<Request>) {
        let mut holds = false;
        loop {
            let next = self.topic_writers.iter().map(|topic_writer| topic_writer.due).min();
            let wait = match next {
                Some(due) if !holds => due.saturating_duration_since(Instant::now()),
                _ => Duration::from_secs(3600),
            };
            match requests.recv_timeout(wait) {
                Ok(Request::Quit) | Err(RecvTimeoutError::Disconnected) => return,
                Ok(Request::Hold) => {
                    holds = true;
                    self.report();
                }
                Ok(Request::Mark) => {
                    for index in 0..self.topic_writers.len() {
                        self.write(index);
                    }
                    self.report();
                }
                Ok(Request::Go(_)) => {
                    holds = false;
                    for topic_writer in &mut self.topic_writers {
                        topic_writer.due = Instant::now();
                        topic_writer.stats.stall_ns = 0;
                    }
                }
                Ok(Request::Stats) => (),
                Err(RecvTimeoutError::Timeout) => {
                    let now = Instant::now();
                    for index in 0..self.topic_writers.len() {
                        if self.topic_writers[index].due <= now {
                            self.write(index);
                            // A process that was stopped does not catch up on the writes it missed.
                            let topic_writer = &mut self.topic_writers[index];
                            topic_writer.due =
                                (topic_writer.due + topic_writer.topic.period).max(Instant::now());
                        }
                    }
                }
            }
        }
    }

    fn report(&self) {
        emit(&Message::Written {
            all_stats: self
                .topic_writers
                .iter()
                .map(|topic_writer| topic_writer.stats.clone())
                .collect(),
        });
    }

    fn write(&mut self, index: usize) {
        let Self { name, topic_writers, pause_monitor, buffer } = self;
        let TopicWriter { port, topic, stats, .. } = &mut topic_writers[index];
        stats.last += 1;
        let counter = stats.last;
        let (written, stall) = match port {
            Port::Plain(writer) => write_plain(writer, counter, pause_monitor),
            Port::Large(writer) => pause_monitor.time(|| {
                let mut loan = writer.loan()?;
                pattern::fill(&mut loan.data, counter);
                loan.send()
            }),
            Port::Bytes(writer, min_len, max_len) => {
                let words = (*max_len - *min_len) / 8 + 1;
                // Vary the length: 61 is coprime to the number of lengths.
                let len = *min_len + 8 * (counter as usize * 61 % words);
                buffer.resize(4 + len, 0);
                buffer[..4].copy_from_slice(&[0, 1, 0, 0]);
                pattern::fill(&mut buffer[4..], counter);
                pause_monitor.time(|| writer.write(buffer, now_ns(), None))
            }
            Port::State(writer) => {
                let point = format!("{name}/{}", counter % KEYS);
                let value = Temperature { point: point.clone(), celsius: counter as f64 };
                let done = pause_monitor.time(|| writer.write(&value));
                stats.values.insert(point, counter);
                done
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

/// Loans, holds and sends a sample. Both the loan and the send may block.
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

fn guid(port: &Port) -> String {
    match port {
        Port::Plain(writer) => writer.guid(),
        Port::Large(writer) => writer.guid(),
        Port::Bytes(writer, ..) => writer.guid(),
        Port::State(writer) => writer.guid(),
    }
    .to_string()
}
