//! The periodic upkeep of Raft: snapshots, log purging, and leadership handover on a full disk.
//!
//! Building a snapshot copies nothing. It syncs the store and saves the applied index, after which
//! the log up to there is needed only for followers that lag.
//!
//! A recording that founds a cluster may have *unlogged rows*, which are older than the log. Only a
//! snapshot brings those to a follower, so the start of the log is purged before any recorder may
//! join.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::{BasicNode, RaftMetrics};
use tidewire_store::Store;
use tidewire_store::replication::Member;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};

use crate::raft::log::{MAX_CAUGHT_UP_LAG, RaftLog};
use crate::raft::repair::Repair;
use crate::raft::{LogId, files};
use crate::recorder::Recorder;

const TICK: Duration = Duration::from_millis(500);

/// At most this much is applied again after a crash.
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(5);

/// This file exists while a follower could catch up by the log alone, and so miss the unlogged
/// rows.
const UNLOGGED_ROWS: &str = "apart.json";

pub fn mark_unlogged_rows(dir: &Path) -> std::io::Result<()> {
    files::write(&dir.join(UNLOGGED_ROWS), &true)
}

/// No recorder may join while this holds.
pub fn has_unlogged_rows(dir: &Path) -> bool {
    dir.join(UNLOGGED_ROWS).exists()
}

/// Builds snapshots and purges the log before them. A follower that needs purged entries gets a
/// snapshot, which includes the rows from before the cluster.
pub async fn run(recorder: Arc<Recorder>, store: Arc<Store>, log: RaftLog, keep_bytes: u64) {
    let Recorder { raft, dir, .. } = &*recorder;
    let mut has_unlogged = has_unlogged_rows(dir);
    let mut last_snapshot_time = Instant::now();
    loop {
        sleep(TICK).await;
        let metrics = raft.metrics().borrow().clone();
        if metrics.running_state.is_err() {
            return;
        }

        // A follower's store waits for the leader's files instead of flushing its own.
        let is_follower = metrics.current_leader.is_some_and(|leader| leader != recorder.node_id);
        store.expect_shipped_files(is_follower);
        finish_repair(&recorder, &log, dir);
        yield_leadership(&recorder, &store).await;
        forget_committed_address_changes(&recorder, &metrics);
        if has_unlogged && metrics.purged.is_some() {
            has_unlogged = std::fs::remove_file(dir.join(UNLOGGED_ROWS)).is_err();
        }

        let snapshot_index = index_of(metrics.snapshot);
        let is_urgent = has_unlogged && snapshot_index.is_none();
        let is_due = is_urgent || last_snapshot_time.elapsed() >= SNAPSHOT_INTERVAL;
        if is_due && index_of(metrics.last_applied) > snapshot_index {
            last_snapshot_time = Instant::now();
            let _ = raft.trigger().snapshot().await;
            continue;
        }

        let expendable =
            if has_unlogged { snapshot_index } else { log.last_expendable(keep_bytes) };
        if let Some(index) = purge_index(&log, &metrics, expendable) {
            let _ = raft.trigger().purge_log(index).await;
        }
    }
}

fn index_of(id: Option<LogId>) -> Option<u64> {
    id.map(|id| id.index)
}

/// Returns the entry up to which the log should be purged now, which is at most `expendable`.
fn purge_index(
    log: &RaftLog,
    metrics: &RaftMetrics<u64, BasicNode>,
    expendable: Option<u64>,
) -> Option<u64> {
    let matched_index = |node| index_of(*metrics.replication.as_ref()?.get(&node)?);
    let last_unpinned = log.purge_limit(matched_index);
    let snapshot_index = index_of(metrics.snapshot)?;

    let index = expendable?.min(last_unpinned).min(snapshot_index);
    (Some(index) > index_of(metrics.purged)).then_some(index)
}

/// A member's new address is kept aside only while the membership still has its old one.
fn forget_committed_address_changes(recorder: &Recorder, metrics: &RaftMetrics<u64, BasicNode>) {
    let members = metrics.membership_config.membership();
    recorder
        .handshaker
        .address_changes
        .lock()
        .retain(|id, change| members.get_node(id).is_some_and(|node| node.addr == change.old));
}

/// Ends the repair of a damaged log once a leader has filled it again.
fn finish_repair(recorder: &Recorder, log: &RaftLog, dir: &Path) {
    let mut repair = recorder.repair.lock();
    let is_done = repair.as_ref().is_some_and(|repair| repair.is_done(log.last()));
    if is_done && Repair::finish(dir).is_ok() {
        *repair = None;
        tracing::warn!("the Raft log of this recorder is repaired");
    }
}

/// A recorder with a full disk yields leadership if another voter has free space.
async fn yield_leadership(recorder: &Recorder, store: &Store) {
    let is_full = block_in_place(|| store.refusal().is_some());
    let members = if is_full { recorder.members().await } else { Vec::new() };
    let successors = members.iter().filter(|member| can_take_over(member));
    let least_lag = successors.map(|member| member.behind).min();

    // Without entries and heartbeats, the followers elect another leader.
    let steps_down = least_lag.is_some_and(|lag| lag <= MAX_CAUGHT_UP_LAG);
    recorder.batcher.set_closed(steps_down);
    recorder.raft.runtime_config().heartbeat(!steps_down);

    // A recorder whose log is ahead of all others must stay electable.
    let is_dispensable = least_lag == Some(0);
    recorder.raft.runtime_config().elect(!is_dispensable && recorder.repair.lock().is_none());
}

fn can_take_over(member: &Member) -> bool {
    member.votes && member.answers && !member.here && !member.full
}
