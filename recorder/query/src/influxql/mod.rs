//! InfluxQL over a recording. [`Influx`] is for the process that writes it, and also runs statements that modify it.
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
//! let (host, usage) = (rows.series([("host", "a")]), rows.column("usage", Kind::Float));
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
mod query;
mod result;
mod ros_names;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use tidewire_influxql::result::QueryResult;
use tidewire_influxql::statement::{Listing, Statement};
use tidewire_influxql::{Options, QueryError, SourceError, Table};
use tidewire_store::{DATABASE, Store, StoreError};

pub use cancel::{Stop, Stopped};
pub(crate) use change::deletion_in;
pub use change::{DeletedRows, deleted_rows, deletion_from};
pub(crate) use correct::deletion_by_value;
use database::{Database, PREFETCH_SHARE};
pub(crate) use query::query;
use result::database_list;
use ros_names::resolve_ros_names;

use crate::source::shards::Attempt;
use crate::source::{Catalog, FieldTypeChanged, OpenStore, ReadScope};

/// The prefix of a warning about damaged data that was skipped.
pub const DAMAGE: &str = "the result lacks what is damaged: ";

/// Runs InfluxQL on a store that this process has open.
#[derive(Clone, Debug)]
pub struct Influx {
    open: OpenStore,
}

impl Influx {
    pub fn new(store: Arc<Store>) -> Self {
        Self { open: OpenStore::new(store) }
    }

    /// Runs one statement. A query sees all earlier writes. A modification returns an empty result.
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

    /// As [`Influx::run`], within a read scope, until `stop` returns `true`.
    ///
    /// # Errors
    /// As [`Influx::run`], and [`QueryError::Read`] with [`Stopped`].
    pub fn run_for(
        &self,
        statement: &Statement,
        database: Option<&str>,
        options: &Options,
        scope: &ReadScope,
        stop: &Stop<'_>,
    ) -> Result<QueryResult, QueryError> {
        let database = statement.database().or(database).unwrap_or(DATABASE);
        if statement.is_change() {
            change::apply(&self.open, statement, (database, scope), options)?;
            return Ok(QueryResult::default());
        }
        let mut attempt = Attempt::first();
        loop {
            let lost = self.open.pool.lost_files();
            let sharded = self.open.sharded_catalog(scope, &attempt).map_err(read_error)?;
            match self.attempt(sharded, (statement, database), options, scope, stop) {
                Err(QueryError::Read(error)) if error.is::<FieldTypeChanged>() => {}
                // The file has moved, or another recorder has a replica.
                Err(QueryError::Read(_)) if self.open.pool.lost_files() != lost => {}
                Err(_) if let Some(next) = attempt.next().filter(|_| !stop()) => attempt = next,
                result => return result,
            }
        }
    }

    /// Passes the wanted row tables and topics of a database to `read` as series, without rollups, until it breaks. This is for
    /// protocols that have neither a query language nor warnings. A row table hides a topic of the same name.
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
        let sharded = self.open.sharded_catalog(&scope.clone().partial(false), &Attempt::only())?;
        sharded.iter().try_for_each(Catalog::require_all)?;

        let rows = match &sharded {
            Some(all) => all.without_topics(),
            None => Catalog::of_row_tables(scope.tables(self.open.store.tables())),
        };
        let Some(policy) = rows.databases().databases.get(database).map(|it| &*it.default) else {
            return Ok(ControlFlow::Continue(()));
        };
        let mut tables = rows.measurements(database, policy);
        tables.retain(|name| is_wanted(name));
        let mut topics: BTreeSet<String> = match &sharded {
            Some(all) => all.topic_names().map(str::to_owned).collect(),
            None => self.open.store.topics_from(0).iter().map(|topic| topic.name.clone()).collect(),
        };
        topics.retain(|name| is_wanted(name) && tables.binary_search(name).is_err());
        let snapshot = match sharded {
            None if !topics.is_empty() => Some(self.open.catalog(database, None, scope)?),
            sharded => sharded,
        };
        let topics = snapshot.iter().flat_map(|all| topics.iter().map(move |name| (all, name)));
        let memory = Options::default().most_bytes / PREFETCH_SHARE;
        for (catalog, name) in tables.iter().map(|name| (&rows, name)).chain(topics) {
            let Some(table) = catalog.measurement(database, policy, name) else { continue };
            let Some(series) = table.series(memory)? else { continue };
            let flow = read(name, &*series);
            catalog.diagnostics.check()?;
            if let Some(damage) = catalog.diagnostics.damaged().into_iter().next() {
                return Err(damage.into());
            }
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn attempt(
        &self,
        sharded: Option<Catalog>,
        (statement, database): (&Statement, &str),
        options: &Options,
        scope: &ReadScope,
        stop: &Stop<'_>,
    ) -> Result<QueryResult, QueryError> {
        let statement = &*resolve_ros_names(statement, &|name| match &sharded {
            Some(all) => all.ros_topic(name).filter(|_| database == DATABASE),
            None => self.open.own_names().ros_topic(database, name, scope),
        });
        let is_list = matches!(statement, Statement::Show(show) if show.what == Listing::Databases);
        let catalog = Arc::new(match sharded {
            Some(all) => all,
            None if is_list => Catalog::of_row_tables(scope.tables(self.open.store.tables())),
            None => self.open.catalog(database, Some(statement), scope).map_err(read_error)?,
        });
        let mut result = if is_list {
            catalog.require_all().map_err(read_error)?;
            database_list(catalog.databases())
        } else {
            Database::new(catalog.clone(), database, options.most_bytes)?
                .run(statement, options, stop)?
        };
        let diagnostics = &catalog.diagnostics;
        diagnostics.check().map_err(|error| QueryError::Read(error.into()))?;
        result.warnings.extend(diagnostics.damaged().iter().map(|what| format!("{DAMAGE}{what}")));
        result.warnings.extend(diagnostics.warnings());
        Ok(result)
    }
}

fn read_error(error: StoreError) -> QueryError {
    QueryError::Read(error.into())
}

#[doc(hidden)]
#[deprecated(note = "use `DeletedRows`")]
pub type Gone = DeletedRows;

#[doc(hidden)]
#[deprecated(note = "use `deleted_rows`")]
pub use deleted_rows as gone;
