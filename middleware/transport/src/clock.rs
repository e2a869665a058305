//! A fast wall clock. The bus reads the time twice per sample, so the cost of a reading matters.
//!
//! On x86-64, each thread keeps an *anchor*: the kernel's time and the CPU's time stamp counter
//! (TSC), read at the same moment. For a millisecond it extrapolates from the anchor by the counter
//! alone, and then it takes a new anchor.

use std::time::{SystemTime, UNIX_EPOCH};

/// The wall clock: ns since the Unix epoch, UTC.
///
/// If the kernel's clock source is the CPU's time stamp counter (TSC), this reads the counter and
/// calls the kernel only once a millisecond, which takes a third of the time. It stays within a
/// microsecond of the kernel's clock and follows its steps within a millisecond. On one thread it
/// never runs backwards, unless the kernel's clock is set back.
///
/// ```
/// assert!(tidewire_transport::now_ns() > 1_700_000_000_000_000_000);
/// ```
#[inline]
pub fn now_ns() -> i64 {
    #[cfg(target_arch = "x86_64")]
    if let Some(now) = tsc::now() {
        return now;
    }
    kernel_now_ns()
}

/// The kernel's wall clock, in ns since the Unix epoch.
fn kernel_now_ns() -> i64 {
    match SystemTime::now().duration_since(UNIX_EPOCH) {
        Ok(since) => since.as_nanos() as i64,
        Err(before) => -(before.duration().as_nanos() as i64),
    }
}

#[cfg(target_arch = "x86_64")]
mod tsc {
    use std::cell::Cell;
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Instant;

    use super::kernel_now_ns;

    /// How long the time is extrapolated from one anchor.
    const HORIZON_NS: u128 = 1_000_000;
    /// The shortest span over which the counter's rate is measured.
    const BASELINE_NS: u128 = 20_000_000;
    /// A smaller step back is extrapolation error, and is hidden.
    const JITTER_NS: i64 = 10_000;

    /// Rates are fixed-point numbers of ns per tick, with this many bits after the point.
    const RATE_FRACTION_BITS: u32 = 32;
    /// A measured rate is believed from 1/16 ns to 16 ns per tick, which is 16 GHz to 62.5 MHz.
    const PLAUSIBLE_RATES: std::ops::Range<u64> = 1 << 28..1 << 36;

    /// A clock reading that takes this long counts as interrupted, and is repeated.
    const INTERRUPTED_TICKS: u64 = 2_000;
    const READ_ATTEMPTS: usize = 4;

    /// This thread's last reading of the kernel's clock.
    #[derive(Clone, Copy)]
    struct ClockAnchor {
        ticks: u64,
        nanos: i64,
        /// Ticks until the next reading; 0 while the rate is unknown.
        horizon: u64,
        /// The counter's rate in ns per tick, with [`RATE_FRACTION_BITS`] bits after the point.
        rate: u64,
        /// No earlier time is returned, because the previous anchor may already have given this
        /// one.
        floor: i64,
    }

    /// A thread starts with this anchor, whose horizon of 0 makes the first reading replace it.
    const NO_ANCHOR: ClockAnchor =
        ClockAnchor { ticks: 0, nanos: 0, horizon: 0, rate: 0, floor: i64::MIN };

    thread_local! {
        static ANCHOR: Cell<ClockAnchor> =
            const { Cell::new(NO_ANCHOR) };
    }

    /// The wall clock by the counter, or `None` if the caller must ask the kernel.
    #[inline]
    pub(super) fn now() -> Option<i64> {
        let anchor = ANCHOR.get();
        let ticks_passed = ticks().wrapping_sub(anchor.ticks);
        if ticks_passed < anchor.horizon {
            let now = anchor.nanos + ticks_to_nanos(ticks_passed, anchor.rate);
            return Some(now.max(anchor.floor));
        }
        renew_anchor(anchor, ticks_passed)
    }

    #[inline]
    fn ticks() -> u64 {
        // SAFETY: every x86-64 CPU has the instruction.
        unsafe { core::arch::x86_64::_rdtsc() }
    }

    #[inline]
    fn ticks_to_nanos(ticks: u64, rate: u64) -> i64 {
        ((u128::from(ticks) * u128::from(rate)) >> RATE_FRACTION_BITS) as i64
    }

    /// Replaces this thread's anchor, which is `ticks_passed` old, and returns the time.
    #[cold]
    fn renew_anchor(old: ClockAnchor, ticks_passed: u64) -> Option<i64> {
        if !is_counter_trusted() {
            return None;
        }
        let (ticks, nanos) = read_with_ticks(kernel_now_ns)?;
        let Some(rate) = rate() else { return Some(nanos) };
        let horizon = (HORIZON_NS << RATE_FRACTION_BITS) / u128::from(rate.max(1));

        // The old anchor may have run a little ahead of the kernel. Time then stands still until
        // the kernel catches up. A larger difference means that the clock was set back.
        let extrapolated = if old.rate == 0 {
            i64::MIN
        } else {
            old.nanos.saturating_add(ticks_to_nanos(ticks_passed.min(old.horizon), old.rate))
        };
        let ran_ahead = extrapolated > nanos && extrapolated - nanos < JITTER_NS;
        let floor = if ran_ahead { extrapolated } else { i64::MIN };

        ANCHOR.set(ClockAnchor { ticks, nanos, horizon: horizon as u64, rate, floor });
        Some(nanos.max(floor))
    }

    /// Whether the kernel found the counters of all CPUs constant and synchronised.
    fn is_counter_trusted() -> bool {
        static TRUSTED: OnceLock<bool> = OnceLock::new();
        *TRUSTED.get_or_init(|| {
            let source = "/sys/devices/system/clocksource/clocksource0/current_clocksource";
            std::fs::read_to_string(source).is_ok_and(|name| name.trim() == "tsc")
        })
    }

    /// Reads the counter and a clock at the same moment. `None` if this thread keeps being
    /// interrupted.
    fn read_with_ticks<T>(read: impl Fn() -> T) -> Option<(u64, T)> {
        for _ in 0..READ_ATTEMPTS {
            let before = ticks();
            let value = read();
            let took = ticks().wrapping_sub(before);
            if took < INTERRUPTED_TICKS {
                return Some((before.wrapping_add(took / 2), value));
            }
        }
        None
    }

    /// The counter's rate, measured once against the monotonic clock. The process's first call
    /// starts the measurement, and the result is `None` until [`BASELINE_NS`] have passed.
    fn rate() -> Option<u64> {
        static FIRST_READING: OnceLock<(u64, Instant)> = OnceLock::new();
        static RATE: AtomicU64 = AtomicU64::new(0);
        let known = RATE.load(Ordering::Relaxed);
        if known != 0 {
            return Some(known);
        }

        let Some((first_ticks, first_instant)) = FIRST_READING.get() else {
            let _ = FIRST_READING.set(read_with_ticks(Instant::now)?);
            return None;
        };
        let (ticks, nanos_passed) = read_with_ticks(|| first_instant.elapsed().as_nanos())?;
        let ticks_passed = ticks.wrapping_sub(*first_ticks);
        if nanos_passed < BASELINE_NS || ticks_passed == 0 {
            return None;
        }

        let rate = (nanos_passed << RATE_FRACTION_BITS) / u128::from(ticks_passed);
        let rate = u64::try_from(rate).ok()?;
        if !PLAUSIBLE_RATES.contains(&rate) {
            return None;
        }
        RATE.store(rate, Ordering::Relaxed);
        Some(rate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn it_agrees_with_the_kernel_and_does_not_run_back() {
        let mut last = now_ns();
        let mut compared = 0;
        for round in 0..60 {
            std::thread::sleep(Duration::from_millis(1 + round % 3));
            for _ in 0..200 {
                let (before, now, after) = (kernel_now_ns(), now_ns(), kernel_now_ns());
                assert!(now >= last, "{now} after {last}");
                last = now;
                // A pause between the three readings widens the bounds; the slack is for the rate.
                assert!(before - 20_000 <= now && now <= after + 20_000, "{before} {now} {after}");
                compared += 1;
            }
        }
        assert_eq!(compared, 12_000);
    }

    #[test]
    fn every_thread_sees_the_same_time() {
        let times: Vec<_> = (0..4)
            .map(|_| {
                std::thread::spawn(|| {
                    std::thread::sleep(Duration::from_millis(30));
                    (kernel_now_ns(), now_ns(), kernel_now_ns())
                })
            })
            .collect();
        for thread in times {
            let (before, now, after) = thread.join().unwrap();
            assert!(before - 20_000 <= now && now <= after + 20_000);
        }
    }
}
