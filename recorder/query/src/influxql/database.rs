//! One database of a [`Catalog`] as InfluxQL's data source.

use std::sync::{Arc, Mutex, PoisonError};

use tidewire_influxql::result::QueryResult;
use tidewire_influxql::statement::{Measurement, Select, Show, Statement, Which};
use tidewire_influxql::{Options, Policy, QueryError as InfluxError, Source, SourceError, Table};
use tidewire_store::{Rollup, StoreError, TableName, tables};

use super::cancel::{Cancellable, Stop};
use crate::error::QueryError;
use crate::output::rfc3339;
use crate::rollup::WithRollups;
use crate::source::shards::of_statement;
use crate::source::{Catalog, Extent, TableSource};

/// The part of a query's memory that a table may use for prefetching: a quarter.
pub(super) const PREFETCH_SHARE: usize = 4;

pub(super) struct Database {
    pub catalog: Arc<Catalog>,
    name: String,
    policies: tables::Database,
    memory: usize,
    /// Whether an unknown measurement is an error. InfluxDB returns no rows for it.
    is_strict: bool,
    /// The tables that were opened, under the names in the query.
    opened: Mutex<Vec<(String, Arc<dyn TableSource>)>>,
}

impl Database {
    pub fn new(
        catalog: impl Into<Arc<Catalog>>,
        name: &str,
        memory: usize,
    ) -> Result<Self, InfluxError> {
        let (catalog, name): (Arc<Catalog>, _) = (catalog.into(), name.to_owned());
        let Some(policies) = catalog.databases().databases.get(&name).cloned() else {
            catalog.require_all().map_err(|error| InfluxError::Read(error.into()))?;
            return Err(InfluxError::NoDatabase(name));
        };
        Ok(Self { catalog, name, policies, memory, is_strict: false, opened: Mutex::default() })
    }

    /// Runs a statement that only reads.
    pub fn run(
        &self,
        statement: &Statement,
        options: &Options,
        stop: &Stop<'_>,
    ) -> Result<QueryResult, InfluxError> {
        let session = self.catalog.session();
        let failed = |error: StoreError| InfluxError::Read(error.into());
        if let Some(session) = session {
            session.conditions.get_or_init(|| of_statement(statement));
            if matches!(statement, Statement::Show(_)) {
                session.require_all().map_err(failed)?;
            }
        }
        let result =
            tidewire_influxql::run(statement, &Cancellable { source: self, stop }, options);
        session.map_or(Ok(()), |session| session.check()).map_err(failed).and(result)
    }

    /// Makes unknown measurements errors.
    pub fn strict(self) -> Self {
        Self { is_strict: true, ..self }
    }

    fn names(&self, policy: Option<&str>) -> Vec<String> {
        self.catalog.measurements(&self.name, policy.unwrap_or(&self.policies.default))
    }

    fn find(&self, policy: Option<&str>, name: &str) -> Option<Arc<dyn TableSource>> {
        self.catalog.measurement(&self.name, policy.unwrap_or(&self.policies.default), name)
    }

    /// Where the windows of a query end if it sets no end.
    pub fn end_time(&self, select: &Select, now: i64) -> Option<i64> {
        let ends = select.measurements().into_iter().flat_map(|from| {
            let policy = from.policy.as_deref();
            let names = self.names(policy).into_iter().filter(|name| from.which.matches(name));
            names.filter_map(move |name| self.find(policy, &name)?.end_time(now))
        });
        ends.max().or_else(|| self.catalog.last_sample_time())
    }

    /// Rejects a `SHOW` of an unknown measurement, which would list nothing.
    pub fn check(&self, show: &Show) -> Result<(), QueryError> {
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

    /// Warnings about the tables that were read. For an empty result they also say when these have rows.
    pub fn notes(&self, is_empty: bool) -> Vec<String> {
        let time = |ns: i64| rfc3339(ns.into(), Some("UTC"));
        let mut notes = Vec::new();
        for (name, table) in self.opened.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            notes.extend(table.warning());
            let noun = table.row_noun();
            match is_empty.then(|| table.extent()) {
                Some(Extent { times: Some((first, last)), .. }) => {
                    notes.push(format!(
                        "\"{name}\" has {noun}s from {} to {}",
                        time(first),
                        time(last)
                    ));
                }
                Some(Extent { rows: Some(0), .. }) => {
                    notes.push(format!("\"{name}\" has no {noun}s"))
                }
                _ => {}
            }
        }
        notes.sort();
        notes.dedup();
        notes
    }
}

impl Source for Database {
    fn policies(&self) -> Result<Vec<Policy>, SourceError> {
        let policy = |(name, policy): (&String, &tables::Policy)| Policy {
            name: name.clone(),
            duration: policy.duration,
            default: *name == self.policies.default,
            rollup: Rollup::is_one(&TableName::of(&self.name, name, "")),
            ..Policy::default()
        };
        Ok(self.policies.policies.iter().map(policy).collect())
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
        match self.is_strict {
            true => Err(QueryError::unknown_table(name, self.names(policy)).into()),
            false => Ok(None),
        }
    }
}
