//! InfluxQL over a recording: this module connects the executor of `tidewire_influxql` to the
//! store. [`Influx`] is for the process that writes the recording, and also runs statements that
//! modify it. Other processes read through [`Engine::influxql`](crate::Engine::influxql).
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_influxql::result::{Epoch, json};
//! use tidewire_influxql::{Options, parse};
//! use tidewire_query::influxql::Influx;
//! use tidewire_store::{Kind, Store, StoreOptions, TableName, Value};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Arc::new(Store::open(dir.path(), StoreOptions::default())?);
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("cpu"));
//! let host = rows.series([("host", "a")]);
//! let usage = rows.column("usage", Kind::Float);
//! for second in 0..10 {
//!     rows.set(usage, Value::Float(second as f64));
//!     rows.end(host, second * 1_000_000_000);
//! }
//! store.write(batch)?;
//!
//! let influx = Influx::new(store);
//! let run = |text: &str| -> Result<String, Box<dyn std::error::Error>> {
//!     let result = |statement| influx.run(statement, None, &Options::default());
//!     let results: Vec<_> = parse(text)?.iter().map(result).collect();
//!     Ok(String::from_utf8(json(&results, Epoch::Seconds))?)
//! };
//! assert_eq!(
//!     run("SELECT max(usage) FROM cpu WHERE host = 'a' AND time < 5s")?,
//!     r#"{"results":[{"statement_id":0,"series":[{"name":"cpu","columns":["time","max"],"values":[[4,4]]}]}]}"#
//! );
//! assert_eq!(run("DROP MEASUREMENT cpu")?, r#"{"results":[{"statement_id":0}]}"#);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod cancel;
mod change;
mod correct;
mod database;
mod deletion;
mod describe;
mod dry_run;
mod errors;
mod policies;
mod query;
mod result;
mod ros_names;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use tidewire_influxql::result::QueryResult;
use tidewire_influxql::statement::{Listing, Statement};
use tidewire_influxql::{Options, QueryError, SourceError, Table};
use tidewire_store::{DATABASE, Store};

pub use cancel::{Stop, Stopped};
pub(crate) use correct::deletion_by_value;
use database::{DatabaseSource, PREFETCH_SHARE};
pub(crate) use deletion::deletion_in;
pub use deletion::{DeletedRows, deleted_rows, deletion_from};
use errors::read_error;
pub(crate) use query::query;
use result::database_list;
use ros_names::resolve_ros_names;

use crate::source::shards::Attempt;
use crate::source::{Catalog, FieldTypeChanged, OpenStore, ReadScope};

/// The prefix of a warning about damaged data that was skipped.
pub const DAMAGE: &str = "the result lacks what is damaged: ";

/// The result of [`Influx::run_past_damage`], which may lack data.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct PartialResult {
    /// The rows, and the warnings that are not about missing data.
    pub result: QueryResult,
    /// A warning for each part that is damaged or unavailable. Without any, the result is whole.
    pub damage_warnings: Vec<String>,
    /// Says how many rows a `DELETE` has removed.
    pub deleted: Option<String>,
}

impl PartialResult {
    /// The result with all warnings, those about missing data first.
    pub fn with_all_warnings(mut self) -> QueryResult {
        self.result.warnings.splice(..0, self.damage_warnings);
        self.result
    }
}

/// Runs InfluxQL on a store that this process has open.
#[derive(Clone, Debug)]
pub struct Influx {
    open: OpenStore,
}

impl Influx {
    pub fn new(store: Arc<Store>) -> Self {
        Self { open: OpenStore::new(store) }
    }

    /// Runs one statement. A query sees all earlier writes. A modification returns no series.
    ///
    /// `database` applies unless the statement names one. Its default is [`DATABASE`].
    ///
    /// # Errors
    /// [`QueryError::NoDatabase`] if there is no such database, [`QueryError::Write`] if the disk
    /// refuses a change, else as [`tidewire_influxql::run`].
    pub fn run(
        &self,
        statement: &Statement,
        database: Option<&str>,
        options: &Options,
    ) -> Result<QueryResult, QueryError> {
        self.run_for(statement, database, options, &ReadScope::all(), &|| false)
    }

    /// Runs one statement like [`Influx::run`], within a read scope, until `stop` returns `true`.
    ///
    /// # Errors
    /// It fails like [`Influx::run`]. A stopped query gives [`QueryError::Read`] with [`Stopped`].
    pub fn run_for(
        &self,
        statement: &Statement,
        database: Option<&str>,
        options: &Options,
        scope: &ReadScope,
        stop: &Stop<'_>,
    ) -> Result<QueryResult, QueryError> {
        Ok(self.run_past_damage(statement, database, options, scope, stop)?.with_all_warnings())
    }

    /// Says what a `DELETE`, `UPDATE` or `ALTER TABLE` would do, and changes nothing.
    ///
    /// # Errors
    /// The statement would be refused, or is of another kind.
    #[doc(hidden)]
    pub fn dry_run(
        &self,
        statement: &Statement,
        database: Option<&str>,
        options: &Options,
        scope: &ReadScope,
    ) -> Result<String, QueryError> {
        dry_run::effect(&self.open, statement, database.unwrap_or(DATABASE), scope, options)
    }

    /// Works like [`Influx::run_for`], but keeps the warnings about missing data apart.
    ///
    /// # Errors
    /// It fails like [`Influx::run_for`].
    pub fn run_past_damage(
        &self,
        statement: &Statement,
        database: Option<&str>,
        options: &Options,
        scope: &ReadScope,
        stop: &Stop<'_>,
    ) -> Result<PartialResult, QueryError> {
        let database = statement.database().or(database).unwrap_or(DATABASE);
        if statement.is_change() {
            let mut outcome = PartialResult::default();
            if let Some(removed) = change::apply(&self.open, statement, database, scope, options)? {
                outcome.deleted = Some(removed.note());
                if removed.tests_fields {
                    outcome.result.warnings.push(removed.note());
                }
            }
            return Ok(outcome);
        }

        let mut attempt = Attempt::first();
        loop {
            let lost_files_before = self.open.pool.lost_files();
            let sharded = self.open.sharded_catalog(scope, &attempt).map_err(read_error)?;
            match self.query_once(sharded, statement, database, options, scope, stop) {
                // The next attempt sees the field's new type.
                Err(QueryError::Read(error)) if error.is::<FieldTypeChanged>() => {}
                // The file has moved, or another recorder has a replica.
                Err(QueryError::Read(_)) if self.open.pool.lost_files() != lost_files_before => {}
                // The cluster may have changed under this attempt.
                Err(_)
                    if let Some(next) = attempt.next()
                        && !stop() =>
                {
                    attempt = next
                }
                result => return result,
            }
        }
    }

    /// Passes the wanted row tables and topics of a database to `read` as series, without rollups,
    /// until it breaks. This is for protocols that have neither a query language nor warnings. A
    /// row table hides a topic of the same name.
    ///
    /// # Errors
    /// Some of what `read` scanned is damaged or unavailable.
    pub fn read_series<B>(
        &self,
        database: &str,
        scope: &ReadScope,
        is_wanted: impl Fn(&str) -> bool,
        mut read: impl FnMut(&str, &dyn Table) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>, SourceError> {
        // The caller cannot warn of a partial result, so every group of a cluster has to answer.
        let sharded = self.open.sharded_catalog(&scope.clone().partial(false), &Attempt::only())?;
        if let Some(cluster) = &sharded {
            cluster.require_all()?;
        }

        let table_catalog = match &sharded {
            Some(cluster) => cluster.without_topics(),
            None => self.local_row_tables(scope),
        };
        let Some(definition) = table_catalog.databases().databases.get(database) else {
            return Ok(ControlFlow::Continue(()));
        };
        let policy = &definition.default;
        let mut tables = table_catalog.measurements(database, policy);
        tables.retain(|name| is_wanted(name));

        let mut topics = self.topic_names(sharded.as_ref());
        topics.retain(|name| is_wanted(name) && tables.binary_search(name).is_err());
        // Local topics need a snapshot of the files, which is taken only if one of them is wanted.
        let topic_catalog = match sharded {
            Some(cluster) => Some(cluster),
            None if topics.is_empty() => None,
            None => Some(self.open.catalog(database, None, scope)?),
        };

        let mut wanted: Vec<_> = tables.iter().map(|name| (&table_catalog, name)).collect();
        if let Some(catalog) = &topic_catalog {
            wanted.extend(topics.iter().map(|name| (catalog, name)));
        }
        let memory = Options::default().most_bytes / PREFETCH_SHARE;
        for (catalog, name) in wanted {
            let Some(table) = catalog.measurement(database, policy, name) else { continue };
            let Some(series) = table.series(memory)? else { continue };
            let flow = read(name, &*series);
            require_intact(catalog)?;
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// The row tables of this store, which can be read without a snapshot of its files.
    fn local_row_tables(&self, scope: &ReadScope) -> Catalog {
        Catalog::of_row_tables(scope.tables(self.open.store.tables()))
    }

    fn topic_names(&self, sharded: Option<&Catalog>) -> BTreeSet<String> {
        match sharded {
            Some(cluster) => cluster.topic_names().map(str::to_owned).collect(),
            None => self.open.store.topics_from(0).iter().map(|topic| topic.name.clone()).collect(),
        }
    }

    /// Makes one attempt at a statement that only reads. `sharded` has the tables of all groups if
    /// the store is in a sharded cluster.
    fn query_once(
        &self,
        sharded: Option<Catalog>,
        statement: &Statement,
        database: &str,
        options: &Options,
        scope: &ReadScope,
        stop: &Stop<'_>,
    ) -> Result<PartialResult, QueryError> {
        let statement = &*resolve_ros_names(statement, &|name| match &sharded {
            // Only the default database has topics.
            Some(_) if database != DATABASE => None,
            Some(cluster) => cluster.ros_topic(name),
            None => self.open.own_names().ros_topic(database, name, scope),
        });
        let lists_databases =
            matches!(statement, Statement::Show(show) if show.what == Listing::Databases);
        let catalog = Arc::new(match sharded {
            Some(cluster) => cluster,
            None if lists_databases => self.local_row_tables(scope),
            None => self.open.catalog(database, Some(statement), scope).map_err(read_error)?,
        });

        let mut result = if lists_databases {
            catalog.require_all().map_err(read_error)?;
            database_list(catalog.databases())
        } else {
            DatabaseSource::new(catalog.clone(), database, options.most_bytes)?
                .run(statement, options, stop)?
        };

        let diagnostics = &catalog.diagnostics;
        diagnostics.check().map_err(|error| QueryError::Read(error.into()))?;
        result.warnings.extend(diagnostics.warnings());
        let damage_warnings =
            diagnostics.damaged().iter().map(|what| format!("{DAMAGE}{what}")).collect();
        Ok(PartialResult { deleted: None, result, damage_warnings })
    }
}

/// Fails if anything that was read from a catalog so far is damaged or unavailable.
fn require_intact(catalog: &Catalog) -> Result<(), SourceError> {
    catalog.diagnostics.check()?;
    match catalog.diagnostics.damaged().into_iter().next() {
        Some(damage) => Err(damage.into()),
        None => Ok(()),
    }
}

#[doc(hidden)]
#[deprecated(note = "use `DeletedRows`")]
pub type Gone = DeletedRows;

#[doc(hidden)]
#[deprecated(note = "use `deleted_rows`")]
pub use deleted_rows as gone;
