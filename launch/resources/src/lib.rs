//! Manages CPU and memory for the nodes of a host, according to their resource classes.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! This crate knows processes by pid, and nothing of buses or node kinds. Start at [`Manager`],
//! which measures and applies. It hands each [`Reading`] to a [`Controller`], which only decides.
//! [`host`] wraps the Linux interfaces, [`place`] chooses among hosts, and [`report`] shows
//! latencies.
//!
//! ```
//! use tidewire_graph::{Class, Resources};
//! use tidewire_resources::{Demand, Manager};
//!
//! let mut viewer = std::process::Command::new("sleep").arg("60").spawn()?;
//! let resources = Resources { class: Some(Class::View), ..Resources::default() };
//! let mut manager = Manager::new();
//! manager.admit("viewer", viewer.id(), Demand { resources, ..Demand::default() });
//! manager.ready("viewer");
//! assert_eq!(manager.take_steps()[0].reason, "its class is view");
//! viewer.kill()?;
//! viewer.wait()?;
//! # Ok::<(), std::io::Error>(())
//! ```

mod controller;
mod demand;
pub mod host;
mod manager;
pub mod place;
mod reading;
pub mod report;
mod setting;

pub use controller::{Controller, Decision};
pub use demand::{Demand, Knobs, Urgent};
pub use manager::{Act, Manager};
pub use reading::{Load, NodeReading, Reading};
pub use setting::{Move, Step, Tuning};

const MIB: u64 = 1 << 20;

/// Formats nanoseconds for people, with up to three significant digits: `85 µs`, `12.3 ms`.
pub fn time(ns: i64) -> String {
    // Each threshold lies where rounding would produce a fourth digit, so 999.7 µs is `1 ms`.
    let (unit_ns, unit) = [(1e9, "s"), (1e6, "ms")]
        .into_iter()
        .find(|(unit_ns, _)| ns as f64 >= unit_ns * 0.9995)
        .unwrap_or((1e3, "µs"));
    let number = ns as f64 / unit_ns;
    if number >= 99.95 {
        return format!("{number:.0} {unit}");
    }

    let decimals = if number < 9.995 && unit != "µs" { 2 } else { 1 };
    let digits = format!("{number:.decimals$}");
    format!("{} {unit}", digits.trim_end_matches('0').trim_end_matches('.'))
}

/// Formats bytes, rounded to the nearest MiB.
fn mib(bytes: u64) -> String {
    format!("{} MiB", (bytes + MIB / 2) / MIB)
}

#[cfg(test)]
mod tests {
    #[test]
    fn times_have_three_digits_at_most() {
        let texts =
            [0, 1_250, 85_000, 999_700, 1_234_000, 10_000_000, 250_000_000, 100_000_000_000]
                .map(super::time);
        assert_eq!(
            texts,
            ["0 µs", "1.2 µs", "85 µs", "1 ms", "1.23 ms", "10 ms", "250 ms", "100 s"]
        );
    }
}
