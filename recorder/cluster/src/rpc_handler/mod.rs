//! Responds to the RPCs of other recorders. Each request runs in a task of its own.
//!
//! This file dispatches them, and handles those of Raft itself. [`membership`] admits and removes
//! members, and [`snapshot`] receives snapshots.

mod error;
mod membership;
mod snapshot;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use tidewire_store::Store;
use tidewire_store::replication::shards::Service;
use tokio::sync::Mutex;
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::correction::CorrectionChecks;
use crate::gossip::{self, GossipStates};
use crate::heal::HealTransfers;
use crate::proposer::PROPOSAL_TIMEOUT;
use crate::raft::log::RaftLog;
use crate::raft::{LogId, Vote, entry};
use crate::recorder::Recorder;
use crate::rpc::{Handler, LastCorrection, NodeStatus, PROBE_TIMEOUT, Request, Response};
use crate::shards;
use crate::snapshot::IncomingSnapshot;
use crate::volumes::serve::ServedFiles;
use error::RequestError;

/// How long a request waits for a learner, or for this recorder, to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

pub struct RpcHandler {
    recorder: Arc<Recorder>,
    store: Arc<Store>,
    log: RaftLog,
    /// This is held while entries are appended. Further ones are refused meanwhile, since they
    /// would only pile up in memory while the disk is full.
    append_lock: Mutex<()>,
    incoming_snapshot: Mutex<Option<IncomingSnapshot>>,
    /// A snapshot is about to be installed: nothing more may be acknowledged.
    is_closed: AtomicBool,
    served_files: ServedFiles,
    heal_transfers: HealTransfers,
    gossip: GossipStates,
    correction_checks: CorrectionChecks,
}

impl Handler for RpcHandler {
    async fn handle(&self, request: Request, body: Bytes) -> (Response, Bytes) {
        match self.dispatch(request, body).await {
            Ok(response) => response,
            Err(error) => (Response::Failed { what: error.to_string() }, Bytes::new()),
        }
    }

    fn upgrade(&self, service: Service, stream: std::net::TcpStream) {
        if let Some(on_upgrade) = self.recorder.upgrade_handlers.lock().get(&service) {
            on_upgrade(stream);
        }
    }
}

impl RpcHandler {
    pub fn new(
        recorder: Arc<Recorder>,
        store: Arc<Store>,
        log: RaftLog,
        gossip: GossipStates,
    ) -> Self {
        Self {
            recorder,
            store,
            log,
            append_lock: Mutex::default(),
            incoming_snapshot: Mutex::default(),
            is_closed: AtomicBool::new(false),
            served_files: ServedFiles::default(),
            heal_transfers: HealTransfers::default(),
            gossip,
            correction_checks: CorrectionChecks::default(),
        }
    }

    /// Returns the response and its payload.
    async fn dispatch(
        &self,
        request: Request,
        body: Bytes,
    ) -> Result<(Response, Bytes), RequestError> {
        let Self { recorder, store, .. } = self;
        let only_reads = matches!(request, Request::Read { .. } | Request::Gossip { .. });
        if !only_reads && self.is_closed.load(Ordering::Acquire) {
            return Err(RequestError::Restarting);
        }

        let response = match request {
            Request::Read { volume, file, offset, length, size } => {
                let bytes = block_in_place(|| {
                    self.served_files.read(store, volume, file, size, offset, length)
                })?;
                return Ok((Response::Bytes, bytes));
            }
            Request::Gossip { name, known } => {
                let state = block_in_place(|| gossip::serve(&self.gossip, &name, &known))?;
                return Ok((Response::Bytes, state));
            }
            Request::Append { vote, before, commit } => {
                self.append(vote, before, commit, body).await?
            }
            Request::Vote(request) => self.vote(request).await?,
            Request::Propose => self.propose(body).await?,
            Request::Join { node, address } => membership::join(recorder, node, address).await?,
            Request::Leave { address } => membership::leave(recorder, address).await?,
            Request::Status => Response::Status(block_in_place(|| self.status())),
            Request::Heartbeat => self.heartbeat(),
            Request::Flush => self.flush().await?,
            Request::ListVolume { volume, applied_index, exactly } => {
                self.list_volume(volume, applied_index, exactly).await?
            }
            Request::Has { volumes } => {
                let volumes = block_in_place(|| recorder.confirm_volumes(store, &volumes));
                Response::Has { volumes }
            }
            Request::ShipFiles(shipment) => {
                let taken = recorder.shipping.accept(recorder, store, *shipment, body).await?;
                Response::Shipped { taken }
            }
            Request::Heal { node, address } => {
                self.heal_transfers.poll(recorder, store, &self.log, node, address).await?;
                Response::Bytes
            }
            Request::Checksum { round, step } => {
                let response = block_in_place(|| {
                    recorder.checksums.respond(store, &recorder.volumes, round, step)
                })?;
                Response::Checksum(response)
            }
            Request::CheckCorrection(request) => {
                recorder.catch_up_briefly().await;
                Response::Checked(self.correction_checks.poll(recorder, store, *request).await)
            }
            Request::Group { group, request } => {
                Response::Group(shards::respond(recorder, group, *request, body).await?.into())
            }
            Request::BeginSnapshot { vote, number, bytes } => {
                self.begin_snapshot(vote, number, bytes).await?
            }
            Request::SnapshotChunk { vote, number, file } => {
                self.append_to_snapshot(number, file, &body).await?;
                Response::Accepted { vote }
            }
            Request::EndSnapshot { vote, number, saved, purpose } => {
                self.end_snapshot(vote, number, saved, purpose).await?
            }
            Request::Upgrade | Request::UpgradeTo { .. } => return Err(RequestError::LateUpgrade),
        };
        Ok((response, Bytes::new()))
    }

    async fn append(
        &self,
        vote: Vote,
        prev_log_id: Option<LogId>,
        leader_commit: Option<LogId>,
        mut body: Bytes,
    ) -> Result<Response, RequestError> {
        let _appending = self.append_lock.try_lock().map_err(|_| RequestError::StillAppending)?;

        let mut entries = Vec::new();
        while !body.is_empty() {
            let decoded = entry::decode_next(&mut body).ok_or(RequestError::DamagedEntries)?;
            entries.push(decoded?);
        }

        let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
        let response = self.recorder.raft.append_entries(request).await.map_err(Box::new)?;
        Ok(Response::Append(response))
    }

    async fn vote(&self, request: VoteRequest<u64>) -> Result<Response, RequestError> {
        if let Some(repair) = &*self.recorder.repair.lock()
            && !repair.admits(request.last_log_id)
        {
            return Err(RequestError::LogUnderRepair);
        }
        let response = self.recorder.raft.vote(request).await.map_err(Box::new)?;
        Ok(Response::Vote(response))
    }

    async fn propose(&self, command: Bytes) -> Result<Response, RequestError> {
        // After this timeout the proposer has given up.
        match timeout(PROPOSAL_TIMEOUT, self.recorder.submit_as_leader(command)).await {
            Ok(Some(applied)) => Ok(Response::Applied(applied)),
            Ok(None) | Err(_) => Err(RequestError::NotLeader),
        }
    }

    fn heartbeat(&self) -> Response {
        let bus_id = self.recorder.bus_id().unwrap_or_default();
        let dead_peers = self.recorder.dead_peers.lock().iter().cloned().collect();
        Response::Alive { bus_id, dead_peers }
    }

    /// Catches up with the leader and syncs the store, for a backup of its files.
    async fn flush(&self) -> Result<Response, RequestError> {
        let last = self.recorder.leader_last_index().await.ok_or(RequestError::NoLeader)?;
        let has_caught_up = self.recorder.wait_applied(last, CATCH_UP_TIMEOUT).await.is_some();
        block_in_place(|| self.store.sync())?;
        if has_caught_up { Ok(Response::Bytes) } else { Err(RequestError::Lagging) }
    }

    async fn list_volume(
        &self,
        volume: u64,
        required_index: u64,
        exactly: Option<LastCorrection>,
    ) -> Result<Response, RequestError> {
        let applied = self.recorder.wait_applied(required_index, PROBE_TIMEOUT).await;
        let applied_index = applied.ok_or(RequestError::NotApplied)?;
        let items = block_in_place(|| self.served_files.list(&self.store, volume))?;
        // IMPORTANT: corrections are looked at after the files, which may have had one meanwhile.
        let last_correction = Some(self.recorder.volumes.last_correction.load(Ordering::Acquire));
        if items.is_some()
            && let Some(wanted) = exactly
            && block_in_place(|| LastCorrection::of(self.store.dir()))? != wanted
        {
            return Err(RequestError::OtherCorrection);
        }
        Ok(Response::VolumeFiles { items, applied_index, last_correction })
    }

    fn status(&self) -> NodeStatus {
        let Self { recorder, store, .. } = self;
        // The status is polled every few seconds, so idle files need no timer of their own.
        self.served_files.close_idle();

        let stats = store.stats();
        let full = store.refusal().is_some();
        let volumes = store.volumes();
        let assigned = volumes.iter().filter(|state| recorder.is_replica(state.volume.id));
        let moving = volumes.iter().filter(|state| recorder.is_moving(state));
        let metrics = recorder.raft.metrics().borrow().clone();
        NodeStatus {
            applied: metrics.last_applied.map_or(0, |id| id.index),
            last: metrics.last_log_index.unwrap_or(0),
            full,
            http: recorder.handshaker.http.clone(),
            bytes_on_disk: stats.bytes_on_disk,
            free: store.free_bytes(),
            volumes: Some(assigned.count() as u64),
            moving: moving.count() as u64,
            damaged: store.damage().len() as u64,
            is_failing: !store.activity().failures().is_empty(),
            records: Some(recorder.shard_state.records),
            time: Some(store.steady_now()),
            corrects: true,
            rewrites_needed_after: Some(recorder.rewrites_needed_after()),
            restorable_volumes: recorder.restorable_volumes(),
        }
    }
}
