//! Checks a correction on every replica before it enters the log, whose entries cannot be refused.
//!
//! A *correction* rewrites stored rows, for example to rename a field. This file is the side of the
//! replica that checks. `shards::correct` polls all replicas, and commits the correction.
//!
//! Replicas differ in their release, their free space and the rows that have expired. A check may
//! read a whole table, which takes longer than an RPC may, so it runs in the background and is
//! polled.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_store::correction::Correction;
use tidewire_store::replication::shards::Epochs;
use tidewire_store::{Store, StoreError};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// How long one poll waits for the verdict.
const POLL_TIME: Duration = Duration::from_secs(2);

/// A check that nobody has polled for this long is forgotten.
const IDLE_TIME: Duration = Duration::from_secs(60);

/// Starts the check of a correction, or polls it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckRequest {
    /// All polls of one check have the same random id.
    pub id: u64,
    pub correction: Correction,
    /// The owners in the shard map under which it will be committed.
    pub owners: Option<Epochs>,
}

/// The state of a check. The order of the variants matters: the greatest of several verdicts
/// counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CheckVerdict {
    Accepted,
    Pending,
    Refused { what: String, remedy: String },
}

impl CheckVerdict {
    pub fn refused(what: String, remedy: &str) -> Self {
        Self::Refused { what, remedy: remedy.to_owned() }
    }

    fn from_result(checked: Result<(), StoreError>) -> Self {
        match checked {
            Ok(()) => Self::Accepted,
            Err(StoreError::Uncorrectable { what, remedy }) => Self::Refused { what, remedy },
            Err(other) => Self::refused(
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
    pub async fn poll(&self, store: &Arc<Store>, request: CheckRequest) -> CheckVerdict {
        let mut verdict = self.find_or_start(store.clone(), request);
        let decided = verdict.wait_for(|verdict| *verdict != CheckVerdict::Pending);
        match timeout(POLL_TIME, decided).await {
            Ok(Ok(verdict)) => verdict.clone(),
            // The check's task has ended without a verdict.
            Ok(Err(_)) => CheckVerdict::from_result(Err(StoreError::Closed)),
            Err(_timed_out) => CheckVerdict::Pending,
        }
    }

    fn find_or_start(
        &self,
        store: Arc<Store>,
        request: CheckRequest,
    ) -> watch::Receiver<CheckVerdict> {
        let mut checks = self.0.lock();
        checks.retain(|_, check| check.last_polled.elapsed() < IDLE_TIME);

        let check =
            checks.entry(request.id).or_insert_with(|| CorrectionCheck::start(store, request));
        check.last_polled = Instant::now();
        check.verdict.clone()
    }
}

impl CorrectionCheck {
    fn start(store: Arc<Store>, request: CheckRequest) -> Self {
        let (sender, verdict) = watch::channel(CheckVerdict::Pending);
        spawn_blocking(move || {
            let checked = store.check_correction(&request.correction, request.owners.as_ref());
            sender.send_replace(CheckVerdict::from_result(checked));
        });
        Self { last_polled: Instant::now(), verdict }
    }
}
