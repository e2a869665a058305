//! A process of `tidewire record`, and what its recording holds.

use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_bus::testing::Domain;
use tidewire_idl::InstanceState;
use tidewire_store::{Chunk, Leaf, Scan, StoreReader};

use super::fail;
use super::program::{Program, Usage};
use super::rig::Rig;
use super::tally::{Tally, number_of};
use crate::BenchError;

/// A recorder that is still busy after this time is compacting, not catching up.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(10);

/// Bytes of a payload's encapsulation header.
const HEADER_BYTES: usize = 4;

pub struct Recorder<'a> {
    program: Program,
    dir: &'a Path,
}

/// The start of a period over which a rate is measured.
pub struct Mark {
    time: Instant,
    samples_on_disk: u64,
}

impl<'a> Recorder<'a> {
    /// Records the topics that match `pattern` into `dir`.
    pub fn start(
        rig: &Rig<'_>,
        domain: &Domain,
        pattern: &str,
        dir: &'a Path,
    ) -> Result<Self, BenchError> {
        let mut command = rig.tidewire("record", domain);
        command.arg(pattern).arg("--dir").arg(dir);
        Ok(Self { program: rig.start_node("the recorder", command)?, dir })
    }

    /// Waits until this many topics have a sample on disk.
    pub fn await_topics(&mut self, rig: &Rig<'_>, count: usize) -> Result<(), BenchError> {
        let mut recording = StoreReader::open(self.dir).map_err(fail)?;
        rig.wait_for("a recorded sample of each topic", || {
            self.program.require_running()?;
            recording.refresh().map_err(fail)?;
            let flowing = recording.topics().iter().filter(|topic| topic.alive > 0).count();
            Ok((flowing >= count).then_some(()))
        })
    }

    pub fn mark(&self) -> Result<Mark, BenchError> {
        let samples_on_disk = self.samples_on_disk()?;
        Ok(Mark { time: Instant::now(), samples_on_disk })
    }

    /// The samples per second that have reached the disk. Reception times would also count those
    /// that still wait in memory.
    pub fn rate_since(&self, mark: &Mark) -> Result<f64, BenchError> {
        let seconds = mark.time.elapsed().as_secs_f64();
        Ok(self.samples_on_disk()?.saturating_sub(mark.samples_on_disk) as f64 / seconds)
    }

    /// Reading a long journal takes a while, in which the recorder must not add to it.
    fn samples_on_disk(&self) -> Result<u64, BenchError> {
        let recording = self.program.while_suspended(|| StoreReader::open(self.dir));
        Ok(recording.map_err(fail)?.topics().iter().map(|topic| topic.alive).sum())
    }

    /// Lets it record what is under way, and ends it. Returns what it has used.
    pub fn stop(self, rig: &Rig<'_>) -> Result<Usage, BenchError> {
        let process = [self.program.id()];
        rig.await_idle(&process, BACKLOG_TIMEOUT)?;
        let usage = Usage::of(&process)?;
        self.program.stop()?;
        Ok(usage)
    }
}

/// A recorded sample of ddsperf's type `KeyedSeq`. Samples of one batch share a reception time, and
/// so sort by their number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Arrival {
    pub reception_ns: i64,
    pub number: u32,
    pub source_ns: i64,
}

/// The samples of a topic, in the order of their reception.
pub fn arrivals(recording: &StoreReader, topic: &str) -> Result<Vec<Arrival>, BenchError> {
    let mut arrivals = Vec::new();
    for chunk in recording.scan(&Scan::topic(topic)).map_err(fail)? {
        let chunk = chunk.map_err(fail)?;
        match from_columns(&chunk) {
            Some(found) => arrivals.extend(found),
            None => arrivals.extend(from_payloads(&chunk)?),
        }
    }
    arrivals.sort_unstable();
    Ok(arrivals)
}

pub fn tally(arrivals: &[Arrival], instances: u32) -> Tally {
    let mut tally = Tally::new(instances);
    for arrival in arrivals {
        tally.add(arrival.number);
    }
    tally
}

/// This leaves gigabytes of payloads undecoded, but not every chunk has columns.
fn from_columns(chunk: &Chunk) -> Option<Vec<Arrival>> {
    let leaves = chunk.leaves(&["@reception_time", "seq"])?;
    let [Leaf::I64(receptions), Leaf::I64(numbers)] = &leaves.values[..] else { return None };
    let rows = (0..leaves.times.len()).map(|row| Arrival {
        reception_ns: receptions[row],
        number: numbers[row] as u32,
        source_ns: leaves.times[row],
    });
    Some(rows.collect())
}

fn from_payloads(chunk: &Chunk) -> Result<Vec<Arrival>, BenchError> {
    let mut arrivals = Vec::new();
    for sample in chunk.samples().map_err(fail)? {
        // A writer that ends disposes its instances, and those samples have only a key.
        if sample.info.state == InstanceState::Alive
            && let Some(number) = sample.payload.get(HEADER_BYTES..).and_then(number_of)
        {
            let reception_ns = sample.info.reception_time;
            arrivals.push(Arrival { reception_ns, number, source_ns: sample.info.source_time });
        }
    }
    Ok(arrivals)
}
