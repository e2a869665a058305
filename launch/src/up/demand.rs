//! What each kind of node is for, and what can be changed in it while it runs.

use tidewire_graph::{Class, Command, Deployment, Node};
use tidewire_resources::{Demand, Knobs, Urgent};
use tidewire_store::StoreOptions;
use tidewire_table::part::Cache;

/// The thread of a recorder that takes samples from the bus.
const INTAKE: &str = "tidewire-record";

/// What its launch file asks for a node.
pub fn asked(all: &Deployment, node: &Node) -> Demand {
    let resources = all.wishes.get(&node.name).map(|it| it.resources).unwrap_or_default();
    let knobs =
        Knobs { tidies: matches!(node.command, Command::Builtin { .. }), ..Knobs::default() };
    let least_memory = match &node.command {
        Command::Builtin { kind, .. } if ["record", "serve", "view"].contains(&&**kind) => {
            128 << 20
        }
        Command::Builtin { .. } => 32 << 20,
        Command::Executable { .. } => 0,
    };
    Demand {
        resources,
        least_memory,
        pin: node.cpu.clone(),
        nice: node.nice,
        knobs,
        ..Demand::default()
    }
}

/// The same with what is usual for its kind. Of a program nothing is known.
pub fn usual(node: &Node, mut demand: Demand) -> Demand {
    let Command::Builtin { kind, params } = &node.command else { return demand };
    let (class, urgent) = match kind.as_str() {
        "pump" | "arm" | "gateway" => (Class::Control, Urgent::Main),
        "ingress" => (Class::Control, Urgent::Unknown),
        "record" => (Class::Record, Urgent::Named(INTAKE.to_owned())),
        "serve" | "bridge" | "replay" | "csv" => (Class::Record, Urgent::Unknown),
        "view" => (Class::View, Urgent::Main),
        _ => (Class::Compute, Urgent::Main),
    };
    // Who has named a time between commits means it, and so does a cluster.
    let commits = ["record", "serve"].contains(&&**kind)
        && !["commit_ms", "cluster", "join"].iter().any(|it| params.contains_key(*it));
    demand.resources.class.get_or_insert(class);
    let knobs = Knobs {
        shows: kind == "view",
        waits: ["record", "detect", "forecast", "alert", "python"].contains(&&**kind),
        commit_ms: commits.then(|| StoreOptions::default().commit_interval.as_millis() as u32),
        ..demand.knobs
    };
    Demand { urgent, knobs, ..demand }
}

/// Whether it works on any host: it keeps no files, and nobody looks for it at an address.
pub fn may_move(node: &Node) -> bool {
    match &node.command {
        Command::Builtin { kind, .. } => {
            ["pump", "arm", "gateway", "csv", "detect", "forecast"].contains(&&**kind)
        }
        Command::Executable { .. } => true,
    }
}

/// Has a store buffer, and this process cache, no more than fits into so many bytes of memory.
pub fn fit(options: StoreOptions, memory: Option<u64>) -> StoreOptions {
    Cache::limit_shared(part(memory, 8, Cache::SHARED_BYTES));
    StoreOptions {
        commit_bytes: part(memory, 64, options.commit_bytes),
        max_backlog_bytes: part(memory, 16, options.max_backlog_bytes),
        max_unsealed_bytes: part(memory, 6, options.max_unsealed_bytes),
        ..options
    }
}

/// A part of a node's memory in bytes, if it has a limit, and at `most` so many.
pub fn part(memory: Option<u64>, of: u64, most: usize) -> usize {
    memory.map_or(most, |bytes| (bytes / of).min(most as u64) as usize)
}
