//! A random fault schedule, reproducible from its seed.
//!
//! About once a second one process is killed, stopped or shut down, and gets a time at which it
//! recovers. The order of the random draws is part of what a seed means.

use std::ops::Range;
use std::time::{Duration, Instant};

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde::Serialize;

use super::slot::Slot;
use crate::stats::RefusedWrite;

/// Counts of injected faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Faults {
    /// Killed with SIGKILL while running.
    pub killed: u64,
    /// Killed while starting.
    pub killed_young: u64,
    /// Killed while stopped.
    pub killed_stopped: u64,
    /// Stopped and resumed.
    pub stopped: u64,
    /// Shut down cleanly and restarted.
    pub restarted: u64,
}

#[derive(Clone, Copy, PartialEq)]
enum FaultKind {
    Kill,
    /// SIGSTOP, and later SIGCONT.
    Stop,
    /// Kills the process, and then its successor while that starts.
    KillYoung,
    /// A clean shutdown.
    Restart,
}

/// A stop is twice as likely as each other fault.
const FAULT_MIX: [FaultKind; 5] =
    [FaultKind::Kill, FaultKind::Stop, FaultKind::Stop, FaultKind::KillYoung, FaultKind::Restart];

struct Fault {
    kind: FaultKind,
    /// How long a stop lasts.
    stop_time: Duration,
    /// How long the successor lives in [`FaultKind::KillYoung`].
    young_lifetime: Duration,
    /// How long the role is without a process after a kill or a shutdown.
    downtime: Duration,
}

impl Fault {
    /// Returns the timed-out writes of the processes that the fault has ended.
    fn inject(&self, slot: &mut Slot, counts: &mut Faults) -> anyhow::Result<Vec<RefusedWrite>> {
        let refused = match self.kind {
            // The process resumes when that is due.
            FaultKind::Stop | FaultKind::Restart if slot.is_stopped() => return Ok(Vec::new()),
            FaultKind::Stop => {
                counts.stopped += 1;
                slot.stop()?;
                slot.recover_at = Some(Instant::now() + self.stop_time);
                return Ok(Vec::new());
            }
            FaultKind::KillYoung => {
                counts.killed_young += 1;
                let mut refused = slot.kill()?;
                slot.start()?;
                std::thread::sleep(self.young_lifetime);
                refused.extend(slot.kill()?);
                refused
            }
            FaultKind::Restart if slot.is_up() => {
                counts.restarted += 1;
                slot.quit()?
            }
            FaultKind::Kill if slot.is_stopped() => {
                counts.killed_stopped += 1;
                slot.kill()?
            }
            // A process that is still starting is killed instead of shut down.
            FaultKind::Kill | FaultKind::Restart => {
                counts.killed += 1;
                slot.kill()?
            }
        };
        slot.recover_at = Some(Instant::now() + self.downtime);
        Ok(refused)
    }
}

/// Resumes or restarts the processes whose fault is over.
fn recover_due(slots: &mut [Slot], now: Instant) -> anyhow::Result<()> {
    for slot in slots.iter_mut().filter(|slot| slot.recover_at.is_some_and(|due| due <= now)) {
        slot.recover_at = None;
        if slot.is_stopped() {
            slot.resume()?;
        } else {
            slot.start()?;
        }
    }
    Ok(())
}

/// Schedules the faults.
pub struct Plan {
    random: StdRng,
    next_fault_at: Instant,
}

impl Plan {
    pub fn new(random: StdRng) -> Self {
        Self { random, next_fault_at: Instant::now() }
    }

    /// Injects the faults and recoveries that are due. Returns the timed-out writes of the
    /// processes that it has ended.
    pub fn step(
        &mut self,
        slots: &mut [Slot],
        counts: &mut Faults,
    ) -> anyhow::Result<Vec<RefusedWrite>> {
        let now = Instant::now();
        recover_due(slots, now)?;
        if now < self.next_fault_at {
            return Ok(Vec::new());
        }
        self.next_fault_at = now + self.draw_millis(300..1800);

        let mut candidates: Vec<_> =
            slots.iter_mut().filter(|slot| slot.gets_faults && slot.is_alive()).collect();
        let index = self.random.random_range(0..candidates.len().max(1));
        let Some(slot) = candidates.get_mut(index) else { return Ok(Vec::new()) };
        self.draw_fault(slot).inject(slot, counts)
    }

    fn draw_fault(&mut self, slot: &Slot) -> Fault {
        let mut kind = FAULT_MIX.choose(&mut self.random).copied().unwrap_or(FaultKind::Stop);
        // A DDS-only process is rarely killed: that is detected only when its lease expires, and
        // writes time out until then.
        if !slot.role.shm && kind != FaultKind::Restart && self.random.random_bool(0.9) {
            kind = FaultKind::Stop;
        }
        Fault {
            kind,
            stop_time: self.draw_millis(50..5000),
            young_lifetime: self.draw_millis(0..120),
            downtime: self.draw_millis(0..2000),
        }
    }

    fn draw_millis(&mut self, range: Range<u64>) -> Duration {
        Duration::from_millis(self.random.random_range(range))
    }

    /// After a while without faults the next one may come at once.
    pub fn make_next_fault_due(&mut self) {
        self.next_fault_at = Instant::now();
    }
}
