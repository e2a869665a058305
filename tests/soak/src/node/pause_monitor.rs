//! Measures pauses of this process: stopped by a signal, or starved of CPU.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Interval between clock reads.
const TICK: Duration = Duration::from_millis(10);
/// Tick delay that is normal on a loaded machine.
const SLACK: Duration = Duration::from_millis(30);

/// A thread that only reads the clock. A late tick means that the whole process was paused.
pub struct PauseMonitor {
    counters: Arc<Counters>,
}

#[derive(Default)]
struct Counters {
    /// Total pause time, in ns.
    total: AtomicU64,
    /// The longest pause since the last reset, in ns.
    longest: AtomicU64,
}

impl PauseMonitor {
    pub fn start() -> std::io::Result<Self> {
        let counters = Arc::<Counters>::default();
        let weak = Arc::downgrade(&counters);
        std::thread::Builder::new().name("soak-freeze".into()).spawn(move || {
            let mut last = Instant::now();
            loop {
                std::thread::sleep(TICK);
                let Some(counters) = weak.upgrade() else { return };
                let late = last.elapsed().saturating_sub(TICK);
                last = Instant::now();
                if late > SLACK {
                    let late = late.as_nanos() as u64;
                    counters.total.fetch_add(late, Ordering::AcqRel);
                    counters.longest.fetch_max(late, Ordering::AcqRel);
                }
            }
        })?;
        Ok(Self { counters })
    }

    /// Total pause time.
    pub fn total(&self) -> Duration {
        Duration::from_nanos(self.counters.total.load(Ordering::Acquire))
    }

    /// Returns the longest pause and resets it.
    pub fn take_longest(&self) -> Duration {
        Duration::from_nanos(self.counters.longest.swap(0, Ordering::AcqRel))
    }

    /// The longest pause since the last reset.
    pub fn longest(&self) -> Duration {
        Duration::from_nanos(self.counters.longest.load(Ordering::Acquire))
    }

    /// How long `work` took, excluding pauses.
    pub fn time<R>(&self, work: impl FnOnce() -> R) -> (R, Duration) {
        let (frozen, start) = (self.total(), Instant::now());
        let done = work();
        let took = start.elapsed();
        if took < 5 * TICK {
            return (done, took);
        }
        // The monitor thread may not have run yet since the process resumed.
        std::thread::sleep(3 * TICK);
        (done, took.saturating_sub(self.total().saturating_sub(frozen)))
    }
}
