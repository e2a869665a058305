//! The rules of the memory guard: which node holds too much, and which can release some.
//!
//! A node is stopped if it exceeds its own limit, or if it is the *culprit* whose growth is about
//! to exhaust the host. A built-in node may also be asked to *trim*, which is to return unused
//! memory to the kernel. Time is counted in *checks*, of which there are ten a second. This file
//! only decides; the manager measures and acts.

use tidewire_graph::Class;

use crate::host::HostMemory;
use crate::{Demand, MIB, mib};

/// A node that has not grown for this long is not blamed for a full host. A slow leak is blamed
/// when it grows again.
const STEADY_CHECKS: u32 = 20;

/// A node that was asked to stop is killed after this many checks; one that records has longer.
const GRACE_CHECKS: u32 = 10;
const RECORDER_GRACE_CHECKS: u32 = 50;

/// Nodes go on growing until a stopped or killed one has ended. This many checks are allowed for
/// it.
const STOP_LOOKAHEAD_CHECKS: u64 = 3;
const KILL_LOOKAHEAD_CHECKS: u64 = 2;

/// A node trims after it has been idle for this long.
const IDLE_CHECKS: u32 = 50;
const MIN_CHECKS_BETWEEN_TRIMS: u32 = 50;

/// The effect of a trim is measured this long after the request.
const TRIM_DURATION_CHECKS: u32 = 10;

/// What a node frees internally is not visible from outside, so after this long another trim is
/// worth trying even if the node has not grown.
const RETRIM_CHECKS: u32 = 200;

/// Less than this is not worth releasing.
const MIN_TRIM_BYTES: u64 = 4 * MIB;

/// The limits of a node's cgroup, in bytes.
pub(super) struct KernelLimits {
    pub throttle: u64,
    pub kill: u64,
}

impl KernelLimits {
    /// The kernel's limits are wider than the node's own, since they also count files and shared
    /// memory, and since a node that is stopped in time can finish its work.
    pub fn above(limit: u64) -> Self {
        Self { throttle: limit + limit / 8 + 32 * MIB, kill: limit + limit / 4 + 64 * MIB }
    }
}

/// Returns how many bytes are to stay available on a host.
fn reserve(host: HostMemory) -> u64 {
    (host.total / 16).clamp(48 * MIB, 1024 * MIB)
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum MemoryAction {
    Trim,
    /// This trim has finished, and has released enough to tell the user.
    ReportTrim(TrimRequest),
    /// The node is to be asked to stop, for this reason.
    Stop(String),
    Kill,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct TrimRequest {
    pub bytes_before: u64,
    pub reason: &'static str,
}

#[derive(Debug)]
struct StopRequest {
    reason: String,
    checks_since: u32,
}

/// The history of one node's memory. Each check calls [`Self::record`] and then [`Self::check`].
#[derive(Debug, Default)]
pub(super) struct MemoryUsage {
    bytes: u64,
    previous_bytes: u64,
    /// The highest usage so far. It rises only in steps of at least 1 MiB.
    peak_bytes: u64,
    checks_since_peak: u32,
    idle_checks: u32,
    checks_since_trim: u32,
    /// The lowest usage since the last trim finished, which the node evidently needs.
    baseline_bytes: u64,
    trim_request: Option<TrimRequest>,
    stop_request: Option<StopRequest>,
}

impl MemoryUsage {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    fn growth_per_check(&self) -> u64 {
        self.bytes.saturating_sub(self.previous_bytes)
    }

    /// Returns why the node was asked to stop, if it was.
    pub fn stop_reason(&self) -> Option<&str> {
        self.stop_request.as_ref().map(|request| request.reason.as_str())
    }

    /// Whether the node has not grown for a while, and was not asked to stop.
    pub fn is_steady(&self) -> bool {
        self.checks_since_peak >= STEADY_CHECKS && self.stop_request.is_none()
    }

    /// Lets the time of some checks pass that were not made.
    pub fn skip(&mut self, checks: u32, is_idle: bool) {
        self.checks_since_trim = self.checks_since_trim.saturating_add(checks);
        if is_idle {
            self.idle_checks = self.idle_checks.saturating_add(checks);
        }
    }

    pub fn record(&mut self, bytes: u64) {
        self.previous_bytes = self.bytes;
        self.bytes = bytes;
        self.baseline_bytes = self.baseline_bytes.min(bytes);

        self.checks_since_peak = self.checks_since_peak.saturating_add(1);
        if bytes >= self.peak_bytes + MIB {
            self.peak_bytes = bytes;
            self.checks_since_peak = 0;
        }
    }

    /// Decides what to do about the usage that was recorded last.
    pub fn check(
        &mut self,
        demand: &Demand,
        host: HostMemory,
        is_culprit: bool,
        is_idle: bool,
    ) -> Option<MemoryAction> {
        if let Some(request) = &mut self.stop_request {
            request.checks_since += 1;
            let is_overdue = request.checks_since >= grace_checks(demand);
            return (is_overdue || self.must_end_now(demand, host)).then_some(MemoryAction::Kill);
        }

        self.idle_checks = if is_idle { self.idle_checks.saturating_add(1) } else { 0 };
        self.checks_since_trim = self.checks_since_trim.saturating_add(1);

        if let Some(reason) = self.reason_to_stop(demand, host, is_culprit) {
            self.stop_request = Some(StopRequest { reason: reason.clone(), checks_since: 0 });
            return Some(MemoryAction::Stop(reason));
        }

        if self.checks_since_trim >= TRIM_DURATION_CHECKS
            && let Some(finished) = self.trim_request.take()
        {
            self.baseline_bytes = self.bytes;
            let has_helped = finished.bytes_before >= self.bytes + MIN_TRIM_BYTES;
            return has_helped.then_some(MemoryAction::ReportTrim(finished));
        }

        let reason = self.reason_to_trim(demand, host)?;
        self.trim_request = Some(TrimRequest { bytes_before: self.bytes, reason });
        self.checks_since_trim = 0;
        Some(MemoryAction::Trim)
    }

    /// Whether a node that was asked to stop cannot have the rest of its grace period.
    fn must_end_now(&self, demand: &Demand, host: HostMemory) -> bool {
        let limit = demand.resources.memory;
        let is_far_over_limit =
            limit.is_some_and(|limit| self.bytes > KernelLimits::above(limit).throttle);
        let expected_growth = KILL_LOOKAHEAD_CHECKS * self.growth_per_check();
        is_far_over_limit || host.available < reserve(host) / 2 + expected_growth
    }

    fn reason_to_stop(
        &self,
        demand: &Demand,
        host: HostMemory,
        is_culprit: bool,
    ) -> Option<String> {
        // The limit must be exceeded twice in a row, because a child that has just been forked has
        // all the pages of its parent.
        if let Some(limit) = demand.resources.memory
            && self.bytes.min(self.previous_bytes) > limit
        {
            return Some(format!("it exceeds its memory limit of {}", mib(limit)));
        }
        is_culprit.then(|| {
            let available = mib(host.available);
            format!("it has grown to {}, and the host has only {available} left", mib(self.bytes))
        })
    }

    fn reason_to_trim(&self, demand: &Demand, host: HostMemory) -> Option<&'static str> {
        // Released pages must be faulted in again, for which a deadline leaves no time.
        let may_trim = demand.knobs.tidies && demand.resources.deadline.is_none();
        let has_grown = self.bytes >= self.baseline_bytes + MIN_TRIM_BYTES;
        let pause_checks = if has_grown { MIN_CHECKS_BETWEEN_TRIMS } else { RETRIM_CHECKS };
        if !may_trim || self.checks_since_trim < pause_checks {
            return None;
        }

        if demand.resources.memory.is_some_and(|limit| self.bytes > limit / 4 * 3) {
            Some("it is near its limit")
        } else if host.available < 2 * reserve(host) {
            Some("the host is short of memory")
        } else if self.idle_checks >= IDLE_CHECKS {
            Some("it is idle")
        } else {
            None
        }
    }

    /// Whether the node still grows, and is large enough to be blamed for a full host.
    fn is_suspect(&self, demand: &Demand, host: HostMemory) -> bool {
        // A node with a moderate limit of its own is judged by that alone.
        if demand.resources.memory.is_some_and(|limit| limit < host.total / 2) {
            return false;
        }
        let large_bytes = match demand.resources.class {
            Some(Class::Control | Class::Record) => host.total / 3,
            _ => reserve(host).max(host.total / 8),
        };
        self.checks_since_peak < STEADY_CHECKS && self.bytes >= large_bytes
    }
}

fn grace_checks(demand: &Demand) -> u32 {
    if demand.resources.class == Some(Class::Record) { RECORDER_GRACE_CHECKS } else { GRACE_CHECKS }
}

/// Returns the node that is about to exhaust the host's memory: the largest of those that are large
/// and still grow. There is none if other programs take the memory.
pub(super) fn culprit<'a, Name>(
    nodes: impl Iterator<Item = (Name, &'a MemoryUsage, &'a Demand)> + Clone,
    host: HostMemory,
) -> Option<Name> {
    let mut usages = nodes.clone().map(|(_, usage, _)| usage);
    let growth_per_check: u64 = usages.clone().map(MemoryUsage::growth_per_check).sum();
    let expected_growth = (STOP_LOOKAHEAD_CHECKS * growth_per_check).min(host.total / 4);
    if host.available >= reserve(host) + expected_growth {
        return None;
    }
    // A node that is stopping is about to release its memory, which may be enough.
    if usages.any(|usage| usage.stop_request.is_some()) {
        return None;
    }

    let suspects = nodes.filter(|(_, usage, demand)| usage.is_suspect(demand, host));
    let (name, ..) = suspects.max_by_key(|(_, usage, _)| usage.bytes)?;
    Some(name)
}

#[cfg(test)]
mod tests {
    use tidewire_graph::Resources;

    use super::*;
    use crate::Knobs;

    const AMPLE: HostMemory = HostMemory { total: 4096 * MIB, available: 3000 * MIB };

    fn demand(class: Class, memory: Option<u64>) -> Demand {
        let resources = Resources { class: Some(class), memory, ..Resources::default() };
        Demand { resources, knobs: Knobs { tidies: true, ..Knobs::default() }, ..Demand::default() }
    }

    fn memory_usage(mib: u64, checks: u32) -> MemoryUsage {
        let mut memory_usage = MemoryUsage::default();
        (0..checks).for_each(|_| memory_usage.record(mib * MIB));
        memory_usage
    }

    #[test]
    fn a_node_past_its_limit_is_asked_to_stop_and_killed_if_it_goes_on() {
        let demand = demand(Class::Compute, Some(100 * MIB));
        let mut usage = memory_usage(100, 2);
        assert_eq!(usage.check(&demand, AMPLE, false, false), None);
        usage.record(101 * MIB);
        assert_eq!(usage.check(&demand, AMPLE, false, false), None);
        usage.record(101 * MIB);
        let stop = MemoryAction::Stop("it exceeds its memory limit of 100 MiB".into());
        assert_eq!(usage.check(&demand, AMPLE, false, false), Some(stop));
        assert_eq!(usage.check(&demand, AMPLE, false, false), None);
        usage.record(150 * MIB);
        assert_eq!(usage.check(&demand, AMPLE, false, false), Some(MemoryAction::Kill));
    }

    #[test]
    fn only_a_node_that_is_large_and_grows_is_blamed_for_a_full_host() {
        let (compute, record) = (demand(Class::Compute, None), demand(Class::Record, None));
        let (small, steady, leaks, recorder) = (
            memory_usage(100, 2),
            memory_usage(1500, 1000),
            memory_usage(700, 2),
            memory_usage(900, 2),
        );
        let nodes = [
            ("small", &small, &compute),
            ("steady", &steady, &compute),
            ("recorder", &recorder, &record),
            ("leaks", &leaks, &compute),
        ];
        let full = HostMemory { total: 4096 * MIB, available: 200 * MIB };
        assert_eq!(culprit(nodes.into_iter(), full), Some("leaks"));
        assert_eq!(culprit(nodes.into_iter(), AMPLE), None);
        let declared = demand(Class::Compute, Some(1000 * MIB));
        assert_eq!(culprit([("within", &leaks, &declared)].into_iter(), full), None);
        assert_eq!(culprit(nodes[..3].iter().copied(), full), None);
    }

    #[test]
    fn a_node_trims_when_idle_and_never_with_a_deadline() {
        let run = |demand: &Demand, is_idle| {
            let mut usage = MemoryUsage::default();
            let mut bytes = 90 * MIB;
            let mut actions = Vec::new();
            for _ in 0..200 {
                usage.record(bytes);
                actions.extend(usage.check(demand, AMPLE, false, is_idle));
                bytes = if actions.is_empty() { bytes } else { 20 * MIB };
            }
            actions
        };
        let mut demand = demand(Class::Record, None);
        assert_eq!(
            run(&demand, true),
            [
                MemoryAction::Trim,
                MemoryAction::ReportTrim(TrimRequest {
                    bytes_before: 90 * MIB,
                    reason: "it is idle"
                })
            ]
        );
        assert_eq!(run(&demand, false), []);
        demand.resources.deadline = Some(std::time::Duration::from_millis(5));
        assert_eq!(run(&demand, true), []);
    }
}
