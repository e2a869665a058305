//! Builds rollups: finds the dirty windows, computes them, and clears their marks.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_influxql::SourceError;
use tidewire_store::replication::shards::{Share, windows_stay_whole};
use tidewire_store::rollups::{Built, Ranges};
use tidewire_store::tables::{self, Policy, Retention};
use tidewire_store::{Batch, Rollup, Store, StoreError, TableName, Tables};
use tidewire_text::duration::saturating_nanos;

use super::diff::{DiffResult, Flush, RollupDiff};
use crate::error::QueryError;
use crate::source::{LazyCatalog, OpenStore, TableId};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The delay before failed windows are retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// A clock before this time, in ns since the Unix epoch, has not been set.
const MIN_VALID_CLOCK: i64 = 1_600_000_000_000_000_000;

const MAX_WINDOWS: usize = 120;

const BATCH_ROWS: usize = 1 << 14;

/// Consecutive attempts that a deletion or another recorder may invalidate.
const MAX_ATTEMPTS: usize = 20;

/// The memory for prefetched samples.
const PREFETCH_BYTES: usize = 64 << 20;

/// The configuration of a rollup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spec {
    /// Names of topics and tables, as a shell pattern.
    pub tables: String,
    /// The window length.
    pub every: Duration,
    /// The retention of its windows; `None` is unlimited.
    pub keep: Option<Duration>,
}

/// Builds the rollups of a store that this process writes.
///
/// ```
/// use std::sync::Arc;
/// use std::time::Duration;
/// use tidewire_query::{Engine, rollup::{Builder, Spec}};
/// use tidewire_store::{Kind, Store, TableName, Value};
///
/// let dir = tempfile::tempdir()?;
/// let store = Arc::new(Store::open(dir.path(), Default::default())?);
/// let mut batch = store.batch();
/// let rows = batch.rows(&TableName::new("pump"));
/// let (oslo, celsius) = (rows.series([("site", "oslo")]), rows.column("celsius", Kind::Float));
/// for second in 0..120 {
///     rows.set(celsius, Value::Float(second as f64));
///     rows.end(oslo, second * 1_000_000_000);
/// }
/// store.wait(store.write(batch)?)?;
///
/// let spec = Spec { tables: "pump".into(), every: Duration::from_secs(60), keep: None };
/// assert_eq!(Builder::new(store, vec![spec]).run_once()?, 2);
/// let engine = Engine::open(dir.path())?;
/// let rows = engine.sql_blocking(r#"SELECT max_celsius FROM "tidewire.rollup_1m.pump" ORDER BY time"#)?;
/// assert_eq!(rows.value(1, "max_celsius"), Some(119.0.into()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Builder {
    open: OpenStore,
    specs: Vec<Spec>,
    /// The catalog and topic count when the sources were last marked.
    marked: Option<(Arc<tables::Catalog>, usize)>,
    /// When windows of a table last failed.
    failed: HashMap<TableName, Instant>,
    /// The first failure of this run.
    failure: Option<String>,
    stopping: Arc<AtomicBool>,
}

struct Job {
    /// Its index among the tables that are built.
    source: usize,
    table: TableId,
    times: Range<i64>,
}

fn patterns(specs: &[Spec]) -> Vec<(String, i64)> {
    specs.iter().map(|it| (it.tables.clone(), saturating_nanos(it.every).max(1))).collect()
}

impl Builder {
    pub fn new(store: Arc<Store>, specs: Vec<Spec>) -> Self {
        let (failed, stopping) = Default::default();
        Self { open: OpenStore::new(store), specs, marked: None, failed, failure: None, stopping }
    }

    /// Updates all rollups. Returns how many rows were written or overwritten.
    ///
    /// # Errors
    /// A read or write failed. All other windows are still built.
    pub fn run_once(&mut self) -> Result<u64, QueryError> {
        let dir = self.open.store.dir().to_owned();
        let count = self.advance_all().map_err(|source| QueryError::Store { dir, source })?;
        self.failure.take().map_or(Ok(count), |why| Err(QueryError::Plan(why)))
    }

    fn advance_all(&mut self) -> Result<u64, StoreError> {
        let store = self.open.store.clone();
        if self.marked.is_none() {
            store.configure_rollups(&patterns(&self.specs), None)?;
            self.mark_untraced()?;
        }
        let now = store.now();
        if now < MIN_VALID_CLOCK {
            return Ok(0);
        }
        // Every later read sees the journal up to here.
        let through = store.sync()?;
        let (catalog, topics) = (store.catalog(), store.topic_count());
        if !self.marked.as_ref().is_some_and(|it| Arc::ptr_eq(&it.0, &catalog) && it.1 == topics) {
            store.mark_sources()?;
            self.marked = Some((catalog, topics));
        }
        self.failed.retain(|_, when| when.elapsed() < RETRY_INTERVAL);
        let (before, mut count) = (store.rollups(), 0);
        let mut after = before.clone();
        for (rollup, spec) in after.iter_mut().zip(self.specs.clone()) {
            let keep = spec.keep.map_or(i64::MAX, saturating_nanos);
            let from = spec.keep.map_or(i64::MIN, |_| {
                let expired_before = store.steady_now().saturating_sub(keep);
                rollup.window(expired_before).saturating_add(rollup.every)
            });
            // Windows built by an earlier release have no sketches.
            let sketched = rollup.sketched.min(rollup.until);
            let next = Rollup {
                through,
                until: rollup.window(now).max(rollup.until),
                from,
                sketched,
                ..rollup.clone()
            };
            count += self.advance(rollup, &next, Policy { duration: keep })?;
            if self.stopping.load(Ordering::Relaxed) {
                return Ok(count);
            }
            *rollup = next;
        }
        if after != before {
            store.set_rollups(after)?;
        }
        Ok(count)
    }

    /// Rollups of an earlier release have no traces. Their windows are built again, as far as they still have their rows.
    fn mark_untraced(&self) -> Result<(), StoreError> {
        let tables = self.open.store.tables();
        let mut untraced = Vec::new();
        for (source, rolled) in tables.marks() {
            for &every in rolled.rollups.keys() {
                let Some(table) = tables.table(&Rollup::new("", every).table(source)) else {
                    continue;
                };
                if !table.schema.read().columns().iter().any(|it| it.name.starts_with("trace_")) {
                    let due = Ranges::all().minus(&rolled.gone());
                    untraced.push((source.clone(), Built { every, due, ..Built::default() }));
                }
            }
        }
        self.open.store.finish_rollups(&untraced)
    }

    fn advance(
        &mut self,
        known: &Rollup,
        next: &Rollup,
        policy: Policy,
    ) -> Result<u64, StoreError> {
        let (tables, every) =
            (self.open.store.between_deletions(|| self.open.store.tables()), known.every);
        let new = Rollup { through: known.through, ..next.clone() };
        let is_idle = (known.through, known.until) == (next.through, next.until);
        let touched = if is_idle { BTreeSet::new() } else { tables.touched(&new, known.until)? };
        let (mut built, mut jobs, mut catalogs) =
            (Vec::new(), Vec::new(), LazyCatalog::new(&tables));
        let (open, mut policies) = (next.from..i64::MAX, BTreeSet::new());
        let mut split_windows = None;
        for (source, rolled) in tables.marks() {
            let Some(marks) = rolled.rollups.get(&every) else { continue };
            let is_dirty = marks.dirty.overlaps(&open) && !self.failed.contains_key(source);
            let id = TableId::from_store(source, rolled.is_topic);
            let is_touched = !is_idle && id.may_have_changed(&touched);
            if !(is_dirty || is_touched) || !known.is_for(&id.title(&tables)) {
                continue;
            }
            let table = catalogs.containing(&id, &self.open)?.open(&id);
            let dirty = if is_dirty {
                marks.dirty.outward(every).within(&open.clone().into())
            } else {
                Ranges::default()
            };
            let target = known.table(source);
            let find = || -> Result<_, StoreError> {
                let mut windows = BTreeSet::new();
                if let Some(table) = &table {
                    windows = table.changed_windows(&new, known.until)?;
                }
                for times in dirty.within(&(i64::MIN..next.until).into()).iter() {
                    windows.extend(tables.windows(&target, every, times.clone())?);
                    if let Some(table) = &table {
                        windows.extend(table.windows(every, times)?);
                    }
                }
                Ok(windows)
            };
            let split = match &split_windows {
                Some(known) => known,
                None => split_windows.insert(self.split_windows(every)?),
            };
            let mut one = Built { every, version: rolled.version, ..Built::default() };
            match find() {
                Ok(windows) => {
                    one.due =
                        windows.iter().map(|start| *start..start.saturating_add(every)).collect();
                    one.done = one.due.within(&open.clone().into()).union(&dirty).minus(split);
                    let is_whole =
                        |start: &i64| !split.overlaps(&(*start..start.saturating_add(1)));
                    let starts: Vec<i64> =
                        windows.range(next.from..).copied().filter(is_whole).collect();
                    for starts in starts
                        .chunk_by(|a, b| a.saturating_add(every) == *b)
                        .flat_map(|it| it.chunks(MAX_WINDOWS))
                    {
                        let times = starts[0]..starts[starts.len() - 1].saturating_add(every);
                        jobs.push(Job { source: built.len(), table: id.clone(), times });
                        policies.insert((target.database.clone(), target.policy.clone()));
                    }
                }
                Err(error) => {
                    one.due = Ranges::all();
                    self.fail(source, &error.to_string());
                }
            }
            built.push((source.clone(), one));
        }
        drop((catalogs, tables));
        self.set_policies(known, policies, &policy)?;
        let (mut count, mut rest, mut attempts) = (0, &jobs[..], 0);
        while !rest.is_empty() && !self.stopping.load(Ordering::Relaxed) {
            match self.attempt(known, rest, &mut built, &mut count)? {
                Some(done) => (rest, attempts) = (&rest[done..], 0),
                None if attempts < MAX_ATTEMPTS => attempts += 1,
                // They stay dirty.
                None => break,
            }
        }
        for job in rest {
            let one = &mut built[job.source].1;
            (one.done, one.due) = (
                one.done.minus(&job.times.clone().into()),
                one.due.union(&job.times.clone().into()),
            );
        }
        self.open.store.finish_rollups(&built).map(|()| count)
    }

    /// The windows whose series are divided among groups. They stay dirty, and their rows stay, until one group has them whole. With
    /// long rollups that never happens, so they are built in parts.
    fn split_windows(&self, every: i64) -> Result<Ranges, StoreError> {
        if !windows_stay_whole(self.specs.iter().map(|spec| saturating_nanos(spec.every))) {
            return Ok(Ranges::default());
        }
        let share = Share::read(self.open.store.dir())?;
        Ok(share.map(|it| it.map.owners.split_windows(every)).unwrap_or_default())
    }

    /// The times at which the owners of rows change, if the recording is a share of a cluster.
    fn cuts(&self) -> Result<BTreeSet<i64>, StoreError> {
        let share = Share::read(self.open.store.dir())?;
        Ok(share.map(|it| it.map.cuts()).unwrap_or_default())
    }

    /// Creates or updates the retention policies of a rollup, which decide how long it is kept.
    fn set_policies(
        &self,
        rollup: &Rollup,
        mut names: BTreeSet<(String, String)>,
        policy: &Policy,
    ) -> Result<(), StoreError> {
        let (catalog, own) = (self.open.store.catalog(), rollup.policy());
        let existing = catalog.databases.iter().filter(|(_, it)| it.policies.contains_key(&own));
        names.extend(existing.map(|(database, _)| (database.clone(), own.clone())));
        for (database, name) in names {
            if catalog
                .databases
                .get(&database)
                .is_some_and(|it| it.policies.get(&name) != Some(policy))
            {
                self.open.store.set_policy(&database, &name, policy.clone(), false)?;
            }
        }
        Ok(())
    }

    /// Runs jobs until a batch is full, and returns their number. `None` if they must be repeated.
    fn attempt(
        &mut self,
        rollup: &Rollup,
        jobs: &[Job],
        built: &mut [(TableName, Built)],
        count: &mut u64,
    ) -> Result<Option<usize>, StoreError> {
        let store = self.open.store.clone();
        let (mut basis, mut batch, mut done) = (store.rollup_basis()?, store.batch(), 0);
        let (tables, before) = (store.between_deletions(|| store.tables()), *count);
        // IMPORTANT: after the snapshot, so that the map is as new as all its rows.
        let cuts = self.cuts()?;
        let mut write = |batch: &mut Batch, count: &mut u64| -> Result<bool, StoreError> {
            let rows = batch.len() as u64;
            let is_written = rows == 0
                || store.write_rollups(std::mem::replace(batch, store.batch()), &mut basis)?;
            *count += if is_written { rows } else { 0 };
            Ok(is_written)
        };
        for job in jobs {
            let (source, one) = &mut built[job.source];
            let flush: &mut Flush<'_> =
                &mut |batch| Ok(batch.len() < BATCH_ROWS || write(batch, count)?);
            match self.build(rollup, source, job, &tables, &cuts, (&mut batch, flush)) {
                Ok(None) => return Ok(None),
                Ok(Some(found)) if !found.stale.is_empty() => {
                    let remove = || self.remove_stale(&rollup.table(source), found);
                    return store.with_series_numbers(remove).map(|()| None);
                }
                Ok(Some(found)) => {
                    one.inexact = one.inexact.union(&found.inexact.into_iter().collect())
                }
                Err(error) => {
                    let times = Ranges::from(job.times.clone());
                    (one.done, one.due) = (one.done.minus(&times), one.due.union(&times));
                    self.fail(source, &error.to_string());
                }
            }
            done += 1;
            if *count > before || self.stopping.load(Ordering::Relaxed) {
                break;
            }
        }
        Ok(write(&mut batch, count)?.then_some(done))
    }

    fn build(
        &self,
        rollup: &Rollup,
        source: &TableName,
        job: &Job,
        tables: &Tables,
        cuts: &BTreeSet<i64>,
        (batch, flush): (&mut Batch, &mut Flush<'_>),
    ) -> Result<Option<DiffResult>, SourceError> {
        let mut catalogs = LazyCatalog::new(tables);
        let catalog = catalogs.containing(&job.table, &self.open)?;
        let (tables, Some(table)) = (catalog.store(), catalog.open(&job.table)) else {
            return Ok(Some(DiffResult::default()));
        };
        let (Some(rows), Some(rolled)) =
            (table.series(PREFETCH_BYTES)?, tables.marks().get(source))
        else {
            return Ok(Some(DiffResult::default()));
        };
        let mut expired = rolled.gone().union(&(i64::MIN..rollup.fixed).into());
        // Another recorder may have evicted rows for lack of space.
        if self.open.store.is_replicated() && tables.is_away(&job.times) {
            expired = Ranges::all();
        }
        let (target, every, times) = (&rollup.table(source), rollup.every, job.times.clone());
        let mut found = RollupDiff { rows: &*rows, catalog, target, every, times, expired, cuts }
            .build(batch, flush)?;
        if let Some(found) = &mut found {
            // SQL counts all samples of one series and instant, and rollups the last one.
            let mut counts = table.sql_row_counts(rollup, &job.times)?;
            counts.retain(|start, count| found.counts.get(start) != Some(count));
            found.inexact.extend(counts.keys().map(|start| *start..start.saturating_add(every)));
        }
        Ok(found)
    }

    /// Deletes rollup windows that have values which their rows lack.
    fn remove_stale(&self, target: &TableName, found: DiffResult) -> Result<(), StoreError> {
        let tables = self.open.store.tables();
        let mut windows: BTreeMap<i64, Vec<u32>> = BTreeMap::new();
        for (start, tags) in found.stale {
            let Some(view) = tables.view(target, &(start..=start))? else { continue };
            let series = view.all_series().find(tags.iter().map(|(tag, value)| (&**tag, &**value)));
            windows.entry(start).or_default().extend(series);
        }
        windows.iter().try_for_each(|(start, series)| {
            self.open.store.delete(target, series, &(*start..=*start))
        })
    }

    fn fail(&mut self, source: &TableName, why: &str) {
        self.failed.insert(source.clone(), Instant::now());
        self.failure
            .get_or_insert_with(|| format!("cannot build the rollups of {:?}: {why}", source.name));
    }
}

/// Builds rollups on a thread of its own until it is dropped.
#[derive(Debug)]
pub struct BackgroundBuilder {
    /// To stop the thread, this is set and then `stop` is dropped.
    stopping: Arc<AtomicBool>,
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl BackgroundBuilder {
    /// Starts the thread.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn start(store: Arc<Store>, specs: Vec<Spec>) -> std::io::Result<Self> {
        Self::start_and(store, specs, |_| {})
    }

    /// Starts the thread, and sets the store's retention so that no row expires before it is in its rollups.
    ///
    /// # Errors
    /// A write failed, or no thread can be started.
    pub fn start_keeping(
        store: Arc<Store>,
        specs: Vec<Spec>,
        keep: Retention,
    ) -> std::io::Result<Self> {
        store.configure_rollups(&patterns(&specs), Some(keep)).map_err(std::io::Error::other)?;
        Self::start(store, specs)
    }

    /// Starts the thread, which calls `then` after its first run. If that run is short, it has finished when this returns.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn start_and(
        store: Arc<Store>,
        specs: Vec<Spec>,
        then: impl FnOnce(&Store) + Send + 'static,
    ) -> std::io::Result<Self> {
        let ((stop, stopped), (begin, begun)) = (channel(), channel::<()>());
        let mut builder = Builder::new(store, specs);
        let stopping = builder.stopping.clone();
        let run = move || {
            let mut last_logged = String::new();
            let mut run_once = |builder: &mut Builder| {
                let failure = builder.run_once().err().map(|error| error.to_string());
                if let Some(why) = failure.filter(|why| *why != last_logged) {
                    tracing::warn!("rollups are delayed: {why}");
                    last_logged = why;
                }
            };
            run_once(&mut builder);
            if builder.stopping.load(Ordering::Relaxed) {
                return;
            }
            then(&builder.open.store);
            drop(begin);
            while stopped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                run_once(&mut builder);
            }
        };
        let thread = std::thread::Builder::new().name("rollups".into()).spawn(run)?;
        let _ = begun.recv_timeout(POLL_INTERVAL);
        Ok(Self { stopping, stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for BackgroundBuilder {
    fn drop(&mut self) {
        self.stopping.store(true, Ordering::Relaxed);
        drop(self.stop.take());
        // An error is a panic, which was already logged.
        self.thread.take().map(JoinHandle::join);
    }
}
