//! One topic of ddsperf on each route: its throughput or its latency.

use rustix::time::{ClockId, clock_gettime};
use tempfile::TempDir;
use tidewire_bus::now_ns;
use tidewire_store::StoreReader;

use super::bridges::Bridges;
use super::ddsperf::{INSTANCES, Load, PerfReader, Report, TOPIC, start_writer};
use super::fail;
use super::outcome::{Latency, Run};
use super::program::{Program, Usage};
use super::recorder::{self, Arrival, Recorder};
use super::rig::Rig;
use super::route::{BridgeLog, Route};
use super::tally::Faults;
use crate::BenchError;
use crate::dds::ddsperf::Ddsperf;
use crate::figure::quantile;

const NS_PER_SECOND: i64 = 1_000_000_000;

/// The two clocks are compared this often, so that at least one comparison is not interrupted.
const CLOCK_READINGS: usize = 5;

/// Missing samples count as lost once nothing has arrived for this many seconds.
const QUIET_SECONDS: u32 = 2;

/// One load, which is sent over one route after the other.
pub struct Stream<'a> {
    rig: &'a Rig<'a>,
    ddsperf: &'a Ddsperf,
    load: Load,
    /// The latest recording of the load, which a replay plays.
    recording: Option<TempDir>,
}

impl<'a> Stream<'a> {
    pub fn new(rig: &'a Rig<'a>, ddsperf: &'a Ddsperf, load: Load) -> Self {
        Self { rig, ddsperf, load, recording: None }
    }

    pub fn measure(&mut self, route: Route) -> Result<Run, BenchError> {
        match route {
            Route::Direct => self.direct(),
            Route::Record => self.record(),
            Route::Replay => self.replay(),
            Route::Bridge(log) => self.bridge(log),
        }
    }

    fn direct(&self) -> Result<Run, BenchError> {
        let domain = self.rig.domain()?;
        let mut reader = PerfReader::start(self.rig, self.ddsperf, &domain, self.load)?;
        let mut writer = start_writer(self.rig, self.ddsperf, &domain, self.load)?;
        let run = self.observe(&mut reader, || writer.require_running())?;
        Ok(Run { usage: Usage::of(&[reader.id()])?, ..run })
    }

    fn record(&mut self) -> Result<Run, BenchError> {
        let rig = self.rig;
        // At the larger sizes, a recording can take gigabytes.
        self.recording = None;
        let folder = rig.folder()?;
        let domain = rig.domain()?;
        let mut recorder = Recorder::start(rig, &domain, TOPIC, folder.path())?;
        let mut writer = start_writer(rig, self.ddsperf, &domain, self.load)?;

        recorder.await_topics(rig, 1)?;
        let start = recorder.mark()?;
        rig.pause(rig.writing_time())?;
        writer.ask_to_stop()?;
        let samples_per_second = recorder.rate_since(&start)?;
        drop(writer);
        let usage = recorder.stop(rig)?;

        let arrivals = recorder::arrivals(&StoreReader::open(&folder).map_err(fail)?, TOPIC)?;
        let faults = Some(recorder::tally(&arrivals, INSTANCES).faults());
        let mut run = Run { samples_per_second, faults, usage, ..Run::default() };
        if self.load.hertz.is_some() {
            run.latency = recorded_latency(&arrivals, rig.seconds);
        }
        self.recording = Some(folder);
        Ok(run)
    }

    fn replay(&mut self) -> Result<Run, BenchError> {
        let Some(recording) = &self.recording else {
            self.record()?;
            return self.replay();
        };
        let domain = self.rig.domain()?;
        let mut reader = PerfReader::start(self.rig, self.ddsperf, &domain, self.load)?;
        let mut command = self.rig.tidewire("replay", &domain);
        // ddsperf takes a sample with an odd source time for a ping, so the times stay as recorded.
        command
            .args(["--rate", "inf", "--loop", "--keep-timestamps", "--dir"])
            .arg(recording.path());
        let mut player = Program::start("the replay", command, self.rig.scratch)?;

        let run = self.observe(&mut reader, || player.require_running())?;
        let usage = Usage::of(&[player.id()])?;
        player.stop()?;
        // The loop repeats the samples' numbers.
        Ok(Run { usage, faults: None, ..run })
    }

    fn bridge(&self, log: BridgeLog) -> Result<Run, BenchError> {
        let rig = self.rig;
        let mut bridges = Bridges::start(rig, log, TOPIC)?;
        let mut reader = PerfReader::start(rig, self.ddsperf, &bridges.reader_domain, self.load)?;

        // A load that began before the bridges have connected would be a backlog, as after an
        // outage.
        let probe = start_writer(rig, self.ddsperf, &bridges.writer_domain, Load::PROBE)?;
        self.await_samples(&mut reader, Load::PROBE, || bridges.require_running())?;
        drop(probe);

        let mut writer = start_writer(rig, self.ddsperf, &bridges.writer_domain, self.load)?;
        let run = self.observe(&mut reader, || {
            writer.require_running()?;
            bridges.require_running()
        })?;
        drop(writer);
        bridges.await_idle(rig)?;
        let faults = Some(self.final_faults(&mut reader)?);
        Ok(Run { faults, usage: bridges.stop()?, ..run })
    }

    /// Waits for the report of the second in which the first samples of `load` arrive. `check`
    /// fails if none can come.
    fn await_samples(
        &self,
        reader: &mut PerfReader,
        load: Load,
        mut check: impl FnMut() -> Result<(), BenchError>,
    ) -> Result<Report, BenchError> {
        self.rig.wait_for("a sample to reach ddsperf's reader", || {
            check()?;
            Ok(reader.poll_report()?.filter(|report| report.bytes == load.bytes))
        })
    }

    /// Watches the reader for the writing time. The second in which the first samples arrive does
    /// not count.
    fn observe(
        &self,
        reader: &mut PerfReader,
        mut check: impl FnMut() -> Result<(), BenchError>,
    ) -> Result<Run, BenchError> {
        let first = self.await_samples(reader, self.load, &mut check)?;
        let mut last = first;
        for _ in 1..self.rig.seconds {
            last = reader.next_report(self.rig)?;
            check()?;
        }
        Ok(Run {
            samples_per_second: last.rate_since(&first),
            latency: reader.latency(&first, &last),
            faults: Some(last.faults()),
            ..Run::default()
        })
    }

    /// The faults once the writer has ended. Gaps get time to be filled.
    fn final_faults(&self, reader: &mut PerfReader) -> Result<Faults, BenchError> {
        let mut last = reader.next_report(self.rig)?;
        let mut quiet_seconds = 0;
        while last.faults().lost > 0 && quiet_seconds < QUIET_SECONDS {
            let report = reader.next_report(self.rig)?;
            quiet_seconds = if report.total == last.total { quiet_seconds + 1 } else { 0 };
            last = report;
        }
        Ok(last.faults())
    }
}

/// The latency of recorded samples as ddsperf's reader would report it: by seconds, without the
/// first.
fn recorded_latency(arrivals: &[Arrival], seconds: u32) -> Latency {
    let mut latencies_by_second = vec![Vec::new(); seconds as usize];
    if let Some(first) = arrivals.first() {
        let source_epoch_ns = source_epoch_ns(first);
        for arrival in arrivals {
            let second = (arrival.reception_ns - first.reception_ns) / NS_PER_SECOND;
            if let Some(latencies) = latencies_by_second.get_mut(second as usize) {
                latencies.push(
                    (arrival.reception_ns - arrival.source_ns - source_epoch_ns) as f64 / 1e3,
                );
            }
        }
    }
    let seconds: Vec<Latency> = latencies_by_second
        .iter()
        .skip(1)
        .filter(|latencies| !latencies.is_empty())
        .map(|latencies| Latency {
            median_us: quantile(latencies, 0.5),
            p99_us: quantile(latencies, 0.99),
        })
        .collect();
    Latency::over_seconds(&seconds)
}

/// When the clock of a sample's source time began. ddsperf 0.10 counts from the Unix epoch, and
/// ddsperf 11 from the machine's start.
fn source_epoch_ns(arrival: &Arrival) -> i64 {
    if arrival.source_ns > uptime_ns() {
        return 0;
    }
    // Any pause between the readings of the two clocks would be taken off each latency, and the first
    // call of `now_ns` takes longer than a sample does.
    let boot_times = (0..CLOCK_READINGS).map(|_| {
        let uptime_ns = uptime_ns();
        now_ns() - uptime_ns
    });
    boot_times.fold(i64::MAX, i64::min)
}

fn uptime_ns() -> i64 {
    let uptime = clock_gettime(ClockId::Monotonic);
    uptime.tv_sec * NS_PER_SECOND + uptime.tv_nsec
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recorded_latency_leaves_out_the_first_second() {
        let start_ns = now_ns();
        let arrivals: Vec<Arrival> = (0..3000)
            .map(|number| {
                let reception_ns = start_ns + i64::from(number) * 1_000_000;
                let is_slow = number < 1000 || number % 50 == 0;
                let latency_ns = if is_slow { 900_000 } else { 40_000 };
                Arrival { reception_ns, number, source_ns: reception_ns - latency_ns }
            })
            .collect();
        assert_eq!(recorded_latency(&arrivals, 2), Latency { median_us: 40.0, p99_us: 900.0 });
    }
}
