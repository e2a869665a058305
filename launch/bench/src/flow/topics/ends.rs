//! The process of the writers and that of the readers, on plain Cyclone DDS.

use std::ffi::{CStr, CString};
use std::mem::ManuallyDrop;
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::time::Duration;

use serde::Serialize;
use tidewire_bus::now_ns;

use super::protocol::{Arrived, Job, Pace, Request, Role, TOPICS, Written, topic_name};
use crate::BenchError;
use crate::flow::fail;
use crate::flow::tally::{Tally, number_of};
use crate::process::print_line;
use crate::raw_cyclone::{HEADER_BYTES, Participant, Reader, Topic, WaitSet, Writer};

const WRITING_PARTICIPANTS: usize = 50;

/// ddsperf's type, which Tidewire knows by this name: a number, a key, and a sequence of bytes.
const TYPE_NAME: &CStr = c"tidewire::bench::KeyedSeq";
const SAMPLE_BYTES: usize = 64;

/// The pause between two samples of a topic at the slow pace. It is the resolution of the time
/// until all topics flow.
const SLOW_INTERVAL: Duration = Duration::from_millis(50);

/// How long an end that has nothing to do waits before it looks for requests.
const IDLE_INTERVAL: Duration = Duration::from_millis(5);

/// The endpoints of one process.
trait Endpoints {
    /// Works for a short while.
    fn step(&mut self, pace: Pace) -> Result<(), BenchError>;

    fn status(&self) -> impl Serialize;
}

pub fn serve(job: Job) -> Result<(), BenchError> {
    match job.role {
        Role::Writers => answer_requests(Writers::new(job.domain)?),
        Role::Readers => answer_requests(Readers::new(job.domain)?),
    }
}

fn answer_requests(endpoints: impl Endpoints) -> Result<(), BenchError> {
    // The process ends without deleting them, since each writer would linger for its
    // acknowledgments.
    let mut endpoints = ManuallyDrop::new(endpoints);
    let requests = read_requests();
    let mut pace = Pace::Slow;
    loop {
        match requests.try_recv() {
            Ok(Request::SetPace(new_pace)) => pace = new_pace,
            Ok(Request::Status) => {
                print_line(&serde_json::to_string(&endpoints.status()).map_err(fail)?)
            }
            Err(TryRecvError::Empty) => endpoints.step(pace)?,
            Err(TryRecvError::Disconnected) => return Ok(()),
        }
    }
}

fn read_requests() -> Receiver<Request> {
    let (sender, requests) = mpsc::channel();
    std::thread::spawn(move || {
        let lines = std::io::stdin().lines().map_while(Result::ok);
        let mut parsed = lines.map_while(|line| serde_json::from_str(&line).ok());
        parsed.try_for_each(|request| sender.send(request))
    });
    requests
}

fn topic(name: &CStr) -> Topic<'_> {
    Topic { name, type_name: TYPE_NAME, has_key: true }
}

fn topic_names() -> Result<Vec<CString>, BenchError> {
    (0..TOPICS).map(|index| CString::new(topic_name(index)).map_err(fail)).collect()
}

/// One writer for each topic. They write in turn.
struct Writers {
    writers: Vec<Writer>,
    written: u64,
}

impl Writers {
    fn new(domain: u16) -> Result<Self, BenchError> {
        let mut writers = Vec::new();
        for names in topic_names()?.chunks(TOPICS / WRITING_PARTICIPANTS) {
            let participant = Participant::join(domain).map_err(fail)?;
            for name in names {
                writers.push(participant.writer(topic(name), false).map_err(fail)?);
            }
        }
        Ok(Self { writers, written: 0 })
    }

    /// Writes the next topic's sample. A writer that a reader holds up for long keeps its turn.
    fn write_next(&mut self) -> Result<(), BenchError> {
        let round = self.written / TOPICS as u64;
        let writer = &self.writers[(self.written % TOPICS as u64) as usize];
        match writer.write(&sample(round as u32)) {
            Ok(()) => self.written += 1,
            Err(error) if error.is_timeout() => {}
            Err(error) => return Err(fail(error)),
        }
        Ok(())
    }
}

impl Endpoints for Writers {
    fn step(&mut self, pace: Pace) -> Result<(), BenchError> {
        match pace {
            Pace::Slow => {
                self.write_next()?;
                if self.written.is_multiple_of(TOPICS as u64) {
                    std::thread::sleep(SLOW_INTERVAL);
                }
            }
            Pace::Unthrottled => self.write_next()?,
            Pace::Stopped => std::thread::sleep(IDLE_INTERVAL),
        }
        Ok(())
    }

    fn status(&self) -> impl Serialize {
        let is_acknowledged = self.writers.iter().all(Writer::is_acknowledged);
        Written { samples: self.written, is_acknowledged }
    }
}

/// A `KeyedSeq` with the key 0, as CDR in this machine's byte order.
fn sample(number: u32) -> Vec<u8> {
    let key = 0_u32;
    let baggage_bytes = (SAMPLE_BYTES - 3 * size_of::<u32>()) as u32;
    let mut bytes = Vec::with_capacity(HEADER_BYTES + SAMPLE_BYTES);
    bytes.extend([0, u8::from(cfg!(target_endian = "little")), 0, 0]);
    bytes.extend([number, key, baggage_bytes].into_iter().flat_map(u32::to_ne_bytes));
    bytes.resize(HEADER_BYTES + SAMPLE_BYTES, 0xee);
    bytes
}

/// One participant with a reader for each topic.
struct Readers {
    readers: Vec<Reader>,
    wait_set: WaitSet,
    tallies: Vec<Tally>,
    first_arrivals_ns: Vec<Option<i64>>,
}

impl Readers {
    fn new(domain: u16) -> Result<Self, BenchError> {
        let participant = Participant::join(domain).map_err(fail)?;
        let mut readers = Vec::new();
        for name in topic_names()? {
            readers.push(participant.reader(topic(&name)).map_err(fail)?);
        }
        Ok(Self {
            wait_set: participant.wait_set(&readers).map_err(fail)?,
            readers,
            tallies: vec![Tally::new(1); TOPICS],
            first_arrivals_ns: vec![None; TOPICS],
        })
    }
}

impl Endpoints for Readers {
    fn step(&mut self, _: Pace) -> Result<(), BenchError> {
        for index in self.wait_set.wait(IDLE_INTERVAL).map_err(fail)? {
            while let Some(number) = self.readers[index].take(number_of).map_err(fail)? {
                self.tallies[index].add(number.ok_or_else(|| fail("a sample has no number"))?);
                self.first_arrivals_ns[index].get_or_insert_with(now_ns);
            }
        }
        Ok(())
    }

    fn status(&self) -> impl Serialize {
        let mut arrived = Arrived::default();
        for (tally, first_arrival_ns) in self.tallies.iter().zip(&self.first_arrivals_ns) {
            if let Some(first_arrival_ns) = first_arrival_ns {
                arrived.add_topic(tally, *first_arrival_ns);
            }
        }
        arrived
    }
}
