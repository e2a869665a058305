//! A replica's part in a round: it computes its checksums, and accepts the verdict.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_store::Store;
use tidewire_store::activity::Work;
use tidewire_store::replication::checksum::Checksum;

use super::{ChecksumOrder, ChecksumRequest, ChecksumResponse};
use crate::error::text;

/// A replica that has not applied the order after this long is left out of the round.
const ORDER_TIMEOUT: Duration = Duration::from_secs(30);

/// A routine round gets a tenth of the CPU time of a busy thread. With less, its snapshot would keep obsolete files for too long.
const ROUTINE_NICENESS: i32 = 10;

type Computed = Result<Vec<Checksum>, String>;

/// The number of the last round that was announced, and how far this replica has come in it.
#[derive(Default)]
pub struct Replica(Mutex<Option<(u64, Stage)>>);

enum Stage {
    Announced(Instant),
    Computing(Computation),
    Failed(String),
    Collected,
}

/// A thread that reads a snapshot, until this is dropped.
struct Computation {
    is_cancelled: Arc<AtomicBool>,
    thread: Option<JoinHandle<Computed>>,
}

impl Replica {
    pub fn respond(
        &self,
        store: &Store,
        round: u64,
        request: ChecksumRequest,
    ) -> Result<ChecksumResponse, String> {
        let mut current = self.0.lock();
        match (request, &mut *current) {
            (ChecksumRequest::Announce { now }, current) => {
                *current = Some((round, Stage::Announced(Instant::now())));
                store.checksum_scope(now).map(ChecksumResponse::Scope).map_err(text)
            }
            (ChecksumRequest::Collect, Some((own, stage))) if *own == round => stage.collect(),
            (ChecksumRequest::Verdict(verdict), Some((own, _))) if *own == round => {
                store.set_divergence(verdict.problem(store.dir()));
                Ok(ChecksumResponse::Done)
            }
            _ => Err("it has restarted, or another comparison has begun".into()),
        }
    }

    /// Applies an order. One that was not announced is from the past, and costs nothing.
    pub fn apply(&self, store: &Store, order: &ChecksumOrder) {
        if let Some((round, stage @ Stage::Announced(_))) = &mut *self.0.lock()
            && *round == order.round
        {
            *stage = Computation::start(store, order).map_or_else(Stage::Failed, Stage::Computing);
        }
    }

    /// Returns once it reads no file any more.
    pub fn stop(&self) {
        *self.0.lock() = None;
    }
}

impl Stage {
    fn collect(&mut self) -> Result<ChecksumResponse, String> {
        match self {
            Self::Announced(at) if at.elapsed() < ORDER_TIMEOUT => Ok(ChecksumResponse::Pending),
            Self::Announced(_) => {
                *self = Self::Collected;
                Err("it lags behind the leader".into())
            }
            Self::Computing(computation) => {
                let Some(computed) = computation.result() else {
                    return Ok(ChecksumResponse::Pending);
                };
                *self = Self::Collected;
                computed.map(ChecksumResponse::Checksums)
            }
            Self::Failed(why) => Err(why.clone()),
            Self::Collected => Err("its checksums were collected before".into()),
        }
    }
}

impl Computation {
    fn start(store: &Store, order: &ChecksumOrder) -> Result<Self, String> {
        let began = Instant::now();
        let snapshot = store.replica_snapshot(&order.scope).map_err(text)?;
        let activity = store.activity().clone();
        let is_cancelled = Arc::new(AtomicBool::new(false));
        let flag = is_cancelled.clone();
        let is_routine = order.is_routine;
        let compute = move || {
            if is_routine {
                // On Linux this concerns the calling thread alone. If it is refused, the round only ends sooner.
                let _ = rustix::process::nice(ROUTINE_NICENESS);
            }
            let checksums = snapshot.checksums(&|| flag.load(Ordering::Relaxed)).map_err(text)?;
            let rows: u64 = checksums.iter().map(|checksum| checksum.rows).sum();
            activity.report(Work::Checksum, began, snapshot.bytes(), format_args!("{rows} rows"));
            Ok(checksums)
        };
        let thread = std::thread::Builder::new().name("checksum".into()).spawn(compute);
        Ok(Self { is_cancelled, thread: Some(thread.map_err(text)?) })
    }

    fn result(&mut self) -> Option<Computed> {
        let thread = self.thread.take_if(|thread| thread.is_finished())?;
        Some(thread.join().unwrap_or_else(|_| Err("it has panicked".into())))
    }
}

impl Drop for Computation {
    fn drop(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
        self.thread.take().map(JoinHandle::join);
    }
}
