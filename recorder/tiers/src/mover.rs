//! Background tiering and expiry while a recording is written.

use std::cell::LazyCell;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_store::activity::Work;
use tidewire_store::rollups::Expiring;
use tidewire_store::volumes::{Content, Volume};
use tidewire_store::{Store, StoreReader, TableName};
use tidewire_text::duration::{saturating_nanos, system_time_ns};

use crate::manifest::{Manifest, Object};
use crate::offload::{offload, sweep};
use crate::patrol::Patrol;
use crate::reader::Tiers;
use crate::upload::DAY;
use crate::{ObjectStorage, TierError, remove, replica};

const SCAN_INTERVAL: Duration = Duration::from_secs(60);
const FIRST_SCAN_DELAY: Duration = Duration::from_millis(100);

/// Where old rows and samples are moved, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TieringPolicy {
    /// A folder or a bucket, as [`ObjectStorage::open`] takes it.
    pub to: String,
    /// Data older than this is moved.
    pub after: Duration,
}

/// A background thread that moves old data and expires objects, until this is dropped.
#[derive(Debug)]
pub struct Mover {
    /// To stop the thread, this is set and `stop` is dropped.
    ended: Arc<AtomicBool>,
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Mover {
    /// Starts the thread. Without `tiering` nothing is moved, but objects moved earlier still expire.
    ///
    /// # Errors
    /// The object store's address is invalid, or the thread cannot be spawned.
    pub fn start(store: Arc<Store>, tiering: Option<TieringPolicy>) -> Result<Self, TierError> {
        let place = tiering.as_ref().map(|tiering| ObjectStorage::open(&tiering.to)).transpose()?;
        let after = tiering.map_or(Duration::MAX, |tiering| tiering.after);
        let pause = SCAN_INTERVAL.min(after / 8).max(FIRST_SCAN_DELAY);
        let (stop, stopped) = channel();
        let ended = Arc::new(AtomicBool::new(false));
        let is_ended = ended.clone();
        let run = move || {
            crate::storage::cancel_on(is_ended.clone());
            let (mut progress, mut wait) = (String::new(), FIRST_SCAN_DELAY);
            let mut patrol = Patrol::default();
            while stopped.recv_timeout(wait) == Err(RecvTimeoutError::Timeout) {
                wait = pause;
                let turn =
                    run_once(&store, place.as_ref(), after, &|| is_ended.load(Ordering::Relaxed));
                let why = match turn.and_then(|()| patrol.check_next(&store)) {
                    Ok(()) | Err(TierError::Ended) => String::new(),
                    Err(_) if is_ended.load(Ordering::Relaxed) => String::new(),
                    Err(error) => error.to_string(),
                };
                store
                    .activity()
                    .note_outcome(Work::TierMove, Some(&why).filter(|why| !why.is_empty()));
                if why != progress && !why.is_empty() {
                    tracing::warn!("old rows and samples stay here for now: {why}");
                }
                progress = why;
            }
        };
        let thread = std::thread::Builder::new().name("tiers".into()).spawn(run);
        let thread =
            thread.map_err(TierError::io("start a thread for", std::path::Path::new("tiers")))?;
        Ok(Self { ended, stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Mover {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
        drop(self.stop.take());
        // It only ends early by a panic, which is already logged.
        self.thread.take().map(JoinHandle::join);
    }
}

fn run_once(
    store: &Store,
    place: Option<&ObjectStorage>,
    after: Duration,
    ended: &dyn Fn() -> bool,
) -> Result<(), TierError> {
    expire(store)?;
    let Some(place) = place else { return sweep(store) };
    let until = system_time_ns().saturating_sub(saturating_nanos(after));
    // Whole days give few large objects. A shorter `after` gives smaller ones.
    let step = [DAY, DAY / 24]
        .into_iter()
        .find(|step| saturating_nanos(after) >= 2 * step)
        .unwrap_or(1_000_000_000);
    let began = Instant::now();
    let moved =
        offload(store, place, until.div_euclid(step).saturating_mul(step), ended, &mut |_| {})?;
    if moved.objects > 0 {
        let (rows, samples, to) = (moved.rows, moved.samples, place.address());
        let subject = format_args!("{rows} rows and {samples} samples are in {to} now");
        store.activity().report(Work::TierMove, began, moved.bytes, subject);
    }
    // Queries need the store also while there is nothing to move.
    place.probe()
}

/// Whether an object has the last sample of a collection point. Without a reader that cannot be ruled out.
fn has_last_sample(object: &Object, reader: Option<&StoreReader>) -> bool {
    let has_later = |point: &String, time: i64| {
        let (points, start) = (std::slice::from_ref(point), time.saturating_add(1));
        let later = reader?.merged_at(&[object.title()], Some(points), Some(start), None);
        later.ok()?.next()?.ok()
    };
    object.item.series.iter().any(|series| has_later(&series.point, series.last).is_none())
}

/// Removes objects that are wholly expired and rolled up. Those with the last sample of a latched topic stay.
///
/// # Errors
/// The object store is unreachable, or writing to the disk fails.
pub fn expire(store: &Store) -> Result<(), TierError> {
    let volumes = store.volumes().into_iter().map(|own| own.volume);
    // After a snapshot the content is that of another replica, where more may have expired.
    let has_data = |content: Content| content.rows + content.samples > 0 || store.is_replicated();
    let away = volumes.filter(|it| it.away.is_some_and(has_data));
    let away = away.filter(|it| !replica::is_outdated(store.dir(), it.id));
    let topics = store.topics_from(0);
    let latched: HashSet<&str> =
        topics.iter().filter(|it| it.is_latched()).map(|it| &*it.name).collect();
    for Volume { id, seq, .. } in away {
        // Other recorders of a cluster may have it.
        let Some(manifest) = Manifest::read(store.dir(), id)? else { continue };
        let old = |object: &Object| {
            let (table, is_topic, before) =
                match object.item.tables.first().cloned().map(TableName::from) {
                    Some(table) => (table.clone(), false, store.table_expired_before(&table)),
                    None => (
                        TableName::new(object.title()),
                        true,
                        store.expired_before(&object.title()),
                    ),
                };
            let times = object.item.first..object.item.last.saturating_add(1);
            let date = object.item.last.max(object.head.received.unwrap_or(i64::MIN));
            (date < before).then_some(Expiring { table, is_topic, times, seq })
        };
        let reader =
            LazyCell::new(|| StoreReader::open_among(store.dir(), store.replicator()).ok());
        let is_state = |object: &Object| {
            latched.contains(&*object.title()) && has_last_sample(object, reader.as_ref())
        };
        let expired = manifest.objects.iter().filter(|it| old(it).is_some() && !is_state(it));
        let expired: HashSet<&String> = expired.map(|object| &object.name).collect();
        drop(reader);
        if expired.is_empty() {
            continue;
        }
        let tiers = Tiers::of(store.dir());
        store.prune_volume(id, || {
            let mut released = HashSet::new();
            for object in tiers.manifest(id)?.objects.iter().filter(|it| expired.contains(&it.name))
            {
                if old(object).map_or(Ok(false), |rows| store.release(&[rows]))? {
                    released.insert(object.name.clone());
                }
            }
            remove::objects(&tiers, id, |object| released.contains(&object.name))
        })?;
    }
    Ok(())
}
