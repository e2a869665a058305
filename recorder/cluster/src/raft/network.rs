//! openraft's network: its RPCs to a peer.

use std::collections::HashMap;
use std::io;
use std::pin::pin;
use std::sync::Arc;

use openraft::error::{Fatal, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{BasicNode, OptionalSend, Snapshot};
use tidewire_store::Store;
use tokio::sync::oneshot;

use super::log::Log;
use super::{LogId, Types, Vote, entry};
use crate::chunks::Chunks;
use crate::rpc::{Handshaker, Peer, Request, Response};
use crate::snapshot;
use crate::tasks::Tasks;

type Failed = RPCError<u64, BasicNode, RaftError<u64>>;

/// Creates a client for each peer.
pub struct Network {
    pub handshaker: Arc<Handshaker>,
    pub store: Arc<Store>,
    pub log: Log,
    pub tasks: Tasks,
    /// Connections are reused: an election has no time for handshakes.
    pub peers: HashMap<u64, Arc<Peer>>,
}

pub struct RaftClient {
    node: u64,
    /// Its address in the committed membership.
    member_address: String,
    peer: Arc<Peer>,
    handshaker: Arc<Handshaker>,
    store: Arc<Store>,
    log: Log,
    tasks: Tasks,
    pending: Option<Pending>,
}

/// An unanswered AppendEntries. openraft soon retries, and the entries may be large, so the retry waits for this one.
struct Pending {
    vote: Vote,
    before: Option<LogId>,
    last: Option<LogId>,
    response: oneshot::Receiver<io::Result<Response>>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = RaftClient;

    async fn new_client(&mut self, node: u64, member: &BasicNode) -> RaftClient {
        let handshaker = self.handshaker.clone();
        let new = || Arc::new(Peer::new(member.addr.clone(), Some(node), handshaker.clone()));
        let peer = self.peers.entry(node).or_insert_with(new);
        if peer.address != member.addr {
            *peer = new();
        }
        let (peer, member_address) = (peer.clone(), member.addr.clone());
        let (store, log) = (self.store.clone(), self.log.clone());
        let tasks = self.tasks.clone();
        RaftClient { node, member_address, peer, handshaker, store, log, tasks, pending: None }
    }
}

fn unreachable(error: &io::Error) -> Unreachable {
    Unreachable::new(error)
}

impl RaftClient {
    /// The peer at its latest known address.
    fn peer(&mut self) -> Arc<Peer> {
        let moved = self.handshaker.moved.lock().get(&self.node).cloned();
        // The new address is committed later.
        let moved = moved.filter(|(from, _)| *from == self.member_address).map(|(_, to)| to);
        let address = moved.unwrap_or_else(|| self.member_address.clone());
        if address != self.peer.address {
            self.peer = Arc::new(Peer::new(address, Some(self.node), self.handshaker.clone()));
        }
        self.peer.clone()
    }

    fn send(&mut self, rpc: AppendEntriesRequest<Types>) -> Pending {
        let (vote, before) = (rpc.vote, rpc.prev_log_id);
        let last = rpc.entries.last().map(|entry| entry.log_id).or(before);
        let (reply, response) = oneshot::channel();
        let peer = self.peer();
        tokio::spawn(async move {
            let mut body = Chunks::default();
            rpc.entries.iter().for_each(|entry| entry::put(&mut body, entry));
            let commit = rpc.leader_commit;
            let response = peer.call(Request::Append { vote, before, commit }, body).await;
            let _ = reply.send(response);
        });
        Pending { vote, before, last, response }
    }
}

impl RaftNetwork<Types> for RaftClient {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, Failed> {
        let wanted = rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id);
        let same = |sent: &Pending| sent.vote == rpc.vote && sent.before == rpc.prev_log_id;
        let mut pending = match self.pending.take().filter(same) {
            Some(pending) => pending,
            None => self.send(rpc),
        };
        // openraft drops this future on a timeout, and retries.
        let response = {
            let slot = self.pending.insert(pending);
            (&mut slot.response).await
        };
        pending = match self.pending.take() {
            Some(pending) => pending,
            None => return Err(unreachable(&io::ErrorKind::Interrupted.into()).into()),
        };
        let response = response.unwrap_or_else(|_| Err(io::ErrorKind::ConnectionAborted.into()));
        match response.map_err(|error| unreachable(&error))? {
            Response::Append(AppendEntriesResponse::Success) if pending.last < wanted => {
                Ok(AppendEntriesResponse::PartialSuccess(pending.last))
            }
            Response::Append(response) => Ok(response),
            other => Err(unreachable(&other.into_error()).into()),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        _: RPCOption,
    ) -> Result<VoteResponse<u64>, Failed> {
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
        // Replication resumes from there.
        let from = snapshot.meta.last_log_id.map_or(0, |id| id.index);
        let _pinned = self.log.pin(self.node, from);
        let (saved, purpose) = (*snapshot.snapshot, snapshot::Purpose::CatchUp);
        let sent = snapshot::send(&peer, &self.store, &self.log, vote, saved, purpose);
        let sent = self.tasks.track(sent);
        let (mut cancel, mut sent) = (pin!(cancel), pin!(sent));
        tokio::select! {
            closed = &mut cancel => Err(closed.into()),
            sent = &mut sent => match sent.unwrap_or_else(|| Err(io::ErrorKind::Interrupted.into())) {
                Ok(vote) => Ok(SnapshotResponse::new(vote)),
                Err(error) => Err(unreachable(&error).into()),
            },
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(std::time::Duration::from_millis(200)))
    }
}
