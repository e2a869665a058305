//! Sharding: several Raft groups, each of which owns a part of the series (`docs/decisions/0027-shards.md`).
//!
//! Every group has the shard map in its own log, and applies a command only if it was routed by that version. `link` reaches the
//! other groups. `router` splits writes, `capture` divides the samples of the bus, and `fan_out` sends deletions and changes of
//! databases to all. The leader of the first group is the `coordinator`: it changes the map as `plan` says, and has the groups
//! `copy` the rows that change their owner. By its `lease` a recorder learns that its group was removed.

mod access;
mod admin;
mod capture;
mod compare;
mod coordinator;
mod copy;
mod correct;
mod fan_out;
mod handler;
pub mod key_scope;
mod lease;
mod link;
mod load;
mod plan;
mod report;
mod restore;
mod router;
mod slots;
mod stand_in;
mod standby;

use std::sync::Arc;

use parking_lot::Mutex;

use crate::WantedSharding;
use crate::proposer::Proposer;
pub use access::{MemberShards, ShardClient};
pub use handler::respond;
pub use link::Link;
pub use load::Load;
pub use report::missing_changes;

/// The settings and the state of this recorder's tasks for other groups.
#[derive(Default)]
pub struct GroupTasks {
    /// Whether this recorder records topics.
    pub records: bool,
    pub standby: standby::Standby,
    sharding: Option<WantedSharding>,
    slots: slots::SlotCache,
    announced: capture::Announced,
    /// Held while a batch is captured, be it this recorder's own or an offer.
    capturing: Mutex<()>,
    stands_in_since: stand_in::StandInTimes,
    removal_requests: admin::RemovalRequests,
    copy: copy::CopyTask,
    lease: lease::Lease,
    write_rate: report::WriteRate,
    /// Why the coordinator does not change the map as it should.
    problem: Mutex<Option<String>>,
}

impl GroupTasks {
    pub fn new(records: bool, sharding: Option<WantedSharding>) -> Self {
        Self { records, sharding, ..Self::default() }
    }
}

/// They are idle until the cluster has a shard map.
pub fn spawn_tasks(proposer: &Arc<Proposer>) {
    let tasks = &proposer.link.tasks;
    tasks.spawn(coordinator::run(proposer.clone()));
    tasks.spawn(lease::run(proposer.clone()));
    tasks.spawn(report::run(proposer.clone()));
    tasks.spawn(standby::run(proposer.clone()));
}
