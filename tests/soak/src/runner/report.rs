//! The output: a row for each audit, and a summary.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;

use super::plan::Faults;
use super::resources::{Kind, Series};
use crate::stats::{Audit, Snapshot};
use crate::topics::MAX_BLOCKING;

/// Large samples that DDS readers may lose between live endpoints in a short run. A long run may lose one in 10,000.
const MAX_LOST_LARGE_SAMPLES: u64 = 3;

pub struct Report {
    seed: u64,
    json: bool,
    start: Instant,
    pub faults: Faults,
    /// Messages of the failed checks.
    pub failures: Vec<String>,
    audits: u64,
    /// Samples read and lost, by process.
    totals: BTreeMap<(String, u32), (u64, u64)>,
    /// The longest write on both transports, on shared memory alone, and on DDS alone.
    stalls: [Duration; 3],
}

impl Report {
    pub fn new(seed: u64, json: bool) -> Self {
        Self {
            seed,
            json,
            start: Instant::now(),
            faults: Faults::default(),
            failures: Vec::new(),
            audits: 0,
            totals: BTreeMap::new(),
            stalls: [Duration::ZERO; 3],
        }
    }

    fn print(&self, line: &str) {
        if !self.json {
            println!("{line}");
        }
    }

    pub fn begin(&self, seconds: u64, domain: u16, logs: &Path) {
        self.print(&format!(
            "soak for {seconds} s, seed {}, domain {domain}, logs in {}",
            self.seed,
            logs.display()
        ));
        self.print(
            "    s  kill  stop  again      samples    lost  refused  longest write  both MB fds thr  near MB fds thr   far MB fds thr  shm MB files",
        );
    }

    pub fn row(&mut self, snapshots: &[Snapshot], series: &Series, audit: &Audit) {
        self.audits += 1;
        for snapshot in snapshots {
            let (received, lost) = snapshot.read.iter().fold((0, 0), |(received, lost), stats| {
                (received + stats.received, lost + stats.lost)
            });
            self.totals.insert((snapshot.name.clone(), snapshot.pid), (received, lost));
            for stats in &snapshot.written {
                let stall = &mut self.stalls[transport_index(snapshot)];
                *stall = (*stall).max(Duration::from_nanos(stats.stall_ns));
            }
        }
        let Faults { killed, killed_young, killed_stopped, stopped, restarted } = self.faults;
        let (samples, lost) = self.samples();
        let process = |name| {
            format!(
                "{:>8.1} {:>3} {:>3}",
                megabytes(series.last(name, Kind::Memory)),
                series.last(name, Kind::Descriptors),
                series.last(name, Kind::Threads)
            )
        };
        self.print(&format!(
            "{:>5} {:>5} {stopped:>5} {restarted:>6} {samples:>12} {lost:>7} {:>8} {:>11.0} ms {} {} {}  {:>6.1} {:>5}",
            self.start.elapsed().as_secs(),
            killed + killed_young + killed_stopped,
            audit.refused(),
            self.stalls.iter().max().map_or(0.0, |stall| stall.as_secs_f64() * 1e3),
            process("anchor"),
            process("near-anchor"),
            process("far-anchor"),
            megabytes(series.last("host", Kind::Bytes)),
            series.last("host", Kind::Files),
        ));
    }

    fn samples(&self) -> (u64, u64) {
        self.totals.values().fold((0, 0), |(samples, lost), (r, l)| (samples + r, lost + l))
    }

    /// Prints the summary and returns whether all checks passed.
    pub fn finish(
        &mut self,
        series: &Series,
        audit: &Audit,
        passed: bool,
        left: Vec<String>,
    ) -> bool {
        self.failures.extend(left);
        let trends = series.trends();
        for trend in trends.iter().filter(|trend| trend.leaks) {
            let (of, kind) = (&trend.of, trend.kind);
            self.failures.push(format!("{of}: {kind:?} grew from {} to {}", trend.from, trend.to));
        }
        let (samples, lost) = self.samples();
        if audit.given_up > MAX_LOST_LARGE_SAMPLES.max(samples / 10_000) {
            self.failures.push(format!(
                "readers on DDS lost {} samples between live endpoints",
                audit.given_up
            ));
        }
        let passed = passed && self.failures.is_empty();
        let [both, near, far] = self.stalls.map(|stall| stall.as_secs_f64() * 1e3);
        if self.json {
            let summary = json!({
                "held": passed,
                "seed": self.seed,
                "seconds": self.start.elapsed().as_secs(),
                "audits": self.audits,
                "pairs_compared": audit.pairs,
                "samples": samples,
                "lost": lost,
                "refused": audit.refused(),
                "given_up": audit.given_up,
                "gaps": audit.gaps,
                "faults": self.faults,
                "longest_write_ms": { "both": both, "shm": near, "dds": far },
                "max_blocking_time_ms": MAX_BLOCKING.as_millis() as u64,
                "trends": trends,
                "wrong": self.failures,
            });
            println!("{summary:#}");
            return passed;
        }
        for trend in &trends {
            println!(
                "{:>10} {:<12} {:>12} {:>12}",
                trend.of,
                format!("{:?}", trend.kind),
                trend.from,
                trend.to
            );
        }
        println!(
            "{} audits, {} endpoint pairs compared, {samples} samples read, {lost} lost by readers that were stopped, {} refused to writers, {} given up on DDS",
            self.audits,
            audit.pairs,
            audit.refused(),
            audit.given_up
        );
        println!(
            "longest write: {near:.0} ms on shared memory, {far:.0} ms on DDS, {both:.0} ms on both; max_blocking_time is {} ms",
            MAX_BLOCKING.as_millis()
        );
        for gap in &audit.gaps {
            println!("given up on large samples: {gap}");
        }
        for failures in &self.failures {
            println!("WRONG {failures}");
        }
        if passed {
            println!("All held: sample counts match, no stall, no leak, nothing left behind.");
        } else {
            println!("Failed; the same plan again: --seed {}", self.seed);
        }
        passed
    }
}

fn transport_index(snapshot: &Snapshot) -> usize {
    match (snapshot.shm, snapshot.dds) {
        (true, true) => 0,
        (true, false) => 1,
        _ => 2,
    }
}

fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}
