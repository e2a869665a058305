//! Keeps the rollups of a store up to date.
//!
//! A rollup has aggregates of a *source*, a topic or table, for each *window* of time. A window has
//! to be built if it has just ended, if it has rows that the rollup has not seen, or if the store's
//! *marks* call it dirty, as after a deletion (`docs/decisions/0021-rollup-marks.md`).
//!
//! For each rollup, a run finds these windows (`due`), builds them (`jobs`), and clears their
//! marks. At the end it saves how far the rollups have got. Building a window twice does no harm.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_store::replication::shards::{Share, windows_stay_whole};
use tidewire_store::rollups::{Built, Ranges};
use tidewire_store::tables::{self, Policy};
use tidewire_store::{Rollup, Store, StoreError};
use tidewire_text::duration::saturating_nanos;

use super::due::DueWork;
use super::failures::BuildFailures;
use super::jobs::JobRunner;
use crate::error::QueryError;
use crate::source::OpenStore;

/// A clock before this time, in ns since the Unix epoch, has not been set.
const MIN_VALID_CLOCK: i64 = 1_600_000_000_000_000_000;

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
/// let oslo = rows.series([("site", "oslo")]);
/// let celsius = rows.column("celsius", Kind::Float);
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
    /// This is `None` until a run has given marks to the sources.
    marked: Option<MarkedSources>,
    failures: BuildFailures,
    /// Setting this ends a run after its current job.
    pub(super) stopping: Arc<AtomicBool>,
}

/// The tables and topics that existed when the sources were last marked.
struct MarkedSources {
    catalog: Arc<tables::Catalog>,
    topic_count: usize,
}

/// The name pattern and the window length in ns of each rollup, as the store takes them.
pub(super) fn patterns(specs: &[Spec]) -> Vec<(String, i64)> {
    specs.iter().map(|spec| (spec.tables.clone(), saturating_nanos(spec.every).max(1))).collect()
}

impl Builder {
    /// Creates a builder. Nothing is written before [`Self::run_once`].
    pub fn new(store: Arc<Store>, specs: Vec<Spec>) -> Self {
        Self {
            open: OpenStore::new(store),
            specs,
            marked: None,
            failures: BuildFailures::default(),
            stopping: Arc::default(),
        }
    }

    pub(super) fn store(&self) -> &Store {
        &self.open.store
    }

    /// Updates all rollups. Returns how many rows were written or overwritten.
    ///
    /// # Errors
    /// A read or write failed. All other windows are still built.
    pub fn run_once(&mut self) -> Result<u64, QueryError> {
        let dir = self.open.store.dir().to_owned();
        let rows_written =
            self.advance_all().map_err(|source| QueryError::Store { dir, source })?;
        match self.failures.take_first() {
            Some(message) => Err(QueryError::Plan(message)),
            None => Ok(rows_written),
        }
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
        self.mark_new_sources()?;
        self.failures.allow_retries();

        let before = store.rollups();
        let mut after = before.clone();
        let mut rows_written = 0;
        for (rollup, spec) in after.iter_mut().zip(self.specs.clone()) {
            let keep = spec.keep.map(saturating_nanos);
            let next = Rollup {
                through,
                until: rollup.window(now).max(rollup.until),
                from: keep.map_or(i64::MIN, |keep| self.first_kept_window(rollup, keep)),
                // Windows built by an earlier release have no sketches.
                sketched: rollup.sketched.min(rollup.until),
                ..rollup.clone()
            };
            rows_written +=
                self.advance(rollup, &next, Policy { duration: keep.unwrap_or(i64::MAX) })?;
            if self.stopping.load(Ordering::Relaxed) {
                return Ok(rows_written);
            }
            *rollup = next;
        }

        if after != before {
            store.set_rollups(after)?;
        }
        Ok(rows_written)
    }

    /// The start of the first window that lies wholly within a retention of `keep` ns.
    fn first_kept_window(&self, rollup: &Rollup, keep: i64) -> i64 {
        let expired_before = self.open.store.steady_now().saturating_sub(keep);
        rollup.window(expired_before).saturating_add(rollup.every)
    }

    /// Has the store give marks to new sources, if its tables or topics have changed.
    fn mark_new_sources(&mut self) -> Result<(), StoreError> {
        let catalog = self.open.store.catalog();
        let topic_count = self.open.store.topic_count();
        let is_unchanged = self.marked.as_ref().is_some_and(|marked| {
            Arc::ptr_eq(&marked.catalog, &catalog) && marked.topic_count == topic_count
        });
        if !is_unchanged {
            self.open.store.mark_sources()?;
            self.marked = Some(MarkedSources { catalog, topic_count });
        }
        Ok(())
    }

    /// Rollups of an earlier release have no traces, the readings from which totals are computed.
    /// Their windows are built again, as far as they still have their rows.
    fn mark_untraced(&self) -> Result<(), StoreError> {
        let tables = self.open.store.tables();
        let mut untraced = Vec::new();
        for (source, rolled) in tables.marks() {
            for &every in rolled.rollups.keys() {
                let Some(table) = tables.table(&Rollup::new("", every).table(source)) else {
                    continue;
                };
                let has_traces = table
                    .schema
                    .read()
                    .columns()
                    .iter()
                    .any(|column| column.name.starts_with("trace_"));
                if !has_traces {
                    let due = Ranges::all().minus(&rolled.gone());
                    untraced.push((source.clone(), Built { every, due, ..Built::default() }));
                }
            }
        }
        self.open.store.finish_rollups(&untraced)
    }

    /// Brings one rollup from its `saved` state to the `next` one. Returns the rows written.
    fn advance(
        &mut self,
        saved: &Rollup,
        next: &Rollup,
        policy: Policy,
    ) -> Result<u64, StoreError> {
        let find_split = || split_windows(&self.open.store, &self.specs, saved.every);
        let DueWork { mut outcomes, jobs, policies } =
            DueWork::find(&self.open, saved, next, &find_split, &mut self.failures)?;
        self.set_policies(saved, policies, &policy)?;

        let runner = JobRunner {
            open: &self.open,
            rollup: saved,
            stopping: &self.stopping,
            failures: &mut self.failures,
            outcomes: &mut outcomes,
        };
        let rows_written = runner.run(&jobs)?;
        self.open.store.finish_rollups(&outcomes)?;
        Ok(rows_written)
    }

    /// Creates or updates the retention policies of a rollup, which decide how long it is kept.
    /// `names` has the database and the name of each policy that is about to be written to.
    fn set_policies(
        &self,
        rollup: &Rollup,
        mut names: BTreeSet<(String, String)>,
        policy: &Policy,
    ) -> Result<(), StoreError> {
        let catalog = self.open.store.catalog();
        let policy_name = rollup.policy();
        for (database, settings) in &catalog.databases {
            if settings.policies.contains_key(&policy_name) {
                names.insert((database.clone(), policy_name.clone()));
            }
        }

        for (database, name) in names {
            let Some(settings) = catalog.databases.get(&database) else { continue };
            if settings.policies.get(&name) != Some(policy) {
                self.open.store.set_policy(&database, &name, policy.clone(), false)?;
            }
        }
        Ok(())
    }
}

/// The windows whose series are divided among the groups of a sharded cluster. They stay dirty, and
/// their rows stay, until one group has them whole. With long rollups that never happens, so those
/// are built in parts, and none is returned here.
fn split_windows(store: &Store, specs: &[Spec], every: i64) -> Result<Ranges, StoreError> {
    if !windows_stay_whole(specs.iter().map(|spec| saturating_nanos(spec.every))) {
        return Ok(Ranges::default());
    }
    let share = Share::read(store.dir())?;
    Ok(share.map(|share| share.map.owners.split_windows(every)).unwrap_or_default())
}
