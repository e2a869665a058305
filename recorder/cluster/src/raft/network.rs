//! Sends openraft's RPCs to the other members: AppendEntries, RequestVote and snapshots.
//!
//! Every failure is reported as "unreachable", on which openraft pauses and retries.

use std::collections::HashMap;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{Fatal, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{BasicNode, OptionalSend, Snapshot};
use tidewire_store::Store;
use tokio::sync::oneshot;

use super::log::RaftLog;
use super::{LogId, Types, Vote, entry};
use crate::chunks::Chunks;
use crate::rpc::{Handshaker, Peer, Request, Response};
use crate::snapshot;
use crate::tasks::Tasks;

/// openraft waits this long before it retries an unreachable peer.
const BACKOFF: Duration = Duration::from_millis(200);

type RaftRpcError = RPCError<u64, BasicNode, RaftError<u64>>;

/// Creates a client for each peer.
pub struct Network {
    pub handshaker: Arc<Handshaker>,
    pub store: Arc<Store>,
    pub log: RaftLog,
    pub tasks: Tasks,
    /// Connections are reused: an election has no time for handshakes.
    pub peers: HashMap<u64, Arc<Peer>>,
}

/// openraft's connection to one peer.
pub struct RaftClient {
    node: u64,
    /// The peer's address in the committed membership.
    member_address: String,
    peer: Arc<Peer>,
    handshaker: Arc<Handshaker>,
    store: Arc<Store>,
    log: RaftLog,
    tasks: Tasks,
    pending: Option<PendingAppend>,
}

/// An unanswered AppendEntries. openraft soon retries, and the entries may be large, so the retry
/// waits for this one.
struct PendingAppend {
    vote: Vote,
    /// The entry before the first one that was sent.
    before: Option<LogId>,
    /// The peer has the log up to this entry if it accepts the request.
    last: Option<LogId>,
    response: oneshot::Receiver<io::Result<Response>>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = RaftClient;

    async fn new_client(&mut self, node: u64, member: &BasicNode) -> RaftClient {
        let handshaker = self.handshaker.clone();
        let new_peer = || Arc::new(Peer::new(member.addr.clone(), Some(node), handshaker.clone()));
        let peer = self.peers.entry(node).or_insert_with(new_peer);
        if peer.address != member.addr {
            *peer = new_peer();
        }
        RaftClient {
            node,
            member_address: member.addr.clone(),
            peer: peer.clone(),
            handshaker,
            store: self.store.clone(),
            log: self.log.clone(),
            tasks: self.tasks.clone(),
            pending: None,
        }
    }
}

fn unreachable(error: &io::Error) -> Unreachable {
    Unreachable::new(error)
}

fn last_log_id(rpc: &AppendEntriesRequest<Types>) -> Option<LogId> {
    rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id)
}

impl RaftClient {
    /// The peer at its latest known address.
    fn peer(&mut self) -> Arc<Peer> {
        let address = match self.handshaker.address_changes.lock().get(&self.node) {
            // The peer has restarted at another address, which is not committed yet.
            Some(change) if change.old == self.member_address => change.new.clone(),
            _ => self.member_address.clone(),
        };
        if address != self.peer.address {
            self.peer = Arc::new(Peer::new(address, Some(self.node), self.handshaker.clone()));
        }
        self.peer.clone()
    }

    /// Sends the entries from a task of their own, which outlives openraft's timeout.
    fn send(&mut self, rpc: AppendEntriesRequest<Types>) -> PendingAppend {
        let vote = rpc.vote;
        let before = rpc.prev_log_id;
        let last = last_log_id(&rpc);

        let (reply, response) = oneshot::channel();
        let peer = self.peer();
        tokio::spawn(async move {
            let mut body = Chunks::default();
            for entry in &rpc.entries {
                entry::encode_into(&mut body, entry);
            }
            let commit = rpc.leader_commit;
            let response = peer.call(Request::Append { vote, before, commit }, body).await;
            let _ = reply.send(response);
        });
        PendingAppend { vote, before, last, response }
    }
}

impl RaftNetwork<Types> for RaftClient {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, RaftRpcError> {
        let wanted = last_log_id(&rpc);
        let pending = match self.pending.take() {
            Some(pending) if pending.vote == rpc.vote && pending.before == rpc.prev_log_id => {
                pending
            }
            _ => self.send(rpc),
        };
        let last_sent = pending.last;

        // openraft drops this future on a timeout, and retries. So the request is kept in `self`
        // until its response has come.
        let pending = self.pending.insert(pending);
        let response = (&mut pending.response).await;
        self.pending = None;

        let response = response.unwrap_or_else(|_| Err(io::ErrorKind::ConnectionAborted.into()));
        match response.map_err(|error| unreachable(&error))? {
            // The retry has more entries than the request that it has waited for.
            Response::Append(AppendEntriesResponse::Success) if last_sent < wanted => {
                Ok(AppendEntriesResponse::PartialSuccess(last_sent))
            }
            Response::Append(response) => Ok(response),
            other => Err(unreachable(&other.into_error()).into()),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        _: RPCOption,
    ) -> Result<VoteResponse<u64>, RaftRpcError> {
        let response = self.peer().call(Request::Vote(rpc), Chunks::default()).await;
        match response.map_err(|error| unreachable(&error))? {
            Response::Vote(response) => Ok(response),
            other => Err(unreachable(&other.into_error()).into()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<Types>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<Types, Fatal<u64>>> {
        let peer = self.peer();
        // Replication resumes after the snapshot's last entry, so later ones must not be purged.
        let from = snapshot.meta.last_log_id.map_or(0, |id| id.index);
        let _pinned = self.log.pin(self.node, from);

        let purpose = snapshot::Purpose::CatchUp;
        let sending =
            snapshot::send(&peer, &self.store, &self.log, vote, *snapshot.snapshot, purpose);
        let mut cancel = pin!(cancel);
        let mut sending = pin!(self.tasks.track(sending));
        let sent = tokio::select! {
            closed = &mut cancel => return Err(closed.into()),
            sent = &mut sending => sent,
        };
        match sent.unwrap_or_else(|| Err(io::ErrorKind::Interrupted.into())) {
            Ok(vote) => Ok(SnapshotResponse::new(vote)),
            Err(error) => Err(unreachable(&error).into()),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(BACKOFF))
    }
}
