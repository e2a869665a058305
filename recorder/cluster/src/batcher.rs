//! The leader batches commands into one Raft entry, so that they share one disk sync.
//!
//! No command waits for a timer. Only a few batches are in flight at a time, and the commands that
//! queue up meanwhile form the next one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use tidewire_memory::Share;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::command::{Applied, CommandBatch};
use crate::raft::Raft;

/// Several batches are in flight, so that the next one fills while one is written.
const MAX_IN_FLIGHT: usize = 3;

/// A batch of this size takes no further command.
const BATCH_BYTES: usize = 1 << 20;

/// Without a quorum the queue does not drain, so it is bounded.
const QUEUE_MEMORY: Share = Share::one_in(16).at_most(64 << 20);
const MAX_QUEUED_COMMANDS: usize = 1024;

/// The leader's queue of commands.
#[derive(Clone, Debug)]
pub struct Batcher {
    queue: mpsc::Sender<Proposal>,
    /// It has one permit for each KiB of commands that may still be submitted.
    capacity: Arc<Semaphore>,
    /// This is set while another recorder should become leader.
    is_closed: Arc<AtomicBool>,
}

/// A command whose proposer waits for the outcome.
#[derive(Debug)]
struct Proposal {
    command: Bytes,
    reply: oneshot::Sender<Applied>,
    /// The command's part of [`Batcher::capacity`], which is freed with the proposal.
    _permit: OwnedSemaphorePermit,
}

impl Batcher {
    /// Starts the task that writes the batches. It runs until all clones are dropped.
    pub fn start(raft: Raft) -> Self {
        let (queue, receiver) = mpsc::channel(MAX_QUEUED_COMMANDS);
        tokio::spawn(run(raft, receiver));
        Self {
            queue,
            capacity: Arc::new(Semaphore::new(max_queued_kib())),
            is_closed: Arc::default(),
        }
    }

    /// Refuses commands, or accepts them again.
    pub fn set_closed(&self, is_closed: bool) {
        self.is_closed.store(is_closed, Ordering::Release);
    }

    /// Proposes a command and returns when it is applied. `None` if this recorder is not the
    /// leader, or the outcome is unknown.
    pub async fn submit(&self, command: Bytes) -> Option<Applied> {
        if self.is_closed.load(Ordering::Acquire) {
            return None;
        }

        let size_kib = (command.len() / 1024).clamp(1, max_queued_kib()) as u32;
        let permit = self.capacity.clone().acquire_many_owned(size_kib).await.ok()?;

        let (reply, outcome) = oneshot::channel();
        self.queue.send(Proposal { command, reply, _permit: permit }).await.ok()?;
        outcome.await.ok()
    }
}

async fn run(raft: Raft, mut queue: mpsc::Receiver<Proposal>) {
    let in_flight = Arc::new(Semaphore::new(MAX_IN_FLIGHT));
    while let Ok(permit) = in_flight.clone().acquire_owned().await {
        let Some(mut proposals) = next_batch(&mut queue).await else { break };
        // A proposer that has timed out sends its command elsewhere.
        proposals.retain(|proposal| !proposal.reply.is_closed());
        if !proposals.is_empty() {
            tokio::spawn(write_batch(raft.clone(), proposals, permit));
        }
    }
}

/// Waits for a proposal, and adds those that are queued behind it. Returns `None` once the queue is
/// closed.
async fn next_batch(queue: &mut mpsc::Receiver<Proposal>) -> Option<Vec<Proposal>> {
    let first = queue.recv().await?;
    let mut bytes = first.command.len();
    let mut proposals = vec![first];
    while bytes < BATCH_BYTES
        && let Ok(next) = queue.try_recv()
    {
        bytes += next.command.len();
        proposals.push(next);
    }
    Some(proposals)
}

/// Commits the proposals as one entry, and tells each proposer its outcome.
async fn write_batch(raft: Raft, proposals: Vec<Proposal>, _in_flight: OwnedSemaphorePermit) {
    let commands = proposals.iter().map(|proposal| proposal.command.clone()).collect();
    match raft.client_write(CommandBatch::new(commands)).await {
        Ok(written) => {
            for (proposal, applied) in proposals.into_iter().zip(written.data) {
                let _ = proposal.reply.send(applied);
            }
        }
        // The proposers retry, maybe at another leader.
        Err(error) => tracing::debug!(%error, "a proposal failed"),
    }
}

fn max_queued_kib() -> usize {
    (QUEUE_MEMORY.bytes() / 1024).max(1)
}
