//! `resources` of a node.

use std::time::Duration;

use tidewire_yaml::{Fields, Node, parse_size};

use super::context::{Context, Scope};
use crate::deployment::{Class, Resources};

const KEYS: [&str; 5] = ["class", "cpu", "memory", "pin", "deadline"];

/// No program starts in less.
const MIN_MEMORY_BYTES: u64 = 1 << 20;

impl Context<'_> {
    /// What a node may take, and the CPUs that it is pinned to by either key.
    pub(super) fn resources(&mut self, node: &Fields, scope: &Scope) -> (Resources, Vec<usize>) {
        let mut pin = node.get("cpu").map(|it| self.cpus(it, "`cpu`", scope)).unwrap_or_default();
        let given = node.get("resources");
        let Some(fields) = given.and_then(|it| self.problems.fields(it, "`resources`", &KEYS))
        else {
            return (Resources::default(), pin);
        };
        if let Some((key, cpus)) = fields.entry("pin") {
            if node.get("cpu").is_some() {
                self.problem(&key.span, "the node's `cpu` pins it already", "keep one of them");
            }
            pin = self.cpus(cpus, "`pin`", scope);
        }
        let classes = Class::ALL.map(|class| (class.name(), class));
        let resources = Resources {
            class: fields.get("class").and_then(|it| self.choice(it, "class", scope, &classes)),
            cpu: fields.get("cpu").and_then(|it| self.cpu_limit(it, scope)),
            memory: fields.get("memory").and_then(|it| self.memory(it, scope)),
            deadline: fields.get("deadline").and_then(|it| self.deadline(it, scope)),
        };
        (resources, pin)
    }

    /// `0.5`, `50%` or `500m`.
    fn cpu_limit(&mut self, node: &Node, scope: &Scope) -> Option<f64> {
        let text = self.text(node, "`cpu` of `resources` (CPUs by number are `pin`)", scope)?;
        let units = [("%", 100.0), ("m", 1000.0), ("", 1.0)].into_iter();
        let mut read = units.filter_map(|(unit, parts)| {
            Some(text.text.strip_suffix(unit)?.trim().parse::<f64>().ok()? / parts)
        });
        let share = read.next().filter(|share| (0.01..=1024.0).contains(share));
        if share.is_none() {
            let what = format!("`{}` is not a number of CPUs from 0.01 to 1024", text.text);
            let remedy = "write 0.5, 50% or 500m for half a CPU; `pin` takes CPUs by number";
            self.problem(&text.span, what, remedy);
        }
        share
    }

    fn memory(&mut self, node: &Node, scope: &Scope) -> Option<u64> {
        let text = self.text(node, "`memory`", scope)?;
        let bytes =
            parse_size(&text.text).filter(|bytes| (MIN_MEMORY_BYTES..1 << 50).contains(bytes));
        if bytes.is_none() {
            let what = format!("`{}` is not a memory size that a node can run in", text.text);
            self.problem(
                &text.span,
                what,
                "write a number and a unit, at least 1MiB, such as 256MiB or 2GB",
            );
        }
        bytes
    }

    fn deadline(&mut self, node: &Node, scope: &Scope) -> Option<Duration> {
        let deadline = self.duration(node, "`deadline`", scope)?;
        if !(Duration::from_micros(1)..=Duration::from_secs(3600)).contains(&deadline) {
            self.problem(&node.span, "a deadline must be from 1us to 1h", "write one such as 5ms");
        }
        Some(deadline)
    }

    /// Numbers and ranges: `[0, 2]`, `0-3`.
    fn cpus(&mut self, node: &std::rc::Rc<Node>, key: &str, scope: &Scope) -> Vec<usize> {
        let mut cpus = Vec::new();
        for item in node.list() {
            let Some(text) = self.text(&item, key, scope) else { continue };
            let (from, to) = text.text.split_once('-').unwrap_or((&text.text, &text.text));
            match (from.trim().parse::<usize>(), to.trim().parse::<usize>()) {
                (Ok(from), Ok(to)) if from <= to && to < 1024 => cpus.extend(from..=to),
                _ => {
                    let what = format!("`{}` is not a CPU", text.text);
                    self.problem(
                        &text.span,
                        what,
                        "write numbers from 0 or ranges: `[0, 2]`, `0-3`",
                    );
                }
            }
        }
        cpus.sort_unstable();
        cpus.dedup();
        cpus
    }
}
