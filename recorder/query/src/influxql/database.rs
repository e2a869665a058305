//! Presents one database of a [`Catalog`] to the InfluxQL executor, with its topics and row tables
//! as measurements.
//!
//! In a sharded cluster, the catalog may not have asked every replica group for its tables. So
//! `require_all` comes before each listing, and before any name is reported as unknown.

use std::sync::{Arc, Mutex, PoisonError};

use tidewire_influxql::result::QueryResult;
use tidewire_influxql::statement::{Measurement, Select, Show, Statement, Which};
use tidewire_influxql::{Options, Policy, QueryError as InfluxError, Source, SourceError, Table};
use tidewire_store::{Rollup, TableName, tables};

use super::cancel::{CancellableSource, Stop};
use super::errors::read_error;
use crate::error::QueryError;
use crate::output::rfc3339;
use crate::rollup::WithRollups;
use crate::source::shards::of_statement;
use crate::source::{Catalog, Extent, TableSource};

/// The part of a query's memory that a table may use for prefetching: a quarter.
pub(super) const PREFETCH_SHARE: usize = 4;

pub(super) struct DatabaseSource {
    pub catalog: Arc<Catalog>,
    name: String,
    /// The retention policies of the database, and which of them is the default.
    definition: tables::Database,
    /// The bytes that the query may use.
    memory: usize,
    /// Whether an unknown measurement is an error. InfluxDB returns no rows for it.
    is_strict: bool,
    /// The tables that were opened, under the names in the query.
    opened: Mutex<Vec<(String, Arc<dyn TableSource>)>>,
}

impl DatabaseSource {
    pub fn new(
        catalog: impl Into<Arc<Catalog>>,
        name: &str,
        memory: usize,
    ) -> Result<Self, InfluxError> {
        let catalog: Arc<Catalog> = catalog.into();
        let name = name.to_owned();
        let Some(definition) = catalog.databases().databases.get(&name).cloned() else {
            catalog.require_all().map_err(read_error)?;
            return Err(InfluxError::NoDatabase(name));
        };
        Ok(Self { catalog, name, definition, memory, is_strict: false, opened: Mutex::default() })
    }

    /// Runs a statement that only reads.
    pub fn run(
        &self,
        statement: &Statement,
        options: &Options,
        stop: &Stop<'_>,
    ) -> Result<QueryResult, InfluxError> {
        let session = self.catalog.session();
        if let Some(session) = session {
            // The conditions on tags tell the cluster which series the statement can need.
            session.conditions.get_or_init(|| of_statement(statement));
            if matches!(statement, Statement::Show(_)) {
                session.require_all().map_err(read_error)?;
            }
        }

        let result =
            tidewire_influxql::run(statement, &CancellableSource { source: self, stop }, options);
        // A failure in the cluster takes precedence over whatever the statement has returned.
        if let Some(session) = session {
            session.check().map_err(read_error)?;
        }
        result
    }

    /// Makes unknown measurements errors.
    pub fn strict(self) -> Self {
        Self { is_strict: true, ..self }
    }

    fn names(&self, policy: Option<&str>) -> Vec<String> {
        self.catalog.measurements(&self.name, policy.unwrap_or(&self.definition.default))
    }

    fn find(&self, policy: Option<&str>, name: &str) -> Option<Arc<dyn TableSource>> {
        self.catalog.measurement(&self.name, policy.unwrap_or(&self.definition.default), name)
    }

    /// Where the windows of a query end if it sets no end: at the latest end of its tables, or else
    /// at the last sample of the recording.
    pub fn end_time(&self, select: &Select, now: i64) -> Option<i64> {
        let ends = select.measurements().into_iter().flat_map(|from| {
            let policy = from.policy.as_deref();
            let names = self.names(policy).into_iter().filter(|name| from.which.matches(name));
            names.filter_map(move |name| self.find(policy, &name)?.end_time(now))
        });
        ends.max().or_else(|| self.catalog.last_sample_time())
    }

    /// Rejects a `SHOW` of an unknown measurement, which would list nothing.
    pub fn check_show(&self, show: &Show) -> Result<(), QueryError> {
        for Measurement { which, policy, .. } in &show.from {
            if let Which::Name(name) = which
                && self.find(policy.as_deref(), name).is_none()
            {
                self.catalog.require_all().map_err(QueryError::of_cluster)?;
                return Err(QueryError::unknown_table(name, self.names(policy.as_deref())));
            }
        }
        Ok(())
    }

    /// Warnings about the tables that were read. For an empty result they also say when these have
    /// rows.
    pub fn notes(&self, is_result_empty: bool) -> Vec<String> {
        let mut notes = Vec::new();
        for (name, table) in self.opened.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            notes.extend(table.warning());
            if is_result_empty {
                notes.extend(note_on_extent(name, &**table));
            }
        }
        notes.sort();
        notes.dedup();
        notes
    }
}

/// Says when a table has rows, if that is known.
fn note_on_extent(name: &str, table: &dyn TableSource) -> Option<String> {
    let noun = table.row_noun();
    match table.extent() {
        Extent { times: Some((first, last)), .. } => {
            let first = rfc3339(first.into(), Some("UTC"));
            let last = rfc3339(last.into(), Some("UTC"));
            Some(format!("\"{name}\" has {noun}s from {first} to {last}"))
        }
        Extent { rows: Some(0), .. } => Some(format!("\"{name}\" has no {noun}s")),
        _ => None,
    }
}

impl Source for DatabaseSource {
    fn policies(&self) -> Result<Vec<Policy>, SourceError> {
        let policy = |(name, policy): (&String, &tables::Policy)| Policy {
            name: name.clone(),
            duration: policy.duration,
            default: *name == self.definition.default,
            rollup: Rollup::is_one(&TableName::of(&self.name, name, "")),
            ..Policy::default()
        };
        Ok(self.definition.policies.iter().map(policy).collect())
    }

    fn measurements(&self, policy: Option<&str>) -> Result<Vec<String>, SourceError> {
        self.catalog.require_all()?;
        Ok(self.names(policy))
    }

    fn table(
        &self,
        policy: Option<&str>,
        name: &str,
    ) -> Result<Option<Box<dyn Table + '_>>, SourceError> {
        if let Some(table) = self.find(policy, name)
            && let Some(reader) =
                WithRollups::open(&*table, &self.catalog, self.memory / PREFETCH_SHARE)?
        {
            self.opened
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push((name.to_owned(), table));
            return Ok(Some(reader));
        }
        self.catalog.require_all()?;
        if self.is_strict {
            return Err(QueryError::unknown_table(name, self.names(policy)).into());
        }
        Ok(None)
    }
}
