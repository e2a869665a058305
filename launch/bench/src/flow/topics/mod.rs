//! Many topics from many participants. ddsperf has fixed topic names, so both ends are processes on
//! plain Cyclone DDS.

#[cfg(feature = "cyclone")]
mod ends;
mod protocol;

use std::time::{Duration, Instant};

use tidewire_bus::now_ns;
use tidewire_store::StoreReader;

use super::bridges::Bridges;
use super::fail;
use super::outcome::Run;
use super::program::Usage;
use super::recorder::{self, Recorder};
use super::rig::Rig;
use super::route::{BridgeLog, Route};
use crate::BenchError;
use protocol::{Arrived, EndProcess, Pace, Role};

pub use protocol::TOPICS;

pub const NEEDS_CYCLONE: &str = "many topics are not measured, as this program has no Cyclone backend: build it with `--features cyclone`";

/// Missing samples count as lost once nothing has arrived for this long, even if they are only
/// stuck.
const QUIET_TIME: Duration = Duration::from_secs(5);

/// Runs the writers or the readers of the many topics, until standard input is closed.
///
/// # Errors
/// An endpoint cannot be created, or the Cyclone backend is not built in.
pub fn far_end(job: &str) -> Result<(), BenchError> {
    ends::serve(serde_json::from_str(job).map_err(|_| fail(format!("`{job}` is no job")))?)
}

#[cfg(not(feature = "cyclone"))]
mod ends {
    pub fn serve(_: super::protocol::Job) -> Result<(), crate::BenchError> {
        Err(super::fail(super::NEEDS_CYCLONE))
    }
}

pub fn measure(rig: &Rig<'_>, route: Route) -> Result<Run, BenchError> {
    match route {
        Route::Direct => direct(rig),
        Route::Record => record(rig),
        Route::Bridge(log) => bridge(rig, log),
        Route::Replay => Err(fail("many topics are not replayed")),
    }
}

fn direct(rig: &Rig<'_>) -> Result<Run, BenchError> {
    let domain = rig.domain()?;
    let mut readers = EndProcess::start(rig, Role::Readers, domain.id())?;
    let run = send_to_readers(rig, domain.id(), &mut readers, || Ok(()))?;
    Ok(Run { usage: Usage::of(&[readers.id()])?, ..run })
}

fn bridge(rig: &Rig<'_>, log: BridgeLog) -> Result<Run, BenchError> {
    let mut bridges = Bridges::start(rig, log, protocol::PATTERN)?;
    let mut readers = EndProcess::start(rig, Role::Readers, bridges.reader_domain.id())?;
    let writer_domain = bridges.writer_domain.id();
    let run = send_to_readers(rig, writer_domain, &mut readers, || bridges.require_running())?;
    Ok(Run { usage: bridges.stop()?, ..run })
}

/// `check` fails if no samples can come.
fn send_to_readers(
    rig: &Rig<'_>,
    writer_domain: u16,
    readers: &mut EndProcess,
    mut check: impl FnMut() -> Result<(), BenchError>,
) -> Result<Run, BenchError> {
    let start_ns = now_ns();
    let mut writers = EndProcess::start(rig, Role::Writers, writer_domain)?;
    let before = rig.wait_for("a sample of each topic", || {
        check()?;
        let arrived = readers.arrived()?;
        Ok((arrived.flowing_topics == TOPICS).then_some(arrived))
    })?;

    let start = Instant::now();
    writers.set_pace(Pace::Unthrottled)?;
    rig.pause(rig.writing_time())?;
    let mut arrived = readers.arrived()?;
    let samples_per_second =
        (arrived.samples - before.samples) as f64 / start.elapsed().as_secs_f64();
    writers.set_pace(Pace::Stopped)?;
    let written = writers.written()?.samples;

    let mut last_arrival = Instant::now();
    while arrived.faults(written).lost > 0 && last_arrival.elapsed() < QUIET_TIME {
        check()?;
        rig.pause(Duration::from_millis(50))?;
        let earlier = std::mem::replace(&mut arrived, readers.arrived()?);
        if arrived.samples > earlier.samples {
            last_arrival = Instant::now();
        }
    }
    Ok(Run { samples_per_second, ..run_of(&arrived, written, start_ns) })
}

fn record(rig: &Rig<'_>) -> Result<Run, BenchError> {
    let folder = rig.folder()?;
    let domain = rig.domain()?;
    let mut recorder = Recorder::start(rig, &domain, protocol::PATTERN, folder.path())?;
    let start_ns = now_ns();
    let mut writers = EndProcess::start(rig, Role::Writers, domain.id())?;
    recorder.await_topics(rig, TOPICS)?;

    let start = recorder.mark()?;
    writers.set_pace(Pace::Unthrottled)?;
    rig.pause(rig.writing_time())?;
    writers.set_pace(Pace::Stopped)?;
    let samples_per_second = recorder.rate_since(&start)?;
    rig.wait_for("the recorder to acknowledge all samples", || {
        Ok(writers.written()?.is_acknowledged.then_some(()))
    })?;
    let written = writers.written()?.samples;
    let usage = recorder.stop(rig)?;

    let recording = StoreReader::open(&folder).map_err(fail)?;
    let mut arrived = Arrived::default();
    for index in 0..TOPICS {
        let arrivals = recorder::arrivals(&recording, &protocol::topic_name(index))?;
        if let Some(first) = arrivals.first() {
            arrived.add_topic(&recorder::tally(&arrivals, 1), first.reception_ns);
        }
    }
    Ok(Run { samples_per_second, usage, ..run_of(&arrived, written, start_ns) })
}

/// `start_ns` is when the writers' process was started.
fn run_of(arrived: &Arrived, written: u64, start_ns: i64) -> Run {
    Run {
        ms_until_all_flow: (arrived.all_flowing_since_ns - start_ns) as f64 / 1e6,
        faults: Some(arrived.faults(written)),
        ..Run::default()
    }
}
