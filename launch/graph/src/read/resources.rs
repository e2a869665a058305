//! Reads the `resources` of a node: its class, its limits, and the CPUs that it is pinned to.
//!
//! The key `cpu` has two meanings. Inside `resources` it limits CPU time. Directly in the node it
//! lists CPUs by number, as `resources.pin` does. Mistakes are reported and reading goes on.

use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use tidewire_yaml::{Fields, parse_size};

use super::fields::list_items;
use super::reader::{FileScope, LaunchReader};
use crate::deployment::{Class, Resources};

const RESOURCE_KEYS: [&str; 5] = ["class", "cpu", "memory", "pin", "deadline"];

/// A CPU affinity mask (`cpu_set_t`) has this many bits.
const MAX_CPUS: usize = 1024;
const VALID_CPU_LIMITS: RangeInclusive<f64> = 0.01..=MAX_CPUS as f64;

/// No program starts in less than 1 MiB.
const VALID_MEMORY_BYTES: Range<u64> = (1 << 20)..(1 << 50);

const VALID_DEADLINES: RangeInclusive<Duration> =
    Duration::from_micros(1)..=Duration::from_secs(3600);

impl LaunchReader<'_> {
    /// Returns the class and limits of a node, and the CPUs that either key pins it to.
    pub(super) fn read_resources(
        &mut self,
        node: &Fields,
        scope: &FileScope,
    ) -> (Resources, Vec<usize>) {
        let mut pinned_cpus = self.read_cpu_list(node, "cpu", scope);
        let Some(fields) = self.resource_fields(node) else {
            return (Resources::default(), pinned_cpus);
        };

        if let Some((key, _)) = fields.entry("pin") {
            if node.get("cpu").is_some() {
                self.report(&key.span, "the node's `cpu` pins it already", "keep one of them");
            }
            pinned_cpus = self.read_cpu_list(&fields, "pin", scope);
        }

        let resources = Resources {
            class: self.read_class(&fields, scope),
            cpu: self.read_cpu_limit(&fields, scope),
            memory: self.read_memory_limit(&fields, scope),
            deadline: self.read_deadline(&fields, scope),
        };
        (resources, pinned_cpus)
    }

    fn resource_fields(&mut self, node: &Fields) -> Option<Fields> {
        self.problems.fields(node.get("resources")?, "`resources`", &RESOURCE_KEYS)
    }

    fn read_class(&mut self, fields: &Fields, scope: &FileScope) -> Option<Class> {
        let classes = Class::ALL.map(|class| (class.name(), class));
        self.choice(fields.get("class")?, "class", scope, &classes)
    }

    fn read_cpu_limit(&mut self, fields: &Fields, scope: &FileScope) -> Option<f64> {
        let node = fields.get("cpu")?;
        let given = self.text(node, "`cpu` of `resources` (CPUs by number are `pin`)", scope)?;
        let cores = parse_cores(&given.text).filter(|cores| VALID_CPU_LIMITS.contains(cores));
        if cores.is_none() {
            let what = format!("`{}` is not a number of CPUs from 0.01 to 1024", given.text);
            let remedy = "write 0.5, 50% or 500m for half a CPU; `pin` takes CPUs by number";
            self.report(&given.span, what, remedy);
        }
        cores
    }

    fn read_memory_limit(&mut self, fields: &Fields, scope: &FileScope) -> Option<u64> {
        let given = self.text(fields.get("memory")?, "`memory`", scope)?;
        let bytes = parse_size(&given.text).filter(|bytes| VALID_MEMORY_BYTES.contains(bytes));
        if bytes.is_none() {
            let what = format!("`{}` is not a memory size that a node can run in", given.text);
            let remedy = "write a number and a unit, at least 1MiB, such as 256MiB or 2GB";
            self.report(&given.span, what, remedy);
        }
        bytes
    }

    fn read_deadline(&mut self, fields: &Fields, scope: &FileScope) -> Option<Duration> {
        let node = fields.get("deadline")?;
        let deadline = self.duration(node, "`deadline`", scope)?;
        if !VALID_DEADLINES.contains(&deadline) {
            self.report(&node.span, "a deadline must be from 1us to 1h", "write one such as 5ms");
        }
        Some(deadline)
    }

    /// Reads numbers and ranges, such as `[0, 2]` or `0-3`, into a sorted list without duplicates.
    fn read_cpu_list(&mut self, fields: &Fields, key: &str, scope: &FileScope) -> Vec<usize> {
        let mut cpus = Vec::new();
        for item in list_items(fields, key) {
            let Some(given) = self.text(&item, &format!("`{key}`"), scope) else { continue };
            if let Some(range) = parse_cpu_range(&given.text) {
                cpus.extend(range);
            } else {
                let remedy = "write numbers from 0 or ranges: `[0, 2]`, `0-3`";
                self.report(&given.span, format!("`{}` is not a CPU", given.text), remedy);
            }
        }
        cpus.sort_unstable();
        cpus.dedup();
        cpus
    }
}

/// Parses a number of cores. Half a core is `0.5`, `50%` or `500m`.
fn parse_cores(text: &str) -> Option<f64> {
    for (unit, units_per_core) in [("%", 100.0), ("m", 1000.0), ("", 1.0)] {
        if let Some(number) = text.strip_suffix(unit)
            && let Ok(number) = number.trim().parse::<f64>()
        {
            return Some(number / units_per_core);
        }
    }
    None
}

/// Parses `FIRST-LAST`, or a single number.
fn parse_cpu_range(text: &str) -> Option<RangeInclusive<usize>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let first: usize = first.trim().parse().ok()?;
    let last: usize = last.trim().parse().ok()?;
    (first <= last && last < MAX_CPUS).then_some(first..=last)
}
