//! The leader's part: it runs a round now and then, and whenever a user asks for one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_store::replication::checksum::{Checksum, Comparison, Floors, Scope};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::schedule::{self, MIN_REST};
use super::verdict::{self, Collected, Verdict};
use super::{ChecksumOrder, ChecksumRequest, ChecksumResponse};
use crate::command::CommandHeader;
use crate::error::text;
use crate::proposer::Proposer;
use crate::rpc::{Request, Response};

/// A replica that is still computing is asked again after a twentieth of the time so far, within these bounds.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

const MAX_REQUESTS: usize = 32;

/// The latest requests of users, each with its result once a round has run since it came.
#[derive(Default)]
pub struct Requests {
    all: Mutex<VecDeque<(u64, Option<Comparison>)>>,
    arrived: Notify,
}

impl Requests {
    /// Adds a request unless it is known, and returns its result.
    pub fn poll(&self, request: u64) -> Option<Comparison> {
        let mut all = self.all.lock();
        if let Some((_, result)) = all.iter().find(|(known, _)| *known == request) {
            return result.clone();
        }
        if all.len() == MAX_REQUESTS {
            all.pop_front();
        }
        all.push_back((request, None));
        self.arrived.notify_one();
        None
    }

    fn open(&self) -> Vec<u64> {
        let all = self.all.lock();
        all.iter().filter(|(_, result)| result.is_none()).map(|(request, _)| *request).collect()
    }

    fn answer(&self, requests: &[u64], comparison: &Comparison) {
        for (request, result) in self.all.lock().iter_mut() {
            if requests.contains(request) {
                *result = Some(comparison.clone());
            }
        }
    }
}

pub async fn run(proposer: Arc<Proposer>) {
    let requests = &proposer.comparison_requests;
    let mut resting_since = Instant::now();
    let mut last_round = Duration::ZERO;
    loop {
        let _ = timeout(MIN_REST, requests.arrived.notified()).await;
        let open = requests.open();
        let is_routine = open.is_empty();
        if is_routine && !is_routine_round_due(&proposer, resting_since, last_round).await {
            continue;
        }
        let began = Instant::now();
        let outcome = run_round(&proposer, is_routine).await;
        let mut comparison = outcome.unwrap_or_else(|problem| Comparison {
            problems: vec![problem],
            ..Comparison::default()
        });
        comparison.group = proposer.handshaker.group.lock().clone().unwrap_or_default();
        requests.answer(&open, &comparison);
        last_round = began.elapsed();
        resting_since = Instant::now();
    }
}

async fn is_routine_round_due(
    proposer: &Proposer,
    resting_since: Instant,
    last_round: Duration,
) -> bool {
    if !proposer.is_leader() || proposer.voter_addresses().len() < 2 {
        return false;
    }
    let Ok(store) = proposer.open_store() else { return false };
    // The size comes from a walk over the recording's folder.
    let Ok(stats) = spawn_blocking(move || store.stats()).await else { return false };
    resting_since.elapsed() >= schedule::rest(last_round, stats.bytes_on_disk)
}

async fn run_round(proposer: &Proposer, is_routine: bool) -> Result<Comparison, String> {
    let mut round = Round { proposer, number: rand::random::<u64>() >> 11, problems: Vec::new() };
    let voters = proposer.voter_addresses();
    let (announced, scope) = round.announce(&voters).await?;

    let order = ChecksumOrder { round: round.number, scope: scope.clone(), is_routine };
    let head = CommandHeader { checksum: Some(order.into()), ..CommandHeader::default() };
    proposer.submit(head, Vec::new()).await.map_err(text)?;

    let mut collected = Collected::new();
    for address in announced {
        match round.collect(&address).await {
            Ok(checksums) => _ = collected.insert(address, checksums),
            Err(why) => round.leave_out(&address, &why),
        }
    }
    let comparison = verdict::compare(&collected, voters.len(), &scope);
    round.send_verdicts(&comparison).await;
    Ok(Comparison { problems: round.problems, ..comparison })
}

struct Round<'a> {
    proposer: &'a Proposer,
    number: u64,
    problems: Vec<String>,
}

impl Round<'_> {
    async fn ask(&self, address: &str, step: ChecksumRequest) -> Result<ChecksumResponse, String> {
        let request = Request::Checksum { round: self.number, step };
        match self.proposer.peer(address).request(request).await {
            Ok(Response::Checksum(response)) => Ok(response),
            other => Err(Response::error_text(other)),
        }
    }

    fn leave_out(&mut self, address: &str, why: &str) {
        self.problems.push(format!("{address} was not compared: {why}"));
    }

    /// Returns the replicas that take part, and the data that all of them have.
    async fn announce(&mut self, voters: &[String]) -> Result<(Vec<String>, Scope), String> {
        let now = self.proposer.open_store().map_err(text)?.steady_now();
        let mut scope =
            Scope { now, start: i64::MIN, floors: Floors::default(), has_size_limit: false };
        let mut announced = Vec::new();
        for address in voters {
            match self.ask(address, ChecksumRequest::Announce { now }).await {
                Ok(ChecksumResponse::Scope(own)) => {
                    scope.narrow_to(&own);
                    announced.push(address.clone());
                }
                other => self.leave_out(address, &reason(other)),
            }
        }
        Ok((announced, scope))
    }

    async fn collect(&self, address: &str) -> Result<Vec<Checksum>, String> {
        let began = Instant::now();
        loop {
            match self.ask(address, ChecksumRequest::Collect).await {
                Ok(ChecksumResponse::Checksums(checksums)) => return Ok(checksums),
                Ok(ChecksumResponse::Pending) => {}
                other => return Err(reason(other)),
            }
            sleep((began.elapsed() / 20).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)).await;
        }
    }

    async fn send_verdicts(&self, comparison: &Comparison) {
        // A comparison that lacks a replica cannot take back what an earlier one has found.
        let is_complete = self.problems.is_empty();
        for address in &comparison.compared {
            let verdict = Verdict::on(address, &comparison.differences);
            if is_complete || verdict != Verdict::Agrees {
                // A replica that misses it gets the next one.
                let _ = self.ask(address, ChecksumRequest::Verdict(verdict)).await;
            }
        }
    }
}

fn reason(response: Result<ChecksumResponse, String>) -> String {
    response.err().unwrap_or_else(|| "it sent an unexpected response".to_owned())
}
