//! The leader batches commands into one Raft entry, so that they share one disk sync.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::command::{Applied, CommandBatch};
use crate::raft::Raft;

/// Batches in flight: while one is written, the next one fills.
const MAX_IN_FLIGHT: usize = 3;

/// A batch of this size takes no further command.
const BATCH_BYTES: usize = 1 << 20;

/// Without a quorum the queue does not drain, so it is bounded.
const MAX_QUEUED_KIB: usize = 64 << 10;

/// The leader's queue of commands.
#[derive(Clone, Debug)]
pub struct Batcher {
    commands: mpsc::Sender<Proposal>,
    capacity: Arc<Semaphore>,
    /// Set while another recorder should become leader.
    closed: Arc<AtomicBool>,
}

#[derive(Debug)]
struct Proposal {
    command: Bytes,
    reply: oneshot::Sender<Applied>,
    _permit: OwnedSemaphorePermit,
}

impl Batcher {
    /// Runs until all clones are dropped.
    pub fn open(raft: Raft) -> Self {
        let (commands, next) = mpsc::channel(1024);
        tokio::spawn(run(raft, next));
        Self {
            commands,
            capacity: Arc::new(Semaphore::new(MAX_QUEUED_KIB)),
            closed: Arc::default(),
        }
    }

    /// Refuses commands, or accepts them again.
    pub fn close(&self, is_closed: bool) {
        self.closed.store(is_closed, Ordering::Release);
    }

    /// Proposes a command and returns when it is applied. `None` if this recorder is not the leader, or the outcome is unknown.
    pub async fn submit(&self, command: Bytes) -> Option<Applied> {
        if self.closed.load(Ordering::Acquire) {
            return None;
        }
        let size = (command.len() >> 10).clamp(1, MAX_QUEUED_KIB) as u32;
        let capacity = self.capacity.clone().acquire_many_owned(size).await.ok()?;
        let (reply, done) = oneshot::channel();
        self.commands.send(Proposal { command, reply, _permit: capacity }).await.ok()?;
        done.await.ok()
    }
}

async fn run(raft: Raft, mut commands: mpsc::Receiver<Proposal>) {
    let slots = Arc::new(Semaphore::new(MAX_IN_FLIGHT));
    while let Ok(slot) = slots.clone().acquire_owned().await {
        let Some(first) = commands.recv().await else { break };
        let (mut bytes, mut all) = (first.command.len(), vec![first]);
        while bytes < BATCH_BYTES
            && let Ok(next) = commands.try_recv()
        {
            bytes += next.command.len();
            all.push(next);
        }
        // A proposer that has timed out sends its command elsewhere.
        all.retain(|proposal| !proposal.reply.is_closed());
        if all.is_empty() {
            continue;
        }
        let raft = raft.clone();
        tokio::spawn(async move {
            let _slot = slot;
            let batch =
                CommandBatch::of(all.iter().map(|proposal| proposal.command.clone()).collect());
            match raft.client_write(batch).await {
                Ok(written) => {
                    for (proposal, done) in all.into_iter().zip(written.data) {
                        let _ = proposal.reply.send(done);
                    }
                }
                // The proposers retry, maybe at another leader.
                Err(error) => tracing::debug!(%error, "a proposal failed"),
            }
        });
    }
}
