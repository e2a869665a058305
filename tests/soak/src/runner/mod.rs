//! Runs the processes of the soak test, injects faults, and audits the sample counts periodically.
//!
//! A [`Slot`] holds the current process of one role. Periods of faults, which the [`Plan`] draws
//! from a seed, alternate with checkpoints, at which all processes run and the [`Audit`] compares
//! what was written with what was read.

mod checkpoint;
mod plan;
mod report;
mod resources;
mod slot;
mod stacks;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::node::Role;
use crate::stats::Audit;
use crate::topics::{Topic, topics};
use plan::Plan;
use report::Report;
use resources::{ResourceHistory, ShmFiles};
use slot::Slot;

/// Interval between audits.
const AUDIT_INTERVAL: Duration = Duration::from_secs(8);

/// The processes and what is measured of them.
pub struct Runner {
    topics: Vec<Topic>,
    slots: Vec<Slot>,
    audit: Audit,
    shm_files: ShmFiles,
    resources: ResourceHistory,
    report: Report,
}

/// A role that writes and reads on both transports.
fn full_role(name: &str) -> Role {
    Role { name: name.into(), shm: true, dds: true, writes: true, reads: true, queue: None }
}

fn slots(domain: u16, shm_dir: &Path, logs: &Path) -> Vec<Slot> {
    // The anchors get no faults, and are watched for leaks.
    let anchors = [
        full_role("anchor"),
        Role { dds: false, ..full_role("near-anchor") },
        Role { shm: false, ..full_role("far-anchor") },
    ];
    let victims = [
        Role { reads: false, ..full_role("writer") },
        Role { writes: false, ..full_role("reader") },
        Role { dds: false, writes: false, queue: Some(16), ..full_role("narrow") },
        full_role("mixed"),
        Role { shm: false, ..full_role("far") },
    ];

    let mut slots = Vec::new();
    for role in anchors.iter().chain(&victims) {
        let gets_faults = victims.contains(role);
        slots.push(Slot::new(role.clone(), gets_faults, domain, shm_dir, logs));
    }
    slots
}

/// Runs for `seconds` and returns whether all checks passed.
pub fn run(seconds: u64, seed: Option<u64>, json: bool) -> anyhow::Result<bool> {
    let seed = seed.unwrap_or_else(|| rand::random::<u32>().into());
    let domain = tidewire_bus::testing::free_domain();
    let shm_dir = PathBuf::from(format!("/dev/shm/tidewire-soak-{}", std::process::id()));
    let logs = std::env::temp_dir().join(format!("tidewire-soak-{}", std::process::id()));
    std::fs::create_dir_all(&logs).with_context(|| format!("cannot make {}", logs.display()))?;

    let mut runner = Runner {
        topics: topics(),
        slots: slots(domain, &shm_dir, &logs),
        audit: Audit::default(),
        shm_files: ShmFiles::new(&shm_dir, domain),
        resources: ResourceHistory::default(),
        report: Report::new(seed, json),
    };
    let mut plan = Plan::new(StdRng::seed_from_u64(seed));

    runner.report.begin(seconds, domain, &logs);
    let deadline = Instant::now() + Duration::from_secs(seconds);
    let mut passed = runner.checkpoint()?;
    while passed && Instant::now() < deadline {
        runner.inject_faults(&mut plan, AUDIT_INTERVAL)?;
        passed = runner.checkpoint()?;
    }
    let shutdown_failures = runner.end();
    let passed = runner.report.finish(&runner.resources, &runner.audit, passed, shutdown_failures);
    if passed {
        // Keep the logs of a failed run.
        let _ = std::fs::remove_dir_all(&logs);
    }
    Ok(passed)
}

impl Runner {
    /// Injects faults for a while.
    fn inject_faults(&mut self, plan: &mut Plan, window: Duration) -> anyhow::Result<()> {
        let end = Instant::now() + window;
        while Instant::now() < end {
            for write in plan.step(&mut self.slots, &mut self.report.faults)? {
                self.audit.record_refused(write);
            }
            self.poll();
            std::thread::sleep(Duration::from_millis(20));
        }
        plan.make_next_fault_due();
        Ok(())
    }

    /// Handles the unsolicited messages of the processes.
    fn poll(&mut self) {
        for slot in &mut self.slots {
            for write in slot.poll(&mut self.report.failures) {
                self.audit.record_refused(write);
            }
        }
    }

    /// Shuts down all processes and returns a message for each error or leftover.
    fn end(&mut self) -> Vec<String> {
        let mut failures: Vec<String> = self.slots.iter_mut().filter_map(Slot::end).collect();
        failures.extend(self.shm_files.files().map(|path| format!("{} is left", path.display())));
        failures
    }
}
