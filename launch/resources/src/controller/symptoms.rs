//! Recognises overload in one reading, and describes it for the reason of a decision.
//!
//! There are two symptoms: the host is short of CPU, or a node is *struggling*, which means that it
//! misses its deadline or is too far behind its samples.

use tidewire_graph::Class;

use crate::{Load, NodeReading, Reading, time};

/// A host with at least this many free CPUs is not short of them.
const MIN_FREE_CPUS: f64 = 0.1;

/// A full host is short of CPU only if threads wait for more than this share of the time.
const MAX_CPU_PRESSURE: f64 = 0.2;

/// A node of the class control or record is behind if it lags by more than this.
const MAX_LAG_MS: f64 = 100.0;

/// Late samples count as lag if, on average, more threads of the node than this wait for a CPU.
const MIN_WAITING_FOR_LATENESS: f64 = 0.1;

/// Describes the CPU shortage, if there is one.
pub(super) fn cpu_shortage(load: &Load) -> Option<String> {
    if load.free >= MIN_FREE_CPUS {
        return None;
    }
    match load.cpu_pressure {
        Some(share) if share > MAX_CPU_PRESSURE => {
            Some(format!("no CPU is free, and threads wait {:.0} % of the time", share * 100.0))
        }
        // If the kernel reports no pressure, the length of the run queue stands in for it.
        None if f64::from(load.runnable) > load.processors => {
            Some(format!("{} threads compete for {} CPUs", load.runnable, load.processors))
        }
        _ => None,
    }
}

pub(super) fn most_urgent_struggling(reading: &Reading) -> Option<&NodeReading> {
    let struggling = reading.nodes.iter().filter(|node| misses_deadline(node) || is_behind(node));
    // The most urgent class sorts first, and view is the last.
    struggling.min_by_key(|node| node.demand.resources.class.unwrap_or(Class::View))
}

pub(super) fn describe_struggle(node: &NodeReading) -> String {
    match (node.late_ns, node.demand.resources.deadline) {
        (Some(late_ns), Some(deadline)) if misses_deadline(node) => {
            let deadline = time(deadline.as_nanos() as i64);
            format!("{} misses its deadline of {deadline} (p99 {})", node.name, time(late_ns))
        }
        _ => format!("{} is {:.0} ms behind", node.name, behind_ms(node)),
    }
}

pub(super) fn misses_deadline(node: &NodeReading) -> bool {
    let Some(deadline) = node.demand.resources.deadline else { return false };
    node.late_ns.is_some_and(|late_ns| late_ns > deadline.as_nanos() as i64)
}

pub(super) fn is_behind(node: &NodeReading) -> bool {
    let must_keep_up = matches!(node.demand.resources.class, Some(Class::Control | Class::Record));
    must_keep_up && behind_ms(node) > MAX_LAG_MS
}

fn behind_ms(node: &NodeReading) -> f64 {
    // Samples whose source time is before their write look late through no fault of the reader.
    // Lateness therefore counts only if the node has also waited for a CPU.
    let has_waited = node.waited > MIN_WAITING_FOR_LATENESS;
    let late_ns = if has_waited { node.late_ns.unwrap_or(0) } else { 0 };
    node.lag_ms.max(late_ns as f64 / 1e6)
}
