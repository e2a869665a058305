//! The leader's part in comparing the replicas: it runs a round now and then, and whenever a user
//! asks for one. A round for which no user waits is *routine*.
//!
//! 1. The leader announces the round. The responses give its *scope*: the data that all must have.
//! 2. It commits an order, at which each replica starts to compute its checksums.
//! 3. It collects the checksums, and tells each replica whether it agrees with the majority.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_store::replication::checksum::{
    Checksum, Comparison, Floors, GroupComparison, PartChecksums, Scope,
};
use tidewire_store::volumes::VolumeState;
use tokio::sync::Notify;
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};

use super::parts::{self, PartVerdicts, PartsByReplica, VolumeFacts};
use super::schedule::{self, MIN_REST};
use super::verdict::{self, ChecksumsByReplica, ReplicaVerdict};
use super::{ChecksumError, ChecksumOrder, ChecksumRequest, ChecksumResponse};
use crate::command::CommandHeader;
use crate::identity::random_id;
use crate::recorder::Recorder;
use crate::rpc::{Request, Response};

/// A replica that is still computing is asked again after this fraction of the time so far, within
/// the bounds below.
const POLL_FRACTION: u32 = 20;
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Beyond this many requests, the oldest is forgotten.
const MAX_REQUESTS: usize = 32;

/// The latest requests of users, each with its result once a round has run since it came.
#[derive(Default)]
pub struct ComparisonRequests {
    latest: Mutex<VecDeque<ComparisonRequest>>,
    arrived: Notify,
}

struct ComparisonRequest {
    id: u64,
    result: Option<GroupComparison>,
}

impl ComparisonRequests {
    /// Adds a request unless it is known, and returns its result.
    pub fn poll(&self, id: u64) -> Option<GroupComparison> {
        let mut latest = self.latest.lock();
        if let Some(request) = latest.iter().find(|request| request.id == id) {
            return request.result.clone();
        }

        if latest.len() == MAX_REQUESTS {
            latest.pop_front();
        }
        latest.push_back(ComparisonRequest { id, result: None });
        self.arrived.notify_one();
        None
    }

    fn unanswered(&self) -> Vec<u64> {
        let latest = self.latest.lock();
        latest.iter().filter(|request| request.result.is_none()).map(|request| request.id).collect()
    }

    fn answer(&self, ids: &[u64], comparison: &GroupComparison) {
        for request in self.latest.lock().iter_mut() {
            if ids.contains(&request.id) {
                request.result = Some(comparison.clone());
            }
        }
    }
}

/// Runs rounds for as long as the cluster runs.
pub async fn run(recorder: Arc<Recorder>) {
    let requests = &recorder.comparison_requests;
    let mut resting_since = Instant::now();
    let mut last_round = Duration::ZERO;
    loop {
        let _ = timeout(MIN_REST, requests.arrived.notified()).await;
        // A request that comes during the round waits for the next one.
        let unanswered = requests.unanswered();
        let is_routine = unanswered.is_empty();
        if is_routine && !is_routine_round_due(&recorder, resting_since, last_round).await {
            continue;
        }

        let began = Instant::now();
        let outcome = run_round(&recorder, is_routine).await;
        let mut result = outcome.unwrap_or_else(|problem| {
            Comparison { problems: vec![problem.to_string()], ..Comparison::default() }.into()
        });
        result.comparison.group = recorder.group_name().unwrap_or_default();
        requests.answer(&unanswered, &result);

        last_round = began.elapsed();
        resting_since = Instant::now();
    }
}

async fn is_routine_round_due(
    recorder: &Recorder,
    resting_since: Instant,
    last_round: Duration,
) -> bool {
    if !recorder.is_leader() || recorder.voter_addresses().len() < 2 {
        return false;
    }
    let Ok(store) = recorder.open_store() else { return false };
    // The size comes from a walk over the recording's folder.
    let Ok(stats) = spawn_blocking(move || store.stats()).await else { return false };
    resting_since.elapsed() >= schedule::rest(last_round, stats.bytes_on_disk)
}

async fn run_round(
    recorder: &Recorder,
    is_routine: bool,
) -> Result<GroupComparison, ChecksumError> {
    let mut round = ChecksumRound { recorder, number: random_id(), problems: Vec::new() };
    let voters = recorder.voter_addresses();
    let (announced, scope) = round.announce(&voters).await?;

    let order = ChecksumOrder { round: round.number, scope: scope.clone(), is_routine };
    let header = CommandHeader { checksum: Some(order.into()), ..CommandHeader::default() };
    recorder.submit(header, Vec::new()).await?;

    let (collected, collected_parts) = round.collect_all(announced).await;
    let mut result = verdict::compare(&collected, voters.len(), &scope);
    let mut verdicts = BTreeMap::new();
    for address in collected.keys() {
        verdicts
            .insert(address.clone(), ReplicaVerdict::on(address, &result.comparison.differences));
    }

    let store = recorder.open_store()?;
    let states = block_in_place(|| store.volumes());
    let volumes = volume_facts(recorder, &states, voters.len(), &scope);
    let part_verdicts =
        parts::compare(&collected_parts, &volumes, voters.len(), &scope, &mut result);
    round.send_verdicts(verdicts, part_verdicts).await;

    let has_all_parts = collected_parts.len() == collected.len()
        && states.last().is_some_and(|newest| scope.start <= newest.volume.until);
    result.comparison.from_ns = (scope.start > i64::MIN && !has_all_parts).then_some(scope.start);
    result.comparison.problems = round.problems;
    result.comparison.problems.extend(parts::tier_failures(&collected_parts));
    Ok(result)
}

fn volume_facts(
    recorder: &Recorder,
    states: &[VolumeState],
    voters: usize,
    scope: &Scope,
) -> BTreeMap<u64, VolumeFacts> {
    let placement = recorder.volumes.placement.read();
    let mut facts = BTreeMap::new();
    for VolumeState { volume, content, .. } in states {
        let copies =
            placement.volumes.get(&volume.id).map_or(voters, |placed| placed.replicas.len());
        let old_rows = if content.first < scope.start { content.rows + content.samples } else { 0 };
        facts.insert(volume.id, VolumeFacts { copies, old_rows });
    }
    facts
}

struct ChecksumRound<'a> {
    recorder: &'a Recorder,
    number: u64,
    /// Why some replicas are not compared.
    problems: Vec<String>,
}

impl ChecksumRound<'_> {
    async fn ask(
        &self,
        address: &str,
        step: ChecksumRequest,
    ) -> Result<ChecksumResponse, ChecksumError> {
        let request = Request::Checksum { round: self.number, step };
        match self.recorder.peer(address).request(request).await {
            Ok(Response::Checksum(response)) => Ok(response),
            other => Err(Response::error_of(other).into()),
        }
    }

    fn leave_out(&mut self, address: &str, why: &ChecksumError) {
        self.problems.push(format!("{address} was not compared: {why}"));
    }

    /// Returns the replicas that take part, and the data that all of them have.
    async fn announce(&mut self, voters: &[String]) -> Result<(Vec<String>, Scope), ChecksumError> {
        let now = self.recorder.open_store()?.steady_now();
        let mut scope =
            Scope { now, start: i64::MIN, floors: Floors::default(), has_size_limit: false };
        let mut announced = Vec::new();
        for address in voters {
            match self.ask(address, ChecksumRequest::Announce { now }).await {
                Ok(ChecksumResponse::Scope(replica_scope)) => {
                    scope.narrow_to(&replica_scope);
                    announced.push(address.clone());
                }
                Ok(_) => self.leave_out(address, &ChecksumError::UnexpectedResponse),
                Err(error) => self.leave_out(address, &error),
            }
        }
        Ok((announced, scope))
    }

    /// Collects from the replicas that take part, and leaves out those that fail.
    async fn collect_all(
        &mut self,
        announced: Vec<String>,
    ) -> (ChecksumsByReplica, PartsByReplica) {
        let mut collected = ChecksumsByReplica::new();
        let mut collected_parts = PartsByReplica::new();
        for address in announced {
            match self.collect(&address).await {
                Ok(checksums) => drop(collected.insert(address.clone(), checksums)),
                Err(why) => {
                    self.leave_out(&address, &why);
                    continue;
                }
            }
            if let Some(parts) = self.collect_parts(&address).await {
                collected_parts.insert(address, parts);
            }
        }
        (collected, collected_parts)
    }

    /// Returns `None` above all for an earlier release, which does not compare old data.
    async fn collect_parts(&self, address: &str) -> Option<Vec<PartChecksums>> {
        match self.ask(address, ChecksumRequest::CollectParts).await {
            Ok(ChecksumResponse::Parts(parts)) => Some(parts),
            _ => None,
        }
    }

    /// Polls a replica until it has computed its checksums.
    async fn collect(&self, address: &str) -> Result<Vec<Checksum>, ChecksumError> {
        let began = Instant::now();
        loop {
            match self.ask(address, ChecksumRequest::Collect).await? {
                ChecksumResponse::Checksums(checksums) => return Ok(checksums),
                ChecksumResponse::Pending => {}
                _ => return Err(ChecksumError::UnexpectedResponse),
            }
            let pause = began.elapsed() / POLL_FRACTION;
            sleep(pause.clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)).await;
        }
    }

    /// Tells each replica its verdict, by address. One that misses it gets that of the next round.
    async fn send_verdicts(
        &self,
        verdicts: BTreeMap<String, ReplicaVerdict>,
        mut parts: PartVerdicts,
    ) {
        // A comparison that lacks a replica cannot take back what an earlier one has found.
        let is_complete = self.problems.is_empty();
        for (address, mut verdict) in verdicts {
            if verdict == ReplicaVerdict::Agrees {
                verdict = parts.replicas.remove(&address).unwrap_or(verdict);
            }
            if is_complete || verdict != ReplicaVerdict::Agrees {
                let _ = self.ask(&address, ChecksumRequest::Verdict(verdict)).await;
            }
        }
        for (address, volumes) in parts.outvoted_copies {
            let _ = self.ask(&address, ChecksumRequest::OutvotedCopies(volumes)).await;
        }
    }
}
