//! Which node holds too much memory, and which one can give some back. Time counts in looks, of which there are ten a second.

use tidewire_graph::Class;

use crate::{Demand, mib};

/// A node that has not grown for so long is not blamed for a full host. A slow leak is when it grows again.
const STEADY: u32 = 20;

/// A node that is told to stop is killed after so many looks; one that keeps samples has longer.
const GRACE: u32 = 10;
const GRACE_TO_RECORD: u32 = 50;

/// Looks that a node has to rest for, and that lie between two times that it tidies.
const REST: u32 = 50;

/// Less is not worth giving back, bytes.
const WORTH: u64 = 4 << 20;

/// The kernel's limits for a node that may hold so many bytes. They are wider, since they count files and shared memory too, and
/// since a node that is stopped in time can finish its work.
pub(super) fn bounds(limit: u64) -> [u64; 2] {
    [limit + limit / 8 + (32 << 20), limit + limit / 4 + (64 << 20)]
}

/// What stays free on a host with so many bytes.
fn reserve(total: u64) -> u64 {
    (total / 16).clamp(48 << 20, 1 << 30)
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Tidy,
    /// It held so many bytes before it tidied, for this reason.
    Freed(u64, &'static str),
    Stop(String),
    Kill,
}

/// What a node holds.
#[derive(Debug, Default)]
pub(super) struct Holding {
    bytes: u64,
    /// At the last look.
    before: u64,
    /// The most that it has held, to a MiB, and looks since then.
    peak: u64,
    steady: u32,
    /// Looks in which it has rested, and since it has tidied.
    rested: u32,
    tidied: u32,
    /// What it held after that, or less since.
    need: u64,
    /// What it held when it was told to tidy, and why it was.
    tidying: Option<(u64, &'static str)>,
    /// Why it was told to stop, and looks since then.
    stopped: Option<(String, u32)>,
}

impl Holding {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    fn grown(&self) -> u64 {
        self.bytes.saturating_sub(self.before)
    }

    pub fn stopped(&self) -> Option<&str> {
        self.stopped.as_ref().map(|(reason, _)| reason.as_str())
    }

    pub fn see(&mut self, bytes: u64) {
        (self.before, self.bytes, self.need) = (self.bytes, bytes, self.need.min(bytes));
        self.steady = self.steady.saturating_add(1);
        if bytes >= self.peak + (1 << 20) {
            (self.peak, self.steady) = (bytes, 0);
        }
    }

    /// The host has `total` bytes, and `available` ones.
    pub fn judge(
        &mut self,
        demand: &Demand,
        (total, available): (u64, u64),
        is_culprit: bool,
        rests: bool,
    ) -> Option<Verdict> {
        let (limit, grown) = (demand.resources.memory, self.grown());
        if let Some((_, looks)) = &mut self.stopped {
            *looks += 1;
            let grace =
                if demand.resources.class == Some(Class::Record) { GRACE_TO_RECORD } else { GRACE };
            let is_urgent = limit.is_some_and(|it| self.bytes > bounds(it)[0])
                || available < reserve(total) / 2 + 2 * grown;
            return (*looks >= grace || is_urgent).then_some(Verdict::Kill);
        }
        self.rested = if rests { self.rested.saturating_add(1) } else { 0 };
        self.tidied = self.tidied.saturating_add(1);
        // Twice in a row: a child that is just being started has all the pages of its parent.
        let reason = match limit.filter(|limit| self.bytes.min(self.before) > *limit) {
            Some(limit) => format!("it holds more than its {}", mib(limit)),
            None if is_culprit => format!(
                "it has grown to {}, and the host has only {} left",
                mib(self.bytes),
                mib(available)
            ),
            None => return self.tidy(demand, available < 2 * reserve(total)),
        };
        self.stopped = Some((reason.clone(), 0));
        Some(Verdict::Stop(reason))
    }

    fn tidy(&mut self, demand: &Demand, is_short: bool) -> Option<Verdict> {
        if self.tidied >= GRACE
            && let Some((before, reason)) = self.tidying.take()
        {
            self.need = self.bytes;
            return (before >= self.bytes + WORTH).then_some(Verdict::Freed(before, reason));
        }
        // What is given back has to be fetched again, which a deadline has no time for.
        let may = demand.knobs.tidies && demand.resources.deadline.is_none();
        // What it has stopped using since the last time does not show from outside.
        let is_worth = self.bytes >= self.need + WORTH || self.tidied >= 4 * REST;
        let reason = match demand.resources.memory {
            _ if !may || self.tidied < REST || !is_worth => return None,
            Some(limit) if self.bytes > limit / 4 * 3 => "it is near its limit",
            _ if is_short => "the host is short of memory",
            _ if self.rested >= REST => "it rests",
            _ => return None,
        };
        (self.tidying, self.tidied) = (Some((self.bytes, reason)), 0);
        Some(Verdict::Tidy)
    }
}

/// The node that is about to use up the host's memory: the largest of those that are large and still grow. Where other programs
/// take the memory, there is none.
pub(super) fn culprit<'a, Name>(
    nodes: impl Iterator<Item = (Name, &'a Holding, &'a Demand)> + Clone,
    (total, available): (u64, u64),
) -> Option<Name> {
    // What they will have taken by the time that one has ended.
    let soon: u64 = nodes.clone().map(|(_, it, _)| 3 * it.grown()).sum();
    if available >= reserve(total) + soon.min(total / 4)
        || nodes.clone().any(|(_, it, _)| it.stopped.is_some())
    {
        return None;
    }
    let is_large = |it: &Holding, demand: &Demand| match demand.resources.class {
        // It keeps within what it has declared.
        _ if demand.resources.memory.is_some_and(|limit| limit < total / 2) => false,
        Some(Class::Control | Class::Record) => it.bytes >= total / 3,
        _ => it.bytes >= reserve(total).max(total / 8),
    };
    let growing = nodes.filter(|(_, it, demand)| it.steady < STEADY && is_large(it, demand));
    growing.max_by_key(|(_, it, _)| it.bytes).map(|(name, ..)| name)
}

#[cfg(test)]
mod tests {
    use tidewire_graph::Resources;

    use super::*;
    use crate::Knobs;

    const MIB: u64 = 1 << 20;
    const ROOMY: (u64, u64) = (4096 * MIB, 3000 * MIB);

    fn demand(class: Class, memory: Option<u64>) -> Demand {
        let resources = Resources { class: Some(class), memory, ..Resources::default() };
        Demand { resources, knobs: Knobs { tidies: true, ..Knobs::default() }, ..Demand::default() }
    }

    fn holding(mib: u64, looks: u32) -> Holding {
        let mut holding = Holding::default();
        (0..looks).for_each(|_| holding.see(mib * MIB));
        holding
    }

    #[test]
    fn a_node_past_its_limit_is_asked_to_stop_and_killed_if_it_goes_on() {
        let demand = demand(Class::Compute, Some(100 * MIB));
        let mut it = holding(100, 2);
        assert_eq!(it.judge(&demand, ROOMY, false, false), None);
        it.see(101 * MIB);
        assert_eq!(it.judge(&demand, ROOMY, false, false), None);
        it.see(101 * MIB);
        let stop = Verdict::Stop("it holds more than its 100 MiB".into());
        assert_eq!(it.judge(&demand, ROOMY, false, false), Some(stop));
        assert_eq!(it.judge(&demand, ROOMY, false, false), None);
        it.see(150 * MIB);
        assert_eq!(it.judge(&demand, ROOMY, false, false), Some(Verdict::Kill));
    }

    #[test]
    fn only_a_node_that_is_large_and_grows_is_blamed_for_a_full_host() {
        let (compute, record) = (demand(Class::Compute, None), demand(Class::Record, None));
        let (small, steady, leaks, recorder) =
            (holding(100, 2), holding(1500, 1000), holding(700, 2), holding(900, 2));
        let nodes = [
            ("small", &small, &compute),
            ("steady", &steady, &compute),
            ("recorder", &recorder, &record),
            ("leaks", &leaks, &compute),
        ];
        let full = (4096 * MIB, 200 * MIB);
        assert_eq!(culprit(nodes.into_iter(), full), Some("leaks"));
        assert_eq!(culprit(nodes.into_iter(), ROOMY), None);
        let declared = demand(Class::Compute, Some(1000 * MIB));
        assert_eq!(culprit([("within", &leaks, &declared)].into_iter(), full), None);
        assert_eq!(culprit(nodes[..3].iter().copied(), full), None);
    }

    #[test]
    fn a_node_tidies_when_it_rests_and_never_with_a_deadline() {
        let run = |demand: &Demand, rests| {
            let (mut it, mut bytes, mut verdicts) = (Holding::default(), 90 * MIB, Vec::new());
            for _ in 0..200 {
                it.see(bytes);
                verdicts.extend(it.judge(demand, ROOMY, false, rests));
                bytes = if verdicts.is_empty() { bytes } else { 20 * MIB };
            }
            verdicts
        };
        let mut demand = demand(Class::Record, None);
        assert_eq!(run(&demand, true), [Verdict::Tidy, Verdict::Freed(90 * MIB, "it rests")]);
        assert_eq!(run(&demand, false), []);
        demand.resources.deadline = Some(std::time::Duration::from_millis(5));
        assert_eq!(run(&demand, true), []);
    }
}
