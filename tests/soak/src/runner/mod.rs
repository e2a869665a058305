//! Runs the processes, injects faults, and audits the sample counts periodically.

mod checkpoint;
mod plan;
mod report;
mod resources;
mod slot;
mod stacks;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::node::Role;
use crate::stats::Audit;
use crate::topics::{Topic, topics};
use plan::Plan;
use report::Report;
use resources::{Series, ShmFiles};
use slot::Slot;

/// Interval between audits.
const AUDIT_INTERVAL: Duration = Duration::from_secs(8);

/// The processes and what is measured of them.
pub struct Runner {
    topics: Vec<Topic>,
    slots: Vec<Slot>,
    audit: Audit,
    store: ShmFiles,
    series: Series,
    report: Report,
}

/// The processes. Three get no faults and are watched for leaks: one on both transports and one on each.
fn roles() -> Vec<(Role, bool)> {
    const BOTH: (bool, bool) = (true, true);
    const SHM_ONLY: (bool, bool) = (true, false);
    const DDS_ONLY: (bool, bool) = (false, true);
    let role = |name: &str, (shm, dds), (writes, reads), queue| Role {
        name: name.into(),
        shm,
        dds,
        writes,
        reads,
        queue,
    };
    vec![
        (role("anchor", BOTH, (true, true), None), false),
        (role("near-anchor", SHM_ONLY, (true, true), None), false),
        (role("far-anchor", DDS_ONLY, (true, true), None), false),
        (role("writer", BOTH, (true, false), None), true),
        (role("reader", BOTH, (false, true), None), true),
        (role("narrow", SHM_ONLY, (false, true), Some(16)), true),
        (role("mixed", BOTH, (true, true), None), true),
        (role("far", DDS_ONLY, (true, true), None), true),
    ]
}

/// Runs for `seconds` and returns whether all checks passed.
pub fn run(seconds: u64, seed: Option<u64>, json: bool) -> anyhow::Result<bool> {
    let seed = seed.unwrap_or_else(|| rand::random::<u32>().into());
    let domain = tidewire_bus::testing::free_domain();
    let shm_dir = PathBuf::from(format!("/dev/shm/tidewire-soak-{}", std::process::id()));
    let logs = std::env::temp_dir().join(format!("tidewire-soak-{}", std::process::id()));
    std::fs::create_dir_all(&logs).with_context(|| format!("cannot make {}", logs.display()))?;
    let slots = roles()
        .into_iter()
        .map(|(role, gets_faults)| Slot::new(role, gets_faults, domain, &shm_dir, &logs))
        .collect();
    let mut runner = Runner {
        topics: topics(),
        slots,
        audit: Audit::default(),
        store: ShmFiles::new(&shm_dir, domain),
        series: Series::default(),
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
    let ended = runner.end();
    let passed = runner.report.finish(&runner.series, &runner.audit, passed, ended);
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
            plan.step(&mut self.slots, &mut self.report.faults)?;
            for (writer, shm, counter) in plan.refused.drain(..) {
                self.audit.refuse(&writer, shm, counter);
            }
            self.poll();
            std::thread::sleep(Duration::from_millis(20));
        }
        plan.rest();
        Ok(())
    }

    /// Handles the unsolicited messages of the processes.
    fn poll(&mut self) {
        for slot in &mut self.slots {
            for (writer, counter) in slot.poll(&mut self.report.failures) {
                self.audit.refuse(&writer, slot.role.shm, counter);
            }
        }
    }

    /// Shuts down all processes and returns a message for each error or leftover.
    fn end(&mut self) -> Vec<String> {
        let mut left: Vec<String> = self.slots.iter_mut().filter_map(Slot::end).collect();
        left.extend(self.store.files().map(|path| format!("{} is left", path.display())));
        left
    }
}
