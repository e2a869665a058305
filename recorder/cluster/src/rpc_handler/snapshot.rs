//! Handles the three requests by which a snapshot arrives: its beginning, its chunks, and its end.
//!
//! A snapshot is a whole recording, which cannot replace the one that is open. So it is only
//! *staged* here. Raft then stops, and the recorder installs the snapshot when it restarts.
//!
//! One snapshot is received at a time, and `number` identifies its transfer. A response with a
//! higher vote than the sender's tells the sender that it no longer leads.

use std::sync::atomic::Ordering;

use openraft::CommittedLeaderId;
use tokio::task::block_in_place;

use super::{CATCH_UP_TIMEOUT, RequestError, RpcHandler};
use crate::raft::Vote;
use crate::raft::applied::AppliedState;
use crate::rpc::Response;
use crate::snapshot::{IncomingSnapshot, Purpose};

enum StagingOutcome {
    Staged,
    /// The snapshot does not fit this recorder's log, so the recording stays.
    Declined {
        own_vote: Vote,
    },
}

impl RpcHandler {
    pub(super) async fn begin_snapshot(
        &self,
        vote: Vote,
        number: u64,
        bytes: u64,
    ) -> Result<Response, RequestError> {
        let own_vote = self.own_vote().await?;
        if own_vote > vote {
            return Ok(Response::Accepted { vote: own_vote });
        }

        // IMPORTANT: drop an earlier transfer first, so that its clean-up does not remove this
        // one's folder.
        let mut incoming = self.incoming_snapshot.lock().await;
        *incoming = None;

        self.require_space(bytes)?;
        let begun = block_in_place(|| IncomingSnapshot::begin(&self.recorder.dir, vote, number))?;
        *incoming = Some(begun);
        Ok(Response::Accepted { vote })
    }

    /// Fails if the disk cannot hold a snapshot, and makes that known to this recorder's operator.
    fn require_space(&self, needed: u64) -> Result<(), RequestError> {
        let Some(free) = self.store.free_bytes().filter(|free| *free < needed) else {
            return Ok(());
        };

        let error = RequestError::NoSpace { needed, free };
        let problem = error.to_string();
        let previous = self.recorder.join_problem.lock().replace(problem.clone());
        if previous.as_ref() != Some(&problem) {
            tracing::warn!("this recorder cannot catch up: {problem}");
        }
        Err(error)
    }

    pub(super) async fn append_to_snapshot(
        &self,
        number: u64,
        file: String,
        chunk: &[u8],
    ) -> Result<(), RequestError> {
        let mut slot = self.incoming_snapshot.lock().await;
        let Some(incoming) = slot.as_mut().filter(|incoming| incoming.number == number) else {
            return Err(RequestError::OtherSnapshot);
        };
        if let Err(error) = block_in_place(|| incoming.append(file, chunk)) {
            // Dropping the transfer frees its disk space.
            *slot = None;
            return Err(error.into());
        }
        Ok(())
    }

    pub(super) async fn end_snapshot(
        &self,
        vote: Vote,
        number: u64,
        state: Box<AppliedState>,
        purpose: Purpose,
    ) -> Result<Response, RequestError> {
        if purpose == Purpose::Heal {
            self.recorder.wait_applied(state.applied_index(), CATCH_UP_TIMEOUT).await;
        }
        let mut slot = self.incoming_snapshot.lock().await;
        let Some(incoming) = slot.take_if(|incoming| incoming.number == number) else {
            return Err(RequestError::OtherSnapshot);
        };

        // The flag keeps new appends out, and the lock waits for those that were admitted before.
        self.is_closed.store(true, Ordering::Release);
        let _appending = self.append_lock.lock().await;

        let outcome = self.stage_snapshot(vote, incoming, *state, purpose).await;
        if !matches!(outcome, Ok(StagingOutcome::Staged)) {
            self.is_closed.store(false, Ordering::Release);
        }
        match outcome? {
            StagingOutcome::Staged => Ok(Response::Accepted { vote }),
            StagingOutcome::Declined { own_vote } => Ok(Response::Accepted { vote: own_vote }),
        }
    }

    /// Stages a snapshot and stops Raft, unless the snapshot lacks something that this recorder has
    /// acknowledged.
    async fn stage_snapshot(
        &self,
        vote: Vote,
        incoming: IncomingSnapshot,
        state: AppliedState,
        purpose: Purpose,
    ) -> Result<StagingOutcome, RequestError> {
        let raft = &self.recorder.raft;
        // Earlier requests are done, so this state is final.
        let own_vote = self.own_vote().await?;
        let applied = raft.metrics().borrow().last_applied;
        // Entries from the same leader may go beyond the snapshot.
        let last_from_sender =
            self.log.last().filter(|last| last.leader_id == CommittedLeaderId::from(vote));
        let fits = match purpose {
            Purpose::CatchUp => own_vote <= vote && applied.max(last_from_sender) < state.applied,
            // This recorder's log covers everything after the snapshot.
            Purpose::Heal => {
                (self.log.purged()..=self.log.last()).contains(&state.applied)
                    && state.applied_index() <= *self.recorder.applied_index.borrow()
            }
        };
        if !fits {
            return Ok(StagingOutcome::Declined { own_vote });
        }

        let has_unapplied_entry = self.recorder.unapplied.check_after(0).is_err();
        block_in_place(|| incoming.end(state, purpose, has_unapplied_entry))?;
        self.recorder.is_replaced.store(true, Ordering::Release);
        let raft = raft.clone();
        tokio::spawn(async move { raft.shutdown().await });
        Ok(StagingOutcome::Staged)
    }

    async fn own_vote(&self) -> Result<Vote, Box<openraft::error::Fatal<u64>>> {
        self.recorder.raft.with_raft_state(|state| *state.vote_ref()).await.map_err(Box::new)
    }
}
