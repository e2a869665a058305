//! The verdict and the output of the soak test: a table row for each audit, and a summary as text
//! or JSON.
//!
//! A *refused* sample is one whose write timed out. One that is *given up* is a large sample that
//! DDS lost between live endpoints. The table shows the resources of the anchors, which get no
//! faults: on both transports, on shared memory (near), and on DDS (far).

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;

use super::plan::Faults;
use super::resources::{Resource, ResourceHistory, Trend};
use crate::stats::{Audit, Snapshot};
use crate::topics::MAX_BLOCKING;

/// Large samples that DDS readers may lose between live endpoints in a short run. A long run may
/// lose one in 10,000.
const MAX_LOST_LARGE_SAMPLES: u64 = 3;

pub struct Report {
    seed: u64,
    json: bool,
    start: Instant,
    pub faults: Faults,
    /// Messages of the failed checks.
    pub failures: Vec<String>,
    audits: u64,
    /// The totals by role and process id, since a restarted process counts from zero.
    totals: BTreeMap<(String, u32), SampleTotals>,
    longest_write_ms: LongestWrites,
}

struct SampleTotals {
    samples: u64,
    lost: u64,
}

/// The longest write so far in ms, by the transports of the writer.
#[derive(Clone, Copy, Default)]
struct LongestWrites {
    both: f64,
    shm: f64,
    dds: f64,
}

impl LongestWrites {
    fn update(&mut self, snapshot: &Snapshot) {
        let longest = match (snapshot.shm, snapshot.dds) {
            (true, true) => &mut self.both,
            (true, false) => &mut self.shm,
            (false, _) => &mut self.dds,
        };
        for stats in &snapshot.written {
            *longest = longest.max(Duration::from_nanos(stats.stall_ns).as_secs_f64() * 1e3);
        }
    }

    fn overall(self) -> f64 {
        self.both.max(self.shm).max(self.dds)
    }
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
            longest_write_ms: LongestWrites::default(),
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

    /// Adds an audit to the totals, and prints its row.
    pub fn add_audit(
        &mut self,
        snapshots: &[Snapshot],
        resources: &ResourceHistory,
        audit: &Audit,
    ) {
        self.audits += 1;
        for snapshot in snapshots {
            let totals = SampleTotals {
                samples: snapshot.read.iter().map(|stats| stats.received).sum(),
                lost: snapshot.read.iter().map(|stats| stats.lost).sum(),
            };
            self.totals.insert((snapshot.name.clone(), snapshot.pid), totals);
            self.longest_write_ms.update(snapshot);
        }
        self.print_row(resources, audit);
    }

    fn print_row(&self, resources: &ResourceHistory, audit: &Audit) {
        let Faults { killed, killed_young, killed_stopped, stopped, restarted } = self.faults;
        let SampleTotals { samples, lost } = self.grand_totals();
        let process_columns = |name| {
            format!(
                "{:>8.1} {:>3} {:>3}",
                megabytes(resources.last(name, Resource::Memory)),
                resources.last(name, Resource::Descriptors),
                resources.last(name, Resource::Threads)
            )
        };
        self.print(&format!(
            "{:>5} {:>5} {stopped:>5} {restarted:>6} {samples:>12} {lost:>7} {:>8} {:>11.0} ms {} {} {}  {:>6.1} {:>5}",
            self.start.elapsed().as_secs(),
            killed + killed_young + killed_stopped,
            audit.refused(),
            self.longest_write_ms.overall(),
            process_columns("anchor"),
            process_columns("near-anchor"),
            process_columns("far-anchor"),
            megabytes(resources.last("host", Resource::Bytes)),
            resources.last("host", Resource::Files),
        ));
    }

    fn grand_totals(&self) -> SampleTotals {
        SampleTotals {
            samples: self.totals.values().map(|totals| totals.samples).sum(),
            lost: self.totals.values().map(|totals| totals.lost).sum(),
        }
    }

    /// Prints the summary and returns whether all checks passed.
    pub fn finish(
        &mut self,
        resources: &ResourceHistory,
        audit: &Audit,
        passed: bool,
        shutdown_failures: Vec<String>,
    ) -> bool {
        self.failures.extend(shutdown_failures);
        let trends = resources.trends();
        self.check_limits(&trends, audit);
        let passed = passed && self.failures.is_empty();

        if self.json {
            self.print_json_summary(&trends, audit, passed);
        } else {
            self.print_text_summary(&trends, audit, passed);
        }
        passed
    }

    /// Adds the failures that only the whole run shows: leaks, and too many samples given up.
    fn check_limits(&mut self, trends: &[Trend], audit: &Audit) {
        for Trend { of, kind, from, to, .. } in trends.iter().filter(|trend| trend.leaks) {
            self.failures.push(format!("{of}: {kind:?} grew from {from} to {to}"));
        }
        if audit.given_up > MAX_LOST_LARGE_SAMPLES.max(self.grand_totals().samples / 10_000) {
            self.failures.push(format!(
                "readers on DDS lost {} samples between live endpoints",
                audit.given_up
            ));
        }
    }

    fn print_json_summary(&self, trends: &[Trend], audit: &Audit, passed: bool) {
        let SampleTotals { samples, lost } = self.grand_totals();
        let LongestWrites { both, shm, dds } = self.longest_write_ms;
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
            "longest_write_ms": { "both": both, "shm": shm, "dds": dds },
            "max_blocking_time_ms": MAX_BLOCKING.as_millis() as u64,
            "trends": trends,
            "wrong": self.failures,
        });
        println!("{summary:#}");
    }

    fn print_text_summary(&self, trends: &[Trend], audit: &Audit, passed: bool) {
        let SampleTotals { samples, lost } = self.grand_totals();
        let LongestWrites { both, shm, dds } = self.longest_write_ms;

        for trend in trends {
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
            "longest write: {shm:.0} ms on shared memory, {dds:.0} ms on DDS, {both:.0} ms on both; max_blocking_time is {} ms",
            MAX_BLOCKING.as_millis()
        );
        for gap in &audit.gaps {
            println!("given up on large samples: {gap}");
        }
        for failure in &self.failures {
            println!("WRONG {failure}");
        }
        if passed {
            println!("All held: sample counts match, no stall, no leak, nothing left behind.");
        } else {
            println!("Failed; the same plan again: --seed {}", self.seed);
        }
    }
}

fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}
