//! A replica's part in a round of comparison: it computes its checksums, and accepts the verdict.
//!
//! The leader announces a round by RPC, and then commits an *order*. All replicas apply that at the
//! same position of the log, where they take a snapshot of their store. A thread hashes it while
//! the log goes on, and the leader polls for the result.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_store::Store;
use tidewire_store::activity::Work;
use tidewire_store::replication::checksum::{Checksum, PartChecksums};

use super::{ChecksumError, ChecksumOrder, ChecksumRequest, ChecksumResponse};
use crate::volumes::SharedPlacement;

/// A replica that has not applied the order after this long is left out of the round.
const ORDER_TIMEOUT: Duration = Duration::from_secs(30);

/// A routine round gets a tenth of the CPU time of a busy thread. With less, its snapshot would
/// keep obsolete files for too long.
const ROUTINE_NICENESS: i32 = 10;

type ChecksumResult = Result<Computed, ChecksumError>;

struct Computed {
    checksums: Vec<Checksum>,
    parts: Vec<PartChecksums>,
}

/// The last round that was announced to this replica.
#[derive(Default)]
pub struct ChecksumReplica(Mutex<Option<AnnouncedRound>>);

struct AnnouncedRound {
    number: u64,
    stage: RoundStage,
}

enum RoundStage {
    /// The replica has waited for the order since this time.
    Announced(Instant),
    Computing(Computation),
    Failed(String),
    /// The checksums of the old data have yet to be collected.
    Parts(Vec<PartChecksums>),
    Collected,
}

/// A thread that reads a snapshot, until this is dropped.
struct Computation {
    is_cancelled: Arc<AtomicBool>,
    thread: Option<JoinHandle<ChecksumResult>>,
}

impl ChecksumReplica {
    pub fn respond(
        &self,
        store: &Store,
        volumes: &SharedPlacement,
        round: u64,
        request: ChecksumRequest,
    ) -> Result<ChecksumResponse, ChecksumError> {
        let mut current = self.0.lock();
        let this_round = current.as_mut().filter(|current| current.number == round);
        match (request, this_round) {
            (ChecksumRequest::Announce { now }, _) => {
                // This also cancels the computation of an earlier round.
                let stage = RoundStage::Announced(Instant::now());
                *current = Some(AnnouncedRound { number: round, stage });
                Ok(ChecksumResponse::Scope(store.checksum_scope(now)?))
            }
            (ChecksumRequest::Collect, Some(this_round)) => this_round.stage.collect(),
            (ChecksumRequest::Verdict(verdict), Some(_)) => {
                store.set_divergence(verdict.problem(store.dir()));
                Ok(ChecksumResponse::Done)
            }
            (ChecksumRequest::CollectParts, Some(this_round)) => {
                match std::mem::replace(&mut this_round.stage, RoundStage::Collected) {
                    RoundStage::Parts(parts) => Ok(ChecksumResponse::Parts(parts)),
                    _ => Err(ChecksumError::AlreadyCollected),
                }
            }
            (ChecksumRequest::OutvotedCopies(ids), Some(_)) => {
                volumes.outvoted.lock().extend(ids);
                Ok(ChecksumResponse::Done)
            }
            (_, None) => Err(ChecksumError::OtherRound),
        }
    }

    /// Applies an order. One that was not announced is from the past, and costs nothing.
    pub fn apply(&self, store: &Store, order: &ChecksumOrder) {
        if let Some(round) = &mut *self.0.lock()
            && round.number == order.round
            && matches!(round.stage, RoundStage::Announced(_))
        {
            round.stage = match Computation::start(store, order) {
                Ok(computation) => RoundStage::Computing(computation),
                Err(error) => RoundStage::Failed(error.to_string()),
            };
        }
    }

    /// Cancels the round, and returns once its thread reads no file any more.
    pub fn stop(&self) {
        *self.0.lock() = None;
    }
}

impl RoundStage {
    fn collect(&mut self) -> Result<ChecksumResponse, ChecksumError> {
        match self {
            Self::Announced(since) if since.elapsed() < ORDER_TIMEOUT => {
                Ok(ChecksumResponse::Pending)
            }
            Self::Announced(_) => {
                *self = Self::Collected;
                Err(ChecksumError::Lagging)
            }
            Self::Computing(computation) => {
                let Some(computed) = computation.result() else {
                    return Ok(ChecksumResponse::Pending);
                };
                *self = Self::Collected;
                let Computed { checksums, parts } = computed?;
                *self = Self::Parts(parts);
                Ok(ChecksumResponse::Checksums(checksums))
            }
            Self::Failed(why) => Err(ChecksumError::NotStarted(why.clone())),
            Self::Parts(_) | Self::Collected => Err(ChecksumError::AlreadyCollected),
        }
    }
}

impl Computation {
    fn start(store: &Store, order: &ChecksumOrder) -> Result<Self, ChecksumError> {
        let began = Instant::now();
        let snapshot = store.replica_snapshot(&order.scope)?;

        let activity = store.activity().clone();
        let is_cancelled = Arc::new(AtomicBool::new(false));
        let cancelled = is_cancelled.clone();
        let is_routine = order.is_routine;
        let compute = move || {
            if is_routine {
                // On Linux this concerns the calling thread alone. If it is refused, the round only
                // ends sooner.
                let _ = rustix::process::nice(ROUTINE_NICENESS);
            }
            let is_cancelled = || cancelled.load(Ordering::Relaxed);
            let checksums = snapshot.checksums(&is_cancelled)?;
            // To download a whole tier may cost money, so that is left to a user's request.
            let parts = snapshot.part_checksums(!is_routine, &is_cancelled)?;
            let all = checksums.iter().chain(parts.iter().flat_map(|part| &part.checksums));
            let rows: u64 = all.map(|checksum| checksum.rows).sum();
            activity.report(Work::Checksum, began, snapshot.bytes(), format_args!("{rows} rows"));
            Ok(Computed { checksums, parts })
        };

        let thread = std::thread::Builder::new().name("checksum".into()).spawn(compute);
        Ok(Self { is_cancelled, thread: Some(thread?) })
    }

    /// Returns `None` while the thread runs.
    fn result(&mut self) -> Option<ChecksumResult> {
        let thread = self.thread.take_if(|thread| thread.is_finished())?;
        Some(thread.join().unwrap_or(Err(ChecksumError::Panicked)))
    }
}

impl Drop for Computation {
    fn drop(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
