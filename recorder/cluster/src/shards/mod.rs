//! Sharding: several Raft groups, each of which owns a part of the series
//! (`docs/decisions/0027-shards.md`).
//!
//! Every group has the shard map in its own log, and applies a command only if it was routed by
//! that version. `link` reaches the other groups. `router` splits writes, `capture` divides the
//! samples of the bus, and `fan_out` sends deletions and changes of databases to all. The leader of
//! the first group is the `coordinator`: it changes the map as `plan` says, and has the groups
//! `copy` the rows that change their owner. By its `lease` a recorder learns that its group was
//! removed.

mod access;
mod admin;
mod capture;
mod compare;
mod coordinator;
mod copy;
mod correct;
mod error;
mod fan_out;
mod handler;
pub mod key_scope;
mod lease;
mod link;
mod load;
mod map_edits;
mod partners;
mod plan;
mod report;
mod restore;
mod router;
mod slots;
mod stand_in;
mod standby;
pub mod tickets;

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_store::replication::shards::Sharding;

use crate::WantedSharding;
use crate::recorder::Recorder;
pub use access::{MemberShards, ShardClient};
pub use error::GroupError;
pub use handler::respond;
pub use link::GroupLink;
pub use load::Load;
pub use report::missing_changes;

/// The settings and the state of this recorder's tasks for other groups.
#[derive(Default)]
pub struct ShardState {
    /// Whether this recorder records topics.
    pub records: bool,
    /// The samples that are kept in memory for other groups.
    pub standby: standby::Standby,
    sharding: Option<WantedSharding>,
    slots: slots::SlotCache,
    announced: capture::AnnouncedTopics,
    /// This is held while a batch is captured, whether it comes from the bus or from another group.
    capturing: Mutex<()>,
    stands_in_since: stand_in::StandInTimes,
    removal_requests: admin::RemovalRequests,
    copy: Mutex<copy::CopyTask>,
    lease: lease::Lease,
    write_rate: report::WriteRate,
    /// Why the coordinator does not change the map as it should.
    coordinator_problem: Mutex<Option<String>>,
    /// The last Raft term in which this recorder, as the leader, has asked for missed statements.
    caught_up_term: tokio::sync::Mutex<Option<u64>>,
}

impl ShardState {
    pub fn new(records: bool, sharding: Option<WantedSharding>) -> Self {
        Self { records, sharding, ..Self::default() }
    }

    /// Returns how the settings want series to be divided. `None` keeps that of the shard map.
    fn wanted_sharding(&self) -> Option<Sharding> {
        let read_setting = self.sharding.as_ref()?;
        read_setting()
    }
}

/// Starts the tasks for sharding. They are idle until the cluster has a shard map.
pub fn spawn_tasks(recorder: &Arc<Recorder>) {
    let tasks = &recorder.link.tasks;
    tasks.spawn(coordinator::run(recorder.clone()));
    tasks.spawn(lease::run(recorder.clone()));
    tasks.spawn(report::run(recorder.clone()));
    tasks.spawn(standby::run(recorder.clone()));
}
