//! What openraft sends to another recorder.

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
use crate::link::{Answer, Call, Greeter, Peer};
use crate::pieces::Pieces;
use crate::snapshot;

type Failed = RPCError<u64, BasicNode, RaftError<u64>>;

/// Makes the ways to the others.
pub struct Network {
    pub greeter: Arc<Greeter>,
    pub store: Arc<Store>,
    pub log: Log,
    /// A way that is there is used again: an election has no time for greetings.
    pub peers: HashMap<u64, Arc<Peer>>,
}

/// The way to one of them.
pub struct Way {
    node: u64,
    /// Where it is, as all have agreed.
    place: String,
    peer: Arc<Peer>,
    greeter: Arc<Greeter>,
    store: Arc<Store>,
    log: Log,
    pending: Option<Pending>,
}

/// Entries that were sent and are not answered for. openraft soon asks again, and they may be large.
struct Pending {
    vote: Vote,
    before: Option<LogId>,
    last: Option<LogId>,
    answer: oneshot::Receiver<io::Result<Answer>>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Way;

    async fn new_client(&mut self, node: u64, place: &BasicNode) -> Way {
        let greeter = self.greeter.clone();
        let new = || Arc::new(Peer::new(place.addr.clone(), Some(node), greeter.clone()));
        let peer = self.peers.entry(node).or_insert_with(new);
        if peer.address != place.addr {
            *peer = new();
        }
        let (peer, place) = (peer.clone(), place.addr.clone());
        let (store, log) = (self.store.clone(), self.log.clone());
        Way { node, place, peer, greeter, store, log, pending: None }
    }
}

fn unreachable(error: &io::Error) -> Unreachable {
    Unreachable::new(error)
}

/// An answer to another question, or none for now: openraft waits a little before it asks again.
fn odd(answer: Answer) -> Unreachable {
    let what = match answer {
        Answer::Failed { what } => what,
        other => format!("an answer that does not fit: {other:?}"),
    };
    unreachable(&io::Error::other(what))
}

impl Way {
    /// The other recorder, wherever it is now.
    fn peer(&mut self) -> Arc<Peer> {
        let moved = self.greeter.moved.lock().get(&self.node).cloned();
        // Later they agree on the new address.
        let moved = moved.filter(|(from, _)| *from == self.place).map(|(_, to)| to);
        let address = moved.unwrap_or_else(|| self.place.clone());
        if address != self.peer.address {
            self.peer = Arc::new(Peer::new(address, Some(self.node), self.greeter.clone()));
        }
        self.peer.clone()
    }

    fn send(&mut self, rpc: AppendEntriesRequest<Types>) -> Pending {
        let (vote, before) = (rpc.vote, rpc.prev_log_id);
        let last = rpc.entries.last().map(|entry| entry.log_id).or(before);
        let (tell, answer) = oneshot::channel();
        let peer = self.peer();
        tokio::spawn(async move {
            let mut body = Pieces::default();
            rpc.entries.iter().for_each(|entry| entry::put(&mut body, entry));
            let commit = rpc.leader_commit;
            let answer = peer.call(Call::Append { vote, before, commit }, body).await;
            let _ = tell.send(answer);
        });
        Pending { vote, before, last, answer }
    }
}

impl RaftNetwork<Types> for Way {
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
        // openraft drops this when it has waited long enough, and asks again.
        let answer = {
            let slot = self.pending.insert(pending);
            (&mut slot.answer).await
        };
        pending = match self.pending.take() {
            Some(pending) => pending,
            None => return Err(unreachable(&io::ErrorKind::Interrupted.into()).into()),
        };
        let answer = answer.unwrap_or_else(|_| Err(io::ErrorKind::ConnectionAborted.into()));
        match answer.map_err(|error| unreachable(&error))? {
            Answer::Append(AppendEntriesResponse::Success) if pending.last < wanted => {
                Ok(AppendEntriesResponse::PartialSuccess(pending.last))
            }
            Answer::Append(answer) => Ok(answer),
            other => Err(odd(other).into()),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        _: RPCOption,
    ) -> Result<VoteResponse<u64>, Failed> {
        let answer = self.peer().call(Call::Vote(rpc), Pieces::default()).await;
        match answer.map_err(|error| unreachable(&error))? {
            Answer::Vote(answer) => Ok(answer),
            other => Err(odd(other).into()),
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
        // It goes on from there.
        let from = snapshot.meta.last_log_id.map_or(0, |id| id.index);
        let _hold = self.log.hold(self.node, from);
        let (saved, purpose) = (*snapshot.snapshot, snapshot::Purpose::CatchUp);
        let sent = snapshot::send(&peer, &self.store, &self.log, vote, saved, purpose);
        let (mut cancel, mut sent) = (pin!(cancel), pin!(sent));
        tokio::select! {
            closed = &mut cancel => Err(closed.into()),
            sent = &mut sent => match sent {
                Ok(vote) => Ok(SnapshotResponse::new(vote)),
                Err(error) => Err(unreachable(&error).into()),
            },
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(std::time::Duration::from_millis(200)))
    }
}
