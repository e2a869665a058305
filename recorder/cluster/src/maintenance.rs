//! Background tasks: snapshots, log purging, and leadership handover on a full disk.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_store::Store;
use tidewire_store::replication::Member;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};

use crate::proposer::Proposer;
use crate::raft::files;
use crate::raft::log::{Log, MAX_CAUGHT_UP_LAG};
use crate::raft::repair::Repair;

const TICK: Duration = Duration::from_millis(500);

/// At most this much is applied again after a crash.
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(5);

/// Exists while the recording has rows from before the cluster began, which no Raft log has.
const UNLOGGED_ROWS: &str = "apart.json";

pub fn mark_unlogged_rows(dir: &Path) -> std::io::Result<()> {
    files::write(&dir.join(UNLOGGED_ROWS), &true)
}

/// No recorder may join while this holds.
pub fn has_unlogged_rows(dir: &Path) -> bool {
    dir.join(UNLOGGED_ROWS).exists()
}

/// Builds snapshots and purges the log before them. A follower that needs purged entries gets a snapshot, which includes the rows
/// from before the cluster.
pub async fn run(proposer: Arc<Proposer>, store: Arc<Store>, log: Log, keep_bytes: u64) {
    let Proposer { raft, dir, .. } = &*proposer;
    let mut has_unlogged = has_unlogged_rows(dir);
    let mut saved = Instant::now();
    loop {
        sleep(TICK).await;
        let now = raft.metrics().borrow().clone();
        if now.running_state.is_err() {
            return;
        }
        store.expect_packed(now.current_leader.is_some_and(|leader| leader != proposer.node_id));
        finish_repair(&proposer, &log, dir);
        yield_leadership(&proposer, &store).await;
        proposer.handshaker.moved.lock().retain(|node, (from, _)| {
            now.membership_config.membership().get_node(node).is_some_and(|it| it.addr == *from)
        });
        let index = |id: Option<openraft::LogId<u64>>| id.map(|id| id.index);
        let (applied, snapshot) = (index(now.last_applied), index(now.snapshot));
        if has_unlogged && now.purged.is_some() {
            has_unlogged = std::fs::remove_file(dir.join(UNLOGGED_ROWS)).is_err();
        }
        let is_due = has_unlogged && snapshot.is_none() || saved.elapsed() >= SNAPSHOT_INTERVAL;
        if applied > snapshot && is_due {
            saved = Instant::now();
            let _ = raft.trigger().snapshot().await;
            continue;
        }
        let old = if has_unlogged { snapshot } else { log.last_expendable(keep_bytes) };
        let reached = now.replication.unwrap_or_default();
        let free = log.purge_limit(|node| index(reached.get(&node).copied().flatten()));
        if let Some(old) =
            old.min(Some(free)).min(snapshot).filter(|old| Some(*old) > index(now.purged))
        {
            let _ = raft.trigger().purge_log(old).await;
        }
    }
}

fn finish_repair(proposer: &Proposer, log: &Log, dir: &Path) {
    let mut repair = proposer.repair.lock();
    if repair.as_ref().is_some_and(|it| it.is_done(log.last())) && Repair::finish(dir).is_ok() {
        *repair = None;
        tracing::warn!("the Raft log of this recorder is repaired");
    }
}

/// A recorder with a full disk yields leadership if another voter has free space.
async fn yield_leadership(proposer: &Proposer, store: &Store) {
    let is_full = block_in_place(|| store.refusal().is_some());
    let others = if is_full { proposer.members().await } else { Vec::new() };
    let able = |behind| {
        let able = |it: &&Member| it.votes && it.answers && !it.here && !it.full;
        others.iter().filter(able).any(|it| it.behind <= behind)
    };
    let aside = able(MAX_CAUGHT_UP_LAG);
    proposer.batcher.close(aside);
    proposer.raft.runtime_config().heartbeat(!aside);
    // A recorder whose log is ahead of all others must stay electable.
    proposer.raft.runtime_config().elect(!able(0) && proposer.repair.lock().is_none());
}
