//! Builds a node's "demand" for the resource manager, from what its launch file requests and the
//! defaults of its kind. The demand's "knobs" say which settings of the running node the manager
//! may change.

use tidewire_graph::{Deployment, Node};
use tidewire_resources::{Demand, Knobs, Urgent};
use tidewire_store::StoreOptions;

use crate::kinds;
use crate::kinds::kind::{StopPhase, UrgentThread};
use crate::kinds::shared::cluster::is_clustered;

/// The demand that its launch file declares for a node.
pub fn declared(deployment: &Deployment, node: &Node) -> Demand {
    let placement = deployment.wishes.get(&node.name);
    let resources = placement.map(|placement| placement.resources).unwrap_or_default();
    let kind = kinds::of(node).map(|(kind, _)| kind);
    // Only built-in nodes understand the request to release unused memory.
    let knobs = Knobs { tidies: kind.is_some(), ..Knobs::default() };
    let least_memory = kind.map_or(0, |kind| kind.resources.min_memory);
    Demand {
        resources,
        least_memory,
        pin: node.cpu.clone(),
        nice: node.nice,
        knobs,
        ..Demand::default()
    }
}

/// Whether a [`declared`] demand lets its node outrank the other programs of its host.
pub fn asks_for_priority(declared: &Demand) -> bool {
    declared.resources.class.is_some() || declared.resources.deadline.is_some() || declared.nice < 0
}

/// Completes a demand with the defaults of the node's kind. External programs have none.
pub fn with_defaults(node: &Node, mut demand: Demand) -> Demand {
    let Some((kind, params)) = kinds::of(node) else { return demand };
    let profile = &kind.resources;
    let urgent = match profile.urgent_thread {
        UrgentThread::Unknown => Urgent::Unknown,
        UrgentThread::Main => Urgent::Main,
        UrgentThread::Named(name) => Urgent::Named(name.to_owned()),
    };

    // A commit interval that the user or a cluster has set is not tuned.
    let tunes_commits = kind.stop_phase == StopPhase::Recorder
        && !params.contains_key("commit_ms")
        && !is_clustered(params);
    demand.resources.class.get_or_insert(profile.class);
    let knobs = Knobs {
        shows: profile.tunes_thinning,
        waits: profile.tunes_waiting,
        commit_ms: tunes_commits
            .then(|| StoreOptions::default().commit_interval.as_millis() as u32),
        ..demand.knobs
    };
    Demand { urgent, knobs, ..demand }
}
