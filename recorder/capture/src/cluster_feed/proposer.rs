//! The thread that hands a recorder's samples to the cluster's replicated log.
//!
//! A call to the cluster returns only after the commit, and the recorder must go on reading the bus
//! meanwhile. One proposal is under way at a time.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use tidewire_store::StoreError;
use tidewire_store::replication::{Captured, Change, ReplicatedLog};

/// What a recorder asks the cluster to commit: topic registrations, and then samples.
pub(super) struct Proposal {
    pub registrations: Vec<Change>,
    pub batches: Vec<Captured>,
    /// The topics that have samples in `batches`, as indices in the recorder's list.
    pub topics: Vec<usize>,
}

impl Proposal {
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.registrations.is_empty()
    }
}

pub(super) struct FinishedProposal {
    /// The proposal without its batches. After a failure the recorder builds those anew.
    pub proposal: Proposal,
    /// How many of the samples were committed already, or why the proposal has failed.
    pub duplicates: Result<u64, StoreError>,
}

/// The handle of the thread, which ends after this is dropped.
pub(super) struct Proposer {
    proposals: SyncSender<Proposal>,
    finished: Receiver<FinishedProposal>,
    is_busy: bool,
}

impl Proposer {
    pub fn start(log: Arc<dyn ReplicatedLog>) -> io::Result<Self> {
        let (proposal_sender, proposal_receiver) = sync_channel(1);
        let (finished_sender, finished_receiver) = sync_channel(1);
        std::thread::Builder::new()
            .name("tidewire-bring".into())
            .spawn(move || run(&*log, proposal_receiver, &finished_sender))?;
        Ok(Self { proposals: proposal_sender, finished: finished_receiver, is_busy: false })
    }

    /// Whether a proposal was submitted whose result has not been taken yet.
    pub fn is_busy(&self) -> bool {
        self.is_busy
    }

    /// Hands a proposal to the thread, which must not be [busy](Self::is_busy).
    pub fn submit(&mut self, proposal: Proposal) {
        self.is_busy = self.proposals.send(proposal).is_ok();
    }

    pub fn take_finished(&mut self) -> Option<FinishedProposal> {
        let finished = self.finished.try_recv().ok()?;
        self.is_busy = false;
        Some(finished)
    }
}

fn run(
    log: &dyn ReplicatedLog,
    proposals: Receiver<Proposal>,
    finished: &SyncSender<FinishedProposal>,
) {
    for mut proposal in proposals {
        let batches = std::mem::take(&mut proposal.batches);
        let duplicates = commit(log, &proposal.registrations, batches);
        if finished.send(FinishedProposal { proposal, duplicates }).is_err() {
            return;
        }
    }
}

/// Returns once everything is committed, with the number of samples that already were.
fn commit(
    log: &dyn ReplicatedLog,
    registrations: &[Change],
    batches: Vec<Captured>,
) -> Result<u64, StoreError> {
    for registration in registrations {
        log.commit_change(registration.clone())?;
    }

    let mut duplicates = 0;
    for batch in batches {
        duplicates += log.commit_captured(batch)?;
    }
    Ok(duplicates)
}
