//! Explains to the user what a host does not permit, and how to change that.
//!
//! [`Abilities::finding`] describes one kernel mechanism, and [`Abilities::lacks`] compares the
//! requests of one node with the host. Neither probes or changes anything.

use tidewire_graph::{Class, Resources};

use super::abilities::{Abilities, Groups};
use super::cpu_latency::TIGHT_DEADLINE;
use super::sched::MIN_NICE;
use crate::setting::class_nice_offset;
use crate::{Demand, mib};

const DELEGATE_REMEDY: &str = "start it in a control group of its own: \
    `systemd-run --user --scope -p Delegate=yes tidewire up …`, or `Delegate=yes` in its service";
const REALTIME_REMEDY: &str = "allow it with `ulimit -r 20` \
    (rtprio in /etc/security/limits.conf), or `LimitRTPRIO=20` in its service";
const NICE_REMEDY: &str = "allow it with `ulimit -e 40` \
    (nice in /etc/security/limits.conf), or `LimitNICE=-20` in its service";
const MEMLOCK_REMEDY: &str = "allow it with `ulimit -l unlimited` \
    (memlock in /etc/security/limits.conf), or `LimitMEMLOCK=infinity` in its service";

/// A kernel mechanism for managing nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Means {
    /// SCHED_FIFO.
    Realtime,
    /// Niceness below the launcher's.
    Nice,
    /// CPU weights and quotas of cgroups.
    Shares,
    /// Memory limits of cgroups.
    Limits,
    /// `mlockall`.
    Locks,
    /// `/dev/cpu_dma_latency`.
    Awake,
    /// Pressure stall information.
    Pressure,
}

impl Means {
    pub const ALL: [Self; 7] = [
        Self::Realtime,
        Self::Nice,
        Self::Shares,
        Self::Limits,
        Self::Locks,
        Self::Awake,
        Self::Pressure,
    ];

    /// A human-readable name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Realtime => "real-time priority",
            Self::Nice => "priorities",
            Self::Shares => "processor shares",
            Self::Limits => "memory limits",
            Self::Locks => "locked memory",
            Self::Awake => "waking",
            Self::Pressure => "pressure",
        }
    }
}

/// How far a mechanism is available.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What is available, or the fallback.
    pub found: String,
    /// How to enable the rest; `None` if nothing is missing.
    pub remedy: Option<&'static str>,
}

impl Finding {
    fn available(found: impl Into<String>) -> Self {
        Self { found: found.into(), remedy: None }
    }

    fn lacking(found: impl Into<String>, remedy: &'static str) -> Self {
        Self { found: found.into(), remedy: Some(remedy) }
    }

    /// Prefixes the finding with the key of the launch file that it concerns.
    fn for_key(self, key: &str) -> Self {
        Self { found: format!("`{key}`: {}", self.found), ..self }
    }
}

impl Abilities {
    /// Describes how far a mechanism is available.
    pub fn finding(&self, means: Means) -> Finding {
        match means {
            Means::Realtime => self.realtime_finding(),
            Means::Nice => self.nice_finding(self.nice + class_nice_offset(Class::Control)),
            Means::Shares => self.cpu_groups_finding(),
            Means::Limits => self.memory_groups_finding(),
            Means::Locks if self.locks => Finding::available("any amount"),
            Means::Locks => Finding::lacking("memory cannot be locked", MEMLOCK_REMEDY),
            Means::Awake if self.awake => {
                Finding::available("idle CPUs can be kept awake for a deadline")
            }
            Means::Awake => Finding::lacking(
                "idle CPUs cannot be kept awake, and may take milliseconds to wake",
                "let this user write to /dev/cpu_dma_latency",
            ),
            Means::Pressure if self.pressure => {
                Finding::available("the kernel reports pressure stalls (PSI)")
            }
            Means::Pressure => Finding::lacking(
                "the kernel has no PSI; run queues are used instead",
                "start Linux with `psi=1`",
            ),
        }
    }

    fn realtime_finding(&self) -> Finding {
        if let Some(priority) = self.realtime {
            return Finding::available(format!("SCHED_FIFO {priority}"));
        }
        let fallback =
            if self.short_turns { "; urgent threads get short time slices instead" } else { "" };
        Finding::lacking(format!("SCHED_FIFO is not allowed{fallback}"), REALTIME_REMEDY)
    }

    fn nice_finding(&self, needed: i32) -> Finding {
        let least = self.least_nice;
        if least <= needed.max(MIN_NICE) {
            return Finding::available(format!("nice down to {least}"));
        }
        let extent =
            if least < self.nice { "raised only that far" } else { "lowered, but not raised" };
        let found = format!("no nice below {least}: priorities can be {extent}");
        Finding::lacking(found, NICE_REMEDY)
    }

    fn cpu_groups_finding(&self) -> Finding {
        match &self.cpu_groups {
            Groups::Version(version) => {
                Finding::available(format!("weights and quotas by cgroup v{version}"))
            }
            Groups::Hindered(why) => {
                Finding::lacking(format!("no weights and quotas, since {why}"), DELEGATE_REMEDY)
            }
        }
    }

    fn memory_groups_finding(&self) -> Finding {
        match &self.memory_groups {
            Groups::Version(version) => Finding::available(format!("by cgroup v{version}")),
            Groups::Hindered(why) => {
                let found = format!(
                    "memory is checked ten times a second, but the kernel sets no limit, since {why}"
                );
                Finding::lacking(found, DELEGATE_REMEDY)
            }
        }
    }

    /// Returns the requests of a node that the host cannot meet, each starting with its key.
    pub fn lacks(&self, demand: &Demand) -> Vec<Finding> {
        let mut findings = self.missing_mechanisms(demand);
        self.check_cpu_requests(demand, &mut findings);
        self.check_memory_limit(demand, &mut findings);

        if demand.resources.deadline.is_some() && !demand.is_builtin() {
            let found = "a program is not timed, and its memory is not locked";
            let remedy = "have it call mlockall(2), and report `latency` to the launcher";
            findings.push(Finding::lacking(found, remedy).for_key("deadline"));
        }
        findings
    }

    fn missing_mechanisms(&self, demand: &Demand) -> Vec<Finding> {
        let Resources { class, cpu, memory, deadline } = demand.resources;
        let mut findings = Vec::new();

        if !demand.has_explicit_nice() {
            if class == Some(Class::Control) {
                findings.push(self.finding(Means::Realtime).for_key("class"));
            }
            // The weight of a cgroup can raise a priority just as niceness can.
            if matches!(class, Some(Class::Control | Class::Record)) && !self.cpu_groups.work() {
                findings.push(self.finding(Means::Nice).for_key("class"));
            }
        } else {
            findings.push(self.nice_finding(demand.nice.into()).for_key("nice"));
        }

        if cpu.is_some() {
            findings.push(self.finding(Means::Shares).for_key("cpu"));
        }
        if memory.is_some() {
            findings.push(self.finding(Means::Limits).for_key("memory"));
        }
        if deadline.is_some() && demand.is_builtin() {
            findings.push(self.finding(Means::Locks).for_key("deadline"));
        }
        if deadline.is_some_and(|deadline| deadline <= TIGHT_DEADLINE) {
            findings.push(self.finding(Means::Awake).for_key("deadline"));
        }

        // Of the mechanisms that the node needs, only the missing ones have a remedy.
        findings.retain(|finding| finding.remedy.is_some());
        findings
    }

    fn check_cpu_requests(&self, demand: &Demand, findings: &mut Vec<Finding>) {
        if let Some(cpu) = demand.pin.iter().find(|cpu| !self.cpus.contains(cpu)) {
            let found = format!("there is no CPU {cpu} to run on");
            let remedy = "`taskset -cp $$` lists the available CPUs";
            findings.push(Finding::lacking(found, remedy).for_key("pin"));
        }

        let cpu_count = if demand.pin.is_empty() { self.cpus.len() } else { demand.pin.len() };
        if let Some(limit) = demand.resources.cpu
            && limit > cpu_count as f64
        {
            let found = format!("a limit of {limit} CPUs has no effect with {cpu_count} available");
            findings.push(Finding::lacking(found, "ask for fewer").for_key("cpu"));
        }
    }

    fn check_memory_limit(&self, demand: &Demand, findings: &mut Vec<Finding>) {
        let Some(limit) = demand.resources.memory else { return };
        if limit > self.memory {
            let total = mib(self.memory);
            let found = format!("a limit of {} has no effect with {total} in total", mib(limit));
            findings.push(Finding::lacking(found, "ask for less").for_key("memory"));
        }
        if limit < demand.least_memory {
            let least = mib(demand.least_memory);
            let found =
                format!("with less than {least} a node of its kind may be killed repeatedly");
            findings.push(Finding::lacking(found, "give it more").for_key("memory"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_niceness_below_the_limit_is_reported_although_all_classes_get_theirs() {
        let host = Abilities { least_nice: -10, ..Abilities::default() };
        assert_eq!(host.lacks(&Demand { nice: -10, ..Demand::default() }), []);

        let findings = host.lacks(&Demand { nice: -11, ..Demand::default() });
        assert_eq!(findings.len(), 1);
        assert!(findings[0].found.starts_with("`nice`: no nice below -10"), "{findings:?}");
    }
}
