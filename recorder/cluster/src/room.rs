//! What a recorder does for the others.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::raft::AppendEntriesRequest;
use openraft::{BasicNode, ChangeMembers, CommittedLeaderId};
use tidewire_store::volumes::VolumeState;
use tidewire_store::{Store, StoreStats};
use tokio::sync::Mutex;
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::gossip::{self, States};
use crate::heal::Transfers;
use crate::keeper;
use crate::link::{Answer, Call, Peer, Serve};
use crate::raft::log::{Log, NEAR};
use crate::raft::saved::Saved;
use crate::raft::{Vote, entry};
use crate::snapshot::{Incoming, Purpose};
use crate::voice::{PATIENCE, SOON, Voice};
use crate::volumes::lend::Shelf;

/// How long a recorder that joins may take to catch up before it has to ask again.
const CATCH_UP: Duration = Duration::from_secs(5);

/// Answers the others.
pub struct Room {
    voice: Arc<Voice>,
    store: Arc<Store>,
    log: Log,
    dir: PathBuf,
    /// Entries that are being written. More would only wait in memory while the disk is full.
    writing: Mutex<()>,
    /// A whole recording that comes.
    incoming: Mutex<Option<Incoming>>,
    /// It is about to take the place of the own one: nothing more is promised to anybody.
    closed: AtomicBool,
    /// This recorder has to start again.
    replaced: Arc<AtomicBool>,
    /// Files that others read.
    shelf: Shelf,
    transfers: Transfers,
    gossip: States,
}

impl Room {
    pub fn new(
        voice: Arc<Voice>,
        store: Arc<Store>,
        log: Log,
        dir: PathBuf,
        replaced: Arc<AtomicBool>,
        gossip: States,
    ) -> Self {
        let (writing, incoming, closed, shelf, transfers) = Default::default();
        Self {
            voice,
            store,
            log,
            dir,
            writing,
            incoming,
            closed,
            replaced,
            shelf,
            transfers,
            gossip,
        }
    }

    /// An answer with the bytes behind it.
    async fn give(&self, call: Call, body: Bytes) -> Result<(Answer, Bytes), String> {
        let bytes = match call {
            Call::Read { volume, file, offset, length } => {
                block_in_place(|| self.shelf.read(&self.store, volume, file, offset, length))
            }
            Call::Gossip { name, known } => {
                block_in_place(|| gossip::serve(&self.gossip, &name, &known))
            }
            call => return self.take(call, body).await.map(|answer| (answer, Bytes::new())),
        };
        Ok((Answer::Bytes, bytes?))
    }

    async fn take(&self, call: Call, body: Bytes) -> Result<Answer, String> {
        let raft = &self.voice.raft;
        let text = |error: &dyn std::fmt::Display| error.to_string();
        if self.closed.load(Ordering::Acquire) {
            return Err("this recorder is about to start again".into());
        }
        match call {
            Call::Append { vote, before, commit } => {
                let turn = self.writing.try_lock();
                let _turn = turn.map_err(|_| "it still writes what came before")?;
                let (mut body, mut entries) = (body, Vec::new());
                while !body.is_empty() {
                    entries
                        .push(entry::get(&mut body).ok_or("entries were damaged on their way")??);
                }
                let request = AppendEntriesRequest {
                    vote,
                    prev_log_id: before,
                    entries,
                    leader_commit: commit,
                };
                raft.append_entries(request).await.map(Answer::Append).map_err(|error| text(&error))
            }
            Call::Vote(request) => {
                if self
                    .voice
                    .repair
                    .lock()
                    .as_ref()
                    .is_some_and(|it| !it.admits(request.last_log_id))
                {
                    return Err("this recorder does not vote until its log is repaired".into());
                }
                raft.vote(request).await.map(Answer::Vote).map_err(|error| text(&error))
            }
            Call::Order => {
                // Later nobody waits for it any more.
                let done = timeout(PATIENCE, self.voice.desk.take(body)).await;
                done.ok()
                    .flatten()
                    .map(Answer::Done)
                    .ok_or_else(|| "this recorder does not lead".into())
            }
            Call::Join { node, address } => self.join(node, address).await,
            Call::Leave { address } => self.leave(address).await,
            Call::Tell => {
                self.shelf.tidy();
                let (stats, refusal, own) = block_in_place(|| {
                    (self.store.stats(), self.store.refusal(), self.store.volumes())
                });
                let keeps = |own: &&VolumeState| {
                    self.voice.held.placement.read().keeps(own.volume.id, self.voice.me)
                };
                let volumes = own.iter().filter(keeps).count() as u64;
                let moving = own.iter().filter(|own| own.volume.away.is_none() != keeps(own));
                let (moving, free) = (moving.count() as u64, self.store.free_bytes());
                let StoreStats { bytes_on_disk, .. } = stats;
                let http = self.voice.greeter.http.clone();
                let known = raft.metrics().borrow().clone();
                let applied = known.last_applied.map_or(0, |id| id.index);
                let last = known.last_log_index.unwrap_or(0);
                Ok(Answer::Told {
                    applied,
                    last,
                    full: refusal.is_some(),
                    http,
                    bytes_on_disk,
                    free,
                    volumes: Some(volumes),
                    moving,
                    damaged: block_in_place(|| self.store.damage()).len() as u64,
                })
            }
            Call::Live => {
                let called = self.voice.called.lock().as_ref().map(|(called, _)| called.clone());
                let mourned = self.voice.mourned.lock().iter().cloned().collect();
                Ok(Answer::Lives { called: called.unwrap_or_default(), mourned })
            }
            Call::Lend { volume, reached } => {
                let mut now = self.voice.reached.clone();
                let there = timeout(SOON, now.wait_for(|now| *now >= reached)).await;
                let reached = there.ok().and_then(Result::ok).map(|now| *now);
                let reached = reached.ok_or("it has not come so far yet")?;
                let items = block_in_place(|| self.shelf.lend(&self.store, volume))?;
                Ok(Answer::Lent { items, reached })
            }
            Call::Has { volumes } => {
                let volumes = block_in_place(|| self.voice.has(&self.store, &volumes));
                Ok(Answer::Has { volumes })
            }
            Call::Packed(offer) => {
                self.voice.packs.take(&self.voice, &self.store, *offer, body).await
            }
            Call::Heal { node, address } => {
                self.transfers.poll(&self.voice, &self.store, &self.log, node, address).await?;
                Ok(Answer::Bytes)
            }
            Call::Flush => {
                let last = self.voice.leaders_last().await.ok_or("the cluster has no leader")?;
                let mut now = self.voice.reached.clone();
                let there = timeout(CATCH_UP, now.wait_for(|now| *now >= last)).await.is_ok();
                block_in_place(|| self.store.sync()).map_err(|error| text(&error))?;
                there.then_some(Answer::Bytes).ok_or_else(|| "it is behind the others".into())
            }
            Call::Read { .. } | Call::Gossip { .. } => Err("its answer has bytes".into()),
            Call::Visit => Err("only a new connection can be for something else".into()),
            Call::Begin { vote, number, bytes } => {
                let own = raft.with_raft_state(|state| *state.vote_ref()).await;
                let own = own.map_err(|error| text(&error))?;
                if own > vote {
                    return Ok(Answer::Taken { vote: own });
                }
                // IMPORTANT: what is left of an earlier one must not end in its folder.
                let mut incoming = self.incoming.lock().await;
                *incoming = None;
                if let Some(free) = self.store.free_bytes().filter(|free| *free < bytes) {
                    let what = format!(
                        "the disk has no room for all files of another recorder: {bytes} bytes are needed, {free} are free"
                    );
                    let known = self.voice.refused.lock().replace(what.clone());
                    if known.as_ref() != Some(&what) {
                        tracing::warn!("this recorder cannot catch up: {what}");
                    }
                    return Err(what);
                }
                let begun = block_in_place(|| Incoming::begin(&self.dir, vote, number));
                *incoming = Some(begun.map_err(|error| text(&error))?);
                Ok(Answer::Taken { vote })
            }
            Call::Piece { vote, number, file } => {
                let mut slot = self.incoming.lock().await;
                let incoming = slot.as_mut().filter(|incoming| incoming.number == number);
                let incoming = incoming.ok_or("another recording comes")?;
                let taken = block_in_place(|| incoming.take(file, &body));
                if taken.is_err() {
                    // It gives its room back.
                    *slot = None;
                }
                taken.map_err(|error| text(&error))?;
                Ok(Answer::Taken { vote })
            }
            Call::End { vote, number, saved, purpose } => {
                if purpose == Purpose::Heal {
                    let (mut now, last) =
                        (self.voice.reached.clone(), saved.applied.map_or(0, |id| id.index));
                    let _ = timeout(CATCH_UP, now.wait_for(|now| *now >= last)).await;
                }
                let mut incoming = self.incoming.lock().await;
                let incoming = incoming.take_if(|incoming| incoming.number == number);
                let incoming = incoming.ok_or("another recording comes")?;
                self.closed.store(true, Ordering::Release);
                // Entries that were let in before that.
                let _turn = self.writing.lock().await;
                let taken = self.take_over(vote, incoming, *saved, purpose).await;
                if !matches!(taken, Ok(None)) {
                    self.closed.store(false, Ordering::Release);
                }
                Ok(Answer::Taken { vote: taken?.unwrap_or(vote) })
            }
        }
    }

    /// Lets a recording take the place of the own one. Nothing that this recorder has promised may be missing in it: then
    /// the own one stays, and the vote that counts here comes back.
    async fn take_over(
        &self,
        vote: Vote,
        incoming: Incoming,
        saved: Saved,
        purpose: Purpose,
    ) -> Result<Option<Vote>, String> {
        let text = |error: &dyn std::fmt::Display| error.to_string();
        let raft = &self.voice.raft;
        // What came before this is answered: nothing changes any more.
        let own = raft.with_raft_state(|state| *state.vote_ref()).await;
        let own = own.map_err(|error| text(&error))?;
        let applied = raft.metrics().borrow().last_applied;
        // Of the same leader it has more than it gets.
        let more = self.log.last().filter(|last| last.leader_id == CommittedLeaderId::from(vote));
        let fits = match purpose {
            Purpose::CatchUp => own <= vote && applied.max(more) < saved.applied,
            // The own log brings it up to date.
            Purpose::Heal => {
                (self.log.purged()..=self.log.last()).contains(&saved.applied)
                    && saved.applied.map_or(0, |id| id.index) <= *self.voice.reached.borrow()
            }
        };
        if !fits {
            return Ok(Some(own));
        }
        block_in_place(|| incoming.end(saved, purpose)).map_err(|error| text(&error))?;
        self.replaced.store(true, Ordering::Release);
        let raft = raft.clone();
        tokio::spawn(async move { raft.shutdown().await });
        Ok(None)
    }

    /// Goes on without whoever was at an address.
    async fn leave(&self, address: String) -> Result<Answer, String> {
        let text = |error: &dyn std::fmt::Display| error.to_string();
        let (leader, place) = self.voice.leader().ok_or("nobody leads now")?;
        if leader != self.voice.me {
            let leader = self.voice.peer(&place);
            let answer = leader.call(Call::Leave { address }, Bytes::new()).await;
            return answer.map_err(|error| text(&error));
        }
        self.forget(&address, leader).await?;
        Ok(Answer::Left)
    }

    /// Takes all out that are said to be at an address, but for one.
    async fn forget(&self, address: &str, but: u64) -> Result<(), String> {
        let raft = &self.voice.raft;
        let known = raft.metrics().borrow().membership_config.clone();
        let known = known.membership();
        let there = known.nodes().filter(|(id, node)| **id != but && node.addr == address);
        let voters: BTreeSet<u64> = known.voter_ids().collect();
        let (gone, learners): (BTreeSet<u64>, BTreeSet<u64>) =
            there.map(|(id, _)| *id).partition(|id| voters.contains(id));
        let failed = |error: &dyn std::fmt::Display| error.to_string();
        if !gone.is_empty() {
            let change = ChangeMembers::RemoveVoters(gone);
            raft.change_membership(change, false).await.map_err(|error| failed(&error))?;
        }
        if !learners.is_empty() {
            let change = ChangeMembers::RemoveNodes(learners);
            raft.change_membership(change, false).await.map_err(|error| failed(&error))?;
        }
        Ok(())
    }

    /// Takes a recorder into the cluster: it listens first, and counts once it has caught up.
    async fn join(&self, node: u64, address: String) -> Result<Answer, String> {
        let text = |error: &dyn std::fmt::Display| error.to_string();
        let raft = &self.voice.raft;
        let known = raft.metrics().borrow().membership_config.clone();
        let there = known.membership().get_node(&node).map(|node| node.addr.clone());
        let known_as = places(&address).await;
        // Where most have to answer before anything changes, it has to be found before that.
        if let Some(there) = there.clone().filter(|there| *there != address) {
            // One machine may have a name and a number.
            let same = places(&there).await.iter().any(|place| known_as.contains(place));
            let peer = Peer::new(there.clone(), Some(node), self.voice.greeter.clone());
            let answer = timeout(SOON, peer.call(Call::Tell, Bytes::new())).await;
            if !same && matches!(answer, Ok(Ok(_))) {
                return Err(format!(
                    "its folder is a copy of that of the recorder at {there}: join with a new one"
                ));
            }
            self.voice.greeter.moved.lock().insert(node, (there, address.clone()));
        }
        let (leader, place) = self.voice.leader().ok_or("nobody leads now")?;
        if leader != self.voice.me {
            let leader = self.voice.peer(&place);
            let answer = leader.call(Call::Join { node, address }, Bytes::new()).await;
            return answer.map_err(|error| text(&error));
        }
        if keeper::is_apart(&self.dir) {
            return Err("it has rows from before the cluster, and is about to share them".into());
        }
        let new = BasicNode::new(&address);
        match there {
            None => {
                raft.add_learner(node, new, false).await.map_err(|error| text(&error))?;
            }
            Some(there) if there != address => {
                let change = ChangeMembers::SetNodes([(node, new)].into());
                raft.change_membership(change, true).await.map_err(|error| text(&error))?;
            }
            Some(_) => {}
        }
        if !known.membership().voter_ids().any(|voter| voter == node) {
            let wait = raft.wait(Some(CATCH_UP));
            let near = wait.metrics(
                |now| {
                    let all = now.replication.as_ref();
                    let has = all.and_then(|all| all.get(&node).copied().flatten());
                    has.is_some_and(|has| has.index + NEAR >= now.last_log_index.unwrap_or(0))
                },
                "a recorder that joins catches up",
            );
            near.await.map_err(|_| "it is still catching up")?;
            let change = ChangeMembers::AddVoterIds([node].into());
            raft.change_membership(change, true).await.map_err(|error| text(&error))?;
        }
        // One that has lost its disk comes back as another one. At its address there is nobody else.
        self.forget(&address, node).await?;
        let now = raft.metrics().borrow().membership_config.clone();
        if now.membership().get_joint_config().len() > 1 {
            // An earlier leader has died in the middle of a change.
            let rest = ChangeMembers::AddVoterIds(BTreeSet::new());
            raft.change_membership(rest, false).await.map_err(|error| text(&error))?;
        }
        Ok(Answer::Joined)
    }
}

/// What a text means as an address.
async fn places(address: &str) -> Vec<SocketAddr> {
    tokio::net::lookup_host(address).await.map(Iterator::collect).unwrap_or_default()
}

impl Serve for Room {
    async fn answer(&self, call: Call, body: Bytes) -> (Answer, Bytes) {
        let plain = |what: String| match what.contains("undergoing a configuration change") {
            true => "another recorder is about to join or leave".into(),
            false => what,
        };
        let failed = |what| (Answer::Failed { what: plain(what) }, Bytes::new());
        self.give(call, body).await.unwrap_or_else(failed)
    }

    fn receive(&self, visit: std::net::TcpStream) {
        if let Some(host) = &*self.voice.host.lock() {
            host(visit);
        }
    }
}
