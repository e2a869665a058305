//! Measures pauses of this process: stopped by a signal, or starved of CPU.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// Interval between clock reads.
const TICK: Duration = Duration::from_millis(10);
/// Tick delay that is normal on a loaded machine.
const SLACK: Duration = Duration::from_millis(30);

/// A thread that only reads the clock. A late tick means that the whole process was paused.
pub struct PauseMonitor {
    counters: Arc<PauseCounters>,
}

#[derive(Default)]
struct PauseCounters {
    /// Total pause time, in ns.
    total: AtomicU64,
    /// The longest pause since the last reset, in ns.
    longest: AtomicU64,
}

/// Ticks until the monitor is dropped.
fn count_pauses(counters: &Weak<PauseCounters>) {
    let mut last_tick = Instant::now();
    loop {
        std::thread::sleep(TICK);
        let Some(counters) = counters.upgrade() else { return };

        let delay = last_tick.elapsed().saturating_sub(TICK);
        last_tick = Instant::now();
        if delay > SLACK {
            let pause_ns = delay.as_nanos() as u64;
            counters.total.fetch_add(pause_ns, Ordering::AcqRel);
            counters.longest.fetch_max(pause_ns, Ordering::AcqRel);
        }
    }
}

impl PauseMonitor {
    pub fn start() -> std::io::Result<Self> {
        let counters = Arc::<PauseCounters>::default();
        let weak = Arc::downgrade(&counters);
        std::thread::Builder::new()
            .name("soak-freeze".into())
            .spawn(move || count_pauses(&weak))?;
        Ok(Self { counters })
    }

    /// Total pause time.
    pub fn total(&self) -> Duration {
        Duration::from_nanos(self.counters.total.load(Ordering::Acquire))
    }

    pub fn reset_longest(&self) {
        self.counters.longest.store(0, Ordering::Release);
    }

    /// The longest pause since the last reset.
    pub fn longest(&self) -> Duration {
        Duration::from_nanos(self.counters.longest.load(Ordering::Acquire))
    }

    /// How long `work` took, excluding pauses.
    pub fn time<R>(&self, work: impl FnOnce() -> R) -> (R, Duration) {
        let paused_before = self.total();
        let start = Instant::now();
        let result = work();
        let took = start.elapsed();

        // Work this short holds no pause that matters.
        if took < 5 * TICK {
            return (result, took);
        }
        // The monitor thread may not have run yet since the process resumed.
        std::thread::sleep(3 * TICK);
        (result, took.saturating_sub(self.total().saturating_sub(paused_before)))
    }
}
