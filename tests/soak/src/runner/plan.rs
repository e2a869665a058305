//! A random fault schedule, reproducible from its seed.

use std::time::{Duration, Instant};

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde::Serialize;

use super::slot::Slot;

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

/// Schedules the faults.
pub struct Plan {
    random: StdRng,
    next: Instant,
    /// Timed-out writes of processes that have exited.
    pub refused: Vec<(String, bool, u64)>,
}

impl Plan {
    pub fn new(random: StdRng) -> Self {
        Self { random, next: Instant::now(), refused: Vec::new() }
    }

    /// Injects the faults and recoveries that are due.
    pub fn step(&mut self, slots: &mut [Slot], faults: &mut Faults) -> anyhow::Result<()> {
        let now = Instant::now();
        for slot in slots.iter_mut().filter(|slot| slot.resume.is_some_and(|at| at <= now)) {
            slot.resume = None;
            if slot.is_stopped() {
                slot.resume()?;
            } else {
                slot.start()?;
            }
        }
        if now < self.next {
            return Ok(());
        }
        self.next = now + Duration::from_millis(self.random.random_range(300..1800));
        let mut free: Vec<_> =
            slots.iter_mut().filter(|slot| slot.gets_faults && slot.is_alive()).collect();
        let index = self.random.random_range(0..free.len().max(1));
        let Some(slot) = free.get_mut(index) else { return Ok(()) };
        let kinds = ["kill", "stop", "stop", "young", "restart"];
        let mut kind = kinds.choose(&mut self.random).copied().unwrap_or("stop");
        // A killed DDS-only process is detected only when its lease expires, and writes time out until then.
        if !slot.role.shm && kind != "restart" && self.random.random_bool(0.9) {
            kind = "stop";
        }
        let later = |millis: u64| Some(Instant::now() + Duration::from_millis(millis));
        let (pause, short) = (self.random.random_range(50..5000), self.random.random_range(0..120));
        let back = self.random.random_range(0..2000);
        let shm = slot.role.shm;
        let refused = match (kind, slot.is_stopped()) {
            ("stop", false) => {
                faults.stopped += 1;
                slot.stop()?;
                slot.resume = later(pause);
                Vec::new()
            }
            // It resumes when it is due.
            ("stop" | "restart", true) => Vec::new(),
            ("young", _) => {
                faults.killed_young += 1;
                let mut refused = slot.kill()?;
                slot.start()?;
                std::thread::sleep(Duration::from_millis(short));
                refused.extend(slot.kill()?);
                slot.resume = later(back);
                refused
            }
            ("restart", false) if slot.is_up() => {
                faults.restarted += 1;
                let refused = slot.quit()?;
                slot.resume = later(back);
                refused
            }
            (_, stopped) => {
                *(if stopped { &mut faults.killed_stopped } else { &mut faults.killed }) += 1;
                let refused = slot.kill()?;
                slot.resume = later(back);
                refused
            }
        };
        self.refused.extend(refused.into_iter().map(|(writer, counter)| (writer, shm, counter)));
        Ok(())
    }

    /// After a while without faults the next one may come at once.
    pub fn rest(&mut self) {
        self.next = Instant::now();
    }
}
