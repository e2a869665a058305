//! The memory guard: which node holds too much, and which can release some. Time counts in checks,
//! of which there are ten a second.

use tidewire_graph::Class;

use crate::{Demand, mib};

/// A node that has not grown for this long is not blamed for a full host. A slow leak is blamed
/// when it grows again.
const STEADY_CHECKS: u32 = 20;

/// A node that was asked to stop is killed after this many checks; one that records has longer.
const GRACE_CHECKS: u32 = 10;
const RECORDER_GRACE_CHECKS: u32 = 50;

/// Checks that a node must be idle before it trims its memory, and between two trims.
const IDLE_CHECKS: u32 = 50;

/// Less is not worth releasing.
const MIN_TRIM_BYTES: u64 = 4 << 20;

/// The cgroup limits for a node with this memory limit. They are wider, since they also count files
/// and shared memory, and since a node that is stopped in time can finish its work.
pub(super) fn bounds(limit: u64) -> [u64; 2] {
    [limit + limit / 8 + (32 << 20), limit + limit / 4 + (64 << 20)]
}

/// The memory to keep free on a host with `total` bytes.
fn reserve(total: u64) -> u64 {
    (total / 16).clamp(48 << 20, 1 << 30)
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum MemoryAction {
    Tidy,
    /// A trim has finished: the bytes held before it, and its reason.
    Freed(u64, &'static str),
    Stop(String),
    Kill,
}

/// The memory usage of a node.
#[derive(Debug, Default)]
pub(super) struct MemoryUsage {
    bytes: u64,
    /// At the previous check.
    before: u64,
    /// Its peak, rounded to a MiB, and the checks since then.
    peak: u64,
    steady: u32,
    /// Checks for which it has been idle, and since its last trim.
    idle_checks: u32,
    since_trim: u32,
    /// Its usage after the last trim, or its minimum since.
    need: u64,
    /// Its usage when it was asked to trim, and the reason.
    trimming: Option<(u64, &'static str)>,
    /// Why it was asked to stop, and the checks since then.
    stopped: Option<(String, u32)>,
}

impl MemoryUsage {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    fn grown(&self) -> u64 {
        self.bytes.saturating_sub(self.before)
    }

    pub fn stopped(&self) -> Option<&str> {
        self.stopped.as_ref().map(|(reason, _)| reason.as_str())
    }

    pub fn record(&mut self, bytes: u64) {
        (self.before, self.bytes, self.need) = (self.bytes, bytes, self.need.min(bytes));
        self.steady = self.steady.saturating_add(1);
        if bytes >= self.peak + (1 << 20) {
            (self.peak, self.steady) = (bytes, 0);
        }
    }

    /// Decides what to do on a host with `total` and `available` bytes.
    pub fn check(
        &mut self,
        demand: &Demand,
        (total, available): (u64, u64),
        is_culprit: bool,
        rests: bool,
    ) -> Option<MemoryAction> {
        let (limit, grown) = (demand.resources.memory, self.grown());
        if let Some((_, checks)) = &mut self.stopped {
            *checks += 1;
            let grace = if demand.resources.class == Some(Class::Record) {
                RECORDER_GRACE_CHECKS
            } else {
                GRACE_CHECKS
            };
            let is_urgent = limit.is_some_and(|it| self.bytes > bounds(it)[0])
                || available < reserve(total) / 2 + 2 * grown;
            return (*checks >= grace || is_urgent).then_some(MemoryAction::Kill);
        }
        self.idle_checks = if rests { self.idle_checks.saturating_add(1) } else { 0 };
        self.since_trim = self.since_trim.saturating_add(1);
        // Twice in a row: a child that has just been forked has all the pages of its parent.
        let reason = match limit.filter(|limit| self.bytes.min(self.before) > *limit) {
            Some(limit) => format!("it exceeds its memory limit of {}", mib(limit)),
            None if is_culprit => format!(
                "it has grown to {}, and the host has only {} left",
                mib(self.bytes),
                mib(available)
            ),
            None => return self.trim(demand, available < 2 * reserve(total)),
        };
        self.stopped = Some((reason.clone(), 0));
        Some(MemoryAction::Stop(reason))
    }

    fn trim(&mut self, demand: &Demand, is_short: bool) -> Option<MemoryAction> {
        if self.since_trim >= GRACE_CHECKS
            && let Some((before, reason)) = self.trimming.take()
        {
            self.need = self.bytes;
            return (before >= self.bytes + MIN_TRIM_BYTES)
                .then_some(MemoryAction::Freed(before, reason));
        }
        // Released pages must be faulted in again, for which a deadline leaves no time.
        let may = demand.knobs.tidies && demand.resources.deadline.is_none();
        // Memory freed since the last trim is not visible from outside.
        let is_worth =
            self.bytes >= self.need + MIN_TRIM_BYTES || self.since_trim >= 4 * IDLE_CHECKS;
        let reason = match demand.resources.memory {
            _ if !may || self.since_trim < IDLE_CHECKS || !is_worth => return None,
            Some(limit) if self.bytes > limit / 4 * 3 => "it is near its limit",
            _ if is_short => "the host is short of memory",
            _ if self.idle_checks >= IDLE_CHECKS => "it is idle",
            _ => return None,
        };
        (self.trimming, self.since_trim) = (Some((self.bytes, reason)), 0);
        Some(MemoryAction::Tidy)
    }
}

/// The node that is about to exhaust the host's memory: the largest of those that are large and
/// still grow. `None` if other programs take the memory.
pub(super) fn culprit<'a, Name>(
    nodes: impl Iterator<Item = (Name, &'a MemoryUsage, &'a Demand)> + Clone,
    (total, available): (u64, u64),
) -> Option<Name> {
    // Their expected growth until a stopped node has ended.
    let soon: u64 = nodes.clone().map(|(_, it, _)| 3 * it.grown()).sum();
    if available >= reserve(total) + soon.min(total / 4)
        || nodes.clone().any(|(_, it, _)| it.stopped.is_some())
    {
        return None;
    }
    let is_large = |it: &MemoryUsage, demand: &Demand| match demand.resources.class {
        // It stays within its declared limit.
        _ if demand.resources.memory.is_some_and(|limit| limit < total / 2) => false,
        Some(Class::Control | Class::Record) => it.bytes >= total / 3,
        _ => it.bytes >= reserve(total).max(total / 8),
    };
    let growing = nodes.filter(|(_, it, demand)| it.steady < STEADY_CHECKS && is_large(it, demand));
    growing.max_by_key(|(_, it, _)| it.bytes).map(|(name, ..)| name)
}

#[cfg(test)]
mod tests {
    use tidewire_graph::Resources;

    use super::*;
    use crate::Knobs;

    const MIB: u64 = 1 << 20;
    const AMPLE: (u64, u64) = (4096 * MIB, 3000 * MIB);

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
        let mut it = memory_usage(100, 2);
        assert_eq!(it.check(&demand, AMPLE, false, false), None);
        it.record(101 * MIB);
        assert_eq!(it.check(&demand, AMPLE, false, false), None);
        it.record(101 * MIB);
        let stop = MemoryAction::Stop("it exceeds its memory limit of 100 MiB".into());
        assert_eq!(it.check(&demand, AMPLE, false, false), Some(stop));
        assert_eq!(it.check(&demand, AMPLE, false, false), None);
        it.record(150 * MIB);
        assert_eq!(it.check(&demand, AMPLE, false, false), Some(MemoryAction::Kill));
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
        let full = (4096 * MIB, 200 * MIB);
        assert_eq!(culprit(nodes.into_iter(), full), Some("leaks"));
        assert_eq!(culprit(nodes.into_iter(), AMPLE), None);
        let declared = demand(Class::Compute, Some(1000 * MIB));
        assert_eq!(culprit([("within", &leaks, &declared)].into_iter(), full), None);
        assert_eq!(culprit(nodes[..3].iter().copied(), full), None);
    }

    #[test]
    fn a_node_trims_when_idle_and_never_with_a_deadline() {
        let run = |demand: &Demand, rests| {
            let (mut it, mut bytes, mut actions) = (MemoryUsage::default(), 90 * MIB, Vec::new());
            for _ in 0..200 {
                it.record(bytes);
                actions.extend(it.check(demand, AMPLE, false, rests));
                bytes = if actions.is_empty() { bytes } else { 20 * MIB };
            }
            actions
        };
        let mut demand = demand(Class::Record, None);
        assert_eq!(
            run(&demand, true),
            [MemoryAction::Tidy, MemoryAction::Freed(90 * MIB, "it is idle")]
        );
        assert_eq!(run(&demand, false), []);
        demand.resources.deadline = Some(std::time::Duration::from_millis(5));
        assert_eq!(run(&demand, true), []);
    }
}
