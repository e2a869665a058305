//! ddsperf as a writer and as a reader, and what the reader reports.

use std::process::Command;

use tidewire_bus::testing::Domain;

use super::outcome::Latency;
use super::program::Program;
use super::rig::{CYCLONE_ON_LOOPBACK, Rig};
use super::tally::Faults;
use crate::BenchError;
use crate::dds::ddsperf::{Ddsperf, after, microseconds_after};

/// The topic of ddsperf's reliable samples.
pub const TOPIC: &str = "DDSPerfRDataKS";
pub const INSTANCES: u32 = 100;

/// What a writer sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    pub bytes: usize,
    /// `None`: as fast as it can.
    pub hertz: Option<u32>,
}

impl Load {
    pub const LATENCY: Self = Self { bytes: 64, hertz: Some(1000) };
    /// It shows that a route is open. No other load has samples of this size, which is ddsperf's
    /// smallest.
    pub const PROBE: Self = Self { bytes: 12, hertz: Some(100) };

    pub fn unthrottled(bytes: usize) -> Self {
        Self { bytes, hertz: None }
    }
}

fn command(rig: &Rig<'_>, ddsperf: &Ddsperf, domain: &Domain) -> Command {
    let mut command = rig.command(ddsperf.path());
    command.envs([CYCLONE_ON_LOOPBACK]);
    command.args(["-i", &domain.id().to_string(), "-n", &INSTANCES.to_string(), "-k", "all"]);
    command
}

pub fn start_writer(
    rig: &Rig<'_>,
    ddsperf: &Ddsperf,
    domain: &Domain,
    load: Load,
) -> Result<Program, BenchError> {
    let mut command = command(rig, ddsperf, domain);
    command.arg("pub").args(load.hertz.map(|hertz| format!("{hertz}Hz")));
    command.args(["size", &load.bytes.to_string()]);
    Program::start("ddsperf's writer", command, rig.scratch)
}

/// A reader, which reports once a second.
pub struct PerfReader {
    program: Program,
    /// How many reports [`Self::poll_report`] has passed.
    reports_read: usize,
}

impl PerfReader {
    pub fn start(
        rig: &Rig<'_>,
        ddsperf: &Ddsperf,
        domain: &Domain,
        load: Load,
    ) -> Result<Self, BenchError> {
        let mut command = command(rig, ddsperf, domain);
        // Reading the clock for each sample would slow a reader at full speed.
        if load.hertz.is_some() {
            command.arg("-l");
        }
        // `-1` reports seconds without samples, too.
        command.args(["-1", "sub"]);
        let program = Program::start("ddsperf's reader", command, rig.scratch)?;
        Ok(Self { program, reports_read: 0 })
    }

    pub fn id(&self) -> u32 {
        self.program.id()
    }

    /// The latest report, if there is a new one.
    pub fn poll_report(&mut self) -> Result<Option<Report>, BenchError> {
        self.program.require_running()?;
        let reports: Vec<Report> =
            self.program.output().lines().filter_map(Report::parse).collect();
        let unread = &reports[self.reports_read..];
        self.reports_read = reports.len();
        Ok(unread.last().copied())
    }

    /// Waits for a report that is printed after this call.
    pub fn next_report(&mut self, rig: &Rig<'_>) -> Result<Report, BenchError> {
        self.poll_report()?;
        rig.wait_for("a report of ddsperf's reader", || self.poll_report())
    }

    /// The latency in the seconds between two reports.
    pub fn latency(&self, first: &Report, last: &Report) -> Latency {
        let output = self.program.output();
        let seconds: Vec<Latency> = output
            .lines()
            .filter(|line| time_of(line).is_some_and(|time| first.time < time && time <= last.time))
            .filter_map(parse_latency)
            .collect();
        Latency::over_seconds(&seconds)
    }
}

/// The reader's line for one second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Report {
    /// Seconds since the reader started.
    time: f64,
    /// The sample size of the newest writer.
    pub bytes: usize,
    /// Samples since the reader started.
    pub total: u64,
    /// The sum of each sample's distance from the expected number of its instance, where each
    /// distance is modulo 2³².
    gap_sum: u64,
}

impl Report {
    fn parse(line: &str) -> Option<Self> {
        Some(Self {
            time: time_of(line)?,
            bytes: after(line, " size ")?.parse().ok()?,
            total: after(line, " total ")?.parse().ok()?,
            gap_sum: after(line, " lost ")?.parse().ok()?,
        })
    }

    pub fn rate_since(&self, earlier: &Self) -> f64 {
        (self.total - earlier.total) as f64 / (self.time - earlier.time)
    }

    /// A step back adds almost 2³² to the sum of gaps, so the sum's high part counts such steps. In
    /// the rest, a late sample cancels the gap that it had left, and each sample that is still
    /// missing counts once for every instance.
    pub fn faults(&self) -> Faults {
        let open_gaps = self.gap_sum as i32;
        let steps_back = self.gap_sum.wrapping_add_signed(-i64::from(open_gaps)) >> 32;
        // The rest is negative if the last sample was a late one. Losses are then hidden, but the
        // reordering shows.
        let lost = u64::try_from(open_gaps).unwrap_or(0) / u64::from(INSTANCES);
        Faults { lost, out_of_order: steps_back }
    }
}

/// Each line begins with the process id in brackets, and the time.
fn time_of(line: &str) -> Option<f64> {
    after(line, "] ")?.parse().ok()
}

fn parse_latency(line: &str) -> Option<Latency> {
    let (_, statistics) = line.split_once(" sublat ")?;
    Some(Latency {
        median_us: microseconds_after(statistics, " 50% ")?,
        p99_us: microseconds_after(statistics, " 99% ")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_the_reader_are_understood() {
        let counts = "[9] 3.000  size 64 total 900 lost 200 delta 9 lost 0 rate 1.00 kS/s 0.51 Mb/s (0.30 kS/s 0.15 Mb/s)";
        let latency = "[9] 3.000  sublat vm:8 size 64 mean 27.9us min 9.0us 50% 24.5us 90% 36.6us 99% 55.0us max 99us cnt 17";
        assert_eq!(
            Report::parse(counts),
            Some(Report { time: 3.0, bytes: 64, total: 900, gap_sum: 200 })
        );
        assert_eq!(parse_latency(latency), Some(Latency { median_us: 24.5, p99_us: 55.0 }));
        assert_eq!(Report::parse(latency), None);
        assert_eq!(parse_latency(counts), None);
    }

    /// The faults of one instance whose samples arrive in this order, summed up as ddsperf does it.
    fn faults(turns: &[u32]) -> (u64, u64) {
        let gaps = turns
            .windows(2)
            .map(|pair| (pair[1] * INSTANCES).wrapping_sub((pair[0] + 1) * INSTANCES));
        let report = Report { time: 1.0, bytes: 64, total: 0, gap_sum: gaps.map(u64::from).sum() };
        (report.faults().lost, report.faults().out_of_order)
    }

    #[test]
    fn the_sum_of_gaps_is_split_into_lost_and_late_samples() {
        assert_eq!(faults(&[0, 1, 2]), (0, 0));
        assert_eq!(faults(&[0, 3, 4]), (2, 0));
        assert_eq!(faults(&[0, 2, 1, 3]), (0, 1));
        assert_eq!(faults(&[0, 2, 1, 3, 7]), (3, 1));
        assert_eq!(faults(&[0, 3, 1, 2]), (0, 1));
    }
}
