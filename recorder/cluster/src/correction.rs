//! Checks a correction on every replica before it enters the log, whose entries cannot be refused.
//!
//! Replicas differ in their release, their free space and the rows that have expired. A check may read a whole table, which takes
//! longer than an RPC may, so it runs in the background and is polled.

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

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckRequest {
    /// All polls of one check have the same random id.
    pub id: u64,
    pub correction: Correction,
    /// The owners in the shard map under which it will be committed.
    pub owners: Option<Epochs>,
}

/// Of several verdicts, the greatest counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Verdict {
    Accepted,
    Pending,
    Refused { what: String, remedy: String },
}

impl Verdict {
    pub fn refused(what: String, remedy: &str) -> Self {
        Self::Refused { what, remedy: remedy.to_owned() }
    }

    fn of(checked: Result<(), StoreError>) -> Self {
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

/// The checks of this replica by their id, each with the time of its last poll.
#[derive(Default)]
pub struct Checks(Mutex<HashMap<u64, (Instant, watch::Receiver<Verdict>)>>);

impl Checks {
    /// Starts a check unless its id is known, and waits a moment for its verdict.
    pub async fn poll(&self, store: &Arc<Store>, request: CheckRequest) -> Verdict {
        let mut verdict = self.find_or_start(store.clone(), request);
        match timeout(POLL_TIME, verdict.wait_for(|it| *it != Verdict::Pending)).await {
            Ok(Ok(verdict)) => verdict.clone(),
            Ok(Err(_)) => Verdict::of(Err(StoreError::Closed)),
            Err(_) => Verdict::Pending,
        }
    }

    fn find_or_start(&self, store: Arc<Store>, request: CheckRequest) -> watch::Receiver<Verdict> {
        let mut checks = self.0.lock();
        checks.retain(|_, (polled, _)| polled.elapsed() < IDLE_TIME);
        let (polled, verdict) = checks.entry(request.id).or_insert_with(|| {
            let (sender, verdict) = watch::channel(Verdict::Pending);
            spawn_blocking(move || {
                let checked = store.check_correction(&request.correction, request.owners.as_ref());
                sender.send_replace(Verdict::of(checked));
            });
            (Instant::now(), verdict)
        });
        *polled = Instant::now();
        verdict.clone()
    }
}
