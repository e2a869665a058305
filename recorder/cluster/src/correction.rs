//! Checks a correction on every replica before it enters the log, whose entries cannot be refused.
//!
//! A *correction* rewrites stored rows, for example to rename a field. This file is the side of the
//! replica that checks. `shards::correct` polls all replicas, and commits the correction.
//!
//! Replicas differ in their release, their free space and the rows that have expired. A check may
//! read a whole table, which takes longer than an RPC may, so it runs in the background and is
//! polled.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_store::correction::Correction;
use tidewire_store::replication::shards::Epochs;
use tidewire_store::{Store, StoreError};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::command::CommandHeader;
use crate::recorder::Recorder;
use crate::shards::tickets::Tickets;

/// How long one poll waits for the verdict.
const POLL_TIME: Duration = Duration::from_secs(2);

/// A check that nobody has polled for this long is forgotten.
const IDLE_TIME: Duration = Duration::from_secs(60);

/// How soon a recorder announces its release after it has found a leader.
const ANNOUNCE_DELAY: Duration = Duration::from_millis(50);

/// A snapshot from an earlier release lacks the announcement, so it is looked for again.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(5);

/// What a group's log says about corrections.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CorrectionState {
    /// The members whose release applies corrections and tickets. They may be down during one.
    pub able_members: BTreeSet<u64>,
    pub tickets: Tickets,
}

/// Enters this recorder among the able members, for as long as the cluster runs.
pub async fn announce_ability(recorder: Arc<Recorder>) {
    loop {
        while recorder.leader().is_none() {
            sleep(ANNOUNCE_DELAY).await;
        }
        let is_known = recorder.corrections.lock().able_members.contains(&recorder.node_id);
        if !is_known {
            let header =
                CommandHeader { able_member: Some(recorder.node_id), ..Default::default() };
            if let Err(error) = recorder.submit(header, Vec::new()).await {
                tracing::debug!(%error, "this recorder's release is not announced yet");
            }
        }
        sleep(ANNOUNCE_INTERVAL).await;
    }
}

/// Starts the check of a correction, or polls it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckRequest {
    /// All polls of one check have the same random id.
    pub id: u64,
    pub correction: Correction,
    /// The owners in the shard map under which it will be committed.
    pub owners: Option<Epochs>,
    /// The caller knows [`CheckVerdict::AcceptedWithTicket`].
    #[serde(default)]
    pub offers_ticket: bool,
}

impl CheckRequest {
    /// The verdict by which a replica of this release accepts.
    pub fn acceptance(&self) -> CheckVerdict {
        if self.offers_ticket { CheckVerdict::AcceptedWithTicket } else { CheckVerdict::Accepted }
    }
}

/// The state of a check. The order of the variants matters: the greatest of several verdicts
/// counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CheckVerdict {
    /// The correction may be sent more than once, if it has a [ticket](crate::shards::tickets).
    AcceptedWithTicket,
    Accepted,
    Pending,
    Refused {
        what: String,
        remedy: String,
    },
}

impl CheckVerdict {
    pub fn refused(what: String, remedy: &str) -> Self {
        Self::Refused { what, remedy: remedy.to_owned() }
    }

    fn of_error(error: StoreError) -> Self {
        match error {
            StoreError::Uncorrectable { what, remedy } => Self::Refused { what, remedy },
            other => Self::refused(
                format!("a replica cannot check the statement ({other})"),
                "send it again when `tidewire cluster status` shows no problem",
            ),
        }
    }
}

/// The checks of this replica, by their ids.
#[derive(Default)]
pub struct CorrectionChecks(Mutex<HashMap<u64, CorrectionCheck>>);

struct CorrectionCheck {
    last_polled: Instant,
    verdict: watch::Receiver<CheckVerdict>,
}

impl CorrectionChecks {
    /// Starts a check unless its id is known, and waits a moment for its verdict.
    pub async fn poll(
        &self,
        recorder: &Arc<Recorder>,
        store: &Arc<Store>,
        request: CheckRequest,
    ) -> CheckVerdict {
        let mut verdict = self.find_or_start(recorder.clone(), store.clone(), request);
        let decided = verdict.wait_for(|verdict| *verdict != CheckVerdict::Pending);
        match timeout(POLL_TIME, decided).await {
            Ok(Ok(verdict)) => verdict.clone(),
            // The check's task has ended without a verdict.
            Ok(Err(_)) => CheckVerdict::of_error(StoreError::Closed),
            Err(_timed_out) => CheckVerdict::Pending,
        }
    }

    fn find_or_start(
        &self,
        recorder: Arc<Recorder>,
        store: Arc<Store>,
        request: CheckRequest,
    ) -> watch::Receiver<CheckVerdict> {
        let mut checks = self.0.lock();
        checks.retain(|_, check| check.last_polled.elapsed() < IDLE_TIME);

        let check = checks
            .entry(request.id)
            .or_insert_with(|| CorrectionCheck::start(recorder, store, request));
        check.last_polled = Instant::now();
        check.verdict.clone()
    }
}

impl CorrectionCheck {
    fn start(recorder: Arc<Recorder>, store: Arc<Store>, request: CheckRequest) -> Self {
        let (sender, verdict) = watch::channel(CheckVerdict::Pending);
        spawn_blocking(move || {
            let checked = check(&recorder, &store, &request);
            sender.send_replace(
                checked.map_or_else(CheckVerdict::of_error, |()| request.acceptance()),
            );
        });
        Self { last_polled: Instant::now(), verdict }
    }
}

/// Checks a correction. It starts again if another one has come in its way.
fn check(recorder: &Recorder, store: &Store, request: &CheckRequest) -> Result<(), StoreError> {
    let CheckRequest { correction, owners, .. } = request;
    let generation = || recorder.volumes.generation.load(Ordering::Acquire);
    loop {
        let before = generation();
        let spread_until = spread_until(recorder, store);
        match store.check_correction_for_group(correction, owners.as_ref(), spread_until) {
            Err(StoreError::Unlent { .. }) if generation() != before => {}
            checked => return checked,
        }
    }
}

/// The end of the last volume with rows that some voter does not keep. That voter may be down, and
/// unable to tell.
fn spread_until(recorder: &Recorder, store: &Store) -> Option<i64> {
    let membership = recorder.membership();
    let with_rows = store.volumes().into_iter().filter(|state| state.content.rows > 0);
    let placement = recorder.volumes.placement.read();
    let is_everywhere = |id| membership.voter_ids().all(|voter| placement.keeps(id, voter));
    with_rows.filter(|state| !is_everywhere(state.volume.id)).map(|state| state.volume.until).max()
}
