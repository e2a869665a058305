//! One database of a recording as InfluxQL asks for it.

use std::sync::Arc;

use tidewire_influxql::{Policy, QueryError, Source, SourceError, Table};
use tidewire_store::tables::Database as Policies;
use tidewire_store::{Rollup, TableName, Tables};

use super::table::Measurement;
use crate::damage::Damage;
use crate::rollup::Rolled;

/// One database as of one moment.
pub(crate) struct Database {
    tables: Tables,
    /// With the rollups that the client may not read by their names.
    pub(crate) unfiltered: Tables,
    name: String,
    policies: Policies,
    damage: Arc<Damage>,
}

impl Database {
    pub(crate) fn new(tables: Tables, name: &str, damage: Arc<Damage>) -> Result<Self, QueryError> {
        match tables.catalog().databases.get(name).cloned() {
            Some(policies) => Ok(Self {
                unfiltered: tables.clone().unfiltered(),
                tables,
                name: name.to_owned(),
                policies,
                damage,
            }),
            None => Err(QueryError::NoDatabase(name.to_owned())),
        }
    }

    /// Whether a policy, or none, means the default one.
    pub(crate) fn is_default(&self, policy: Option<&str>) -> bool {
        policy.is_none_or(|policy| policy == self.policies.default)
    }

    /// A table by its full name.
    pub(crate) fn open(&self, name: TableName) -> Result<Option<Box<dyn Table + '_>>, SourceError> {
        let found = Measurement::open(&self.tables, name.clone(), &self.damage)?;
        let Some(rows) = found.map(|table| Box::new(table) as Box<dyn Table>) else {
            return Ok(None);
        };
        Rolled::with(rows, self.tables.coverage(&name)?, &self.unfiltered, &self.damage).map(Some)
    }

    /// The full name of a measurement.
    pub(crate) fn full(&self, policy: Option<&str>, measurement: &str) -> TableName {
        TableName::of(&self.name, policy.unwrap_or(&self.policies.default), measurement)
    }
}

impl Source for Database {
    fn policies(&self) -> Result<Vec<Policy>, SourceError> {
        let policy = |(name, policy): (&String, &tidewire_store::tables::Policy)| Policy {
            name: name.clone(),
            duration: policy.duration,
            default: *name == self.policies.default,
            rollup: Rollup::is_one(&TableName::of(&self.name, name, "")),
            ..Policy::default()
        };
        Ok(self.policies.policies.iter().map(policy).collect())
    }

    fn measurements(&self, policy: Option<&str>) -> Result<Vec<String>, SourceError> {
        let first = self.full(policy, "");
        let same =
            |name: &&TableName| name.database == first.database && name.policy == first.policy;
        let names = self.tables.catalog().tables.range(&first..).take_while(same);
        Ok(names.map(|name| name.name.clone()).collect())
    }

    fn table(
        &self,
        policy: Option<&str>,
        measurement: &str,
    ) -> Result<Option<Box<dyn Table + '_>>, SourceError> {
        self.open(self.full(policy, measurement))
    }
}
