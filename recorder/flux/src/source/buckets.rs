//! Maps Flux's buckets to databases. A bucket is `DATABASE` for the default retention policy, or
//! `DATABASE/POLICY`.

use tidewire_influxql::statement::Listing;
use tidewire_influxql::{QueryError, Value};

use super::{ReadSpec, StreamReader, all_rows};
use crate::error::Result;
use crate::table::{Cells, Column, ColumnKind, Table};
use crate::time::Duration;

/// Returns the database of a bucket, and its retention policy if it names one.
pub(super) fn split_bucket_name(name: &str) -> (&str, Option<&str>) {
    match name.split_once('/') {
        Some((database, policy)) => (database, Some(policy)),
        None => (name, None),
    }
}

impl StreamReader<'_, '_> {
    /// Rejects an unknown retention policy. The caller's InfluxQL rejects unknown databases.
    pub(super) fn check_policy(&mut self, spec: &ReadSpec<'_>) -> Result<()> {
        let Some(policy) = spec.policy else { return Ok(()) };
        let policies = self.show(spec.database, Listing::Policies, Vec::new(), None)?;
        let exists = all_rows(&policies)
            .any(|row| matches!(row, [Value::Text(name), ..] if **name == *policy));
        if !exists {
            return Err(QueryError::NoDatabase(format!("{}/{policy}", spec.database)).into());
        }
        Ok(())
    }

    /// Returns the table of `buckets()`, with a row for each retention policy of each database.
    pub(super) fn list_buckets(&mut self) -> Result<Table> {
        let mut names = Vec::new();
        let mut policy_names = Vec::new();
        let mut periods = Vec::new();

        let databases = self.show("", Listing::Databases, Vec::new(), None)?;
        for row in all_rows(&databases) {
            let [Value::Text(database)] = row else { continue };
            let policies = self.show(database, Listing::Policies, Vec::new(), None)?;
            for row in all_rows(&policies) {
                let [Value::Text(policy), Value::Text(period), _, _, is_default] = row else {
                    continue;
                };
                let name = if *is_default == Value::Boolean(true) {
                    database.clone()
                } else {
                    format!("{database}/{policy}").into()
                };
                names.push(Value::Text(name));
                policy_names.push(Value::Text(policy.clone()));
                periods.push(Value::Integer(Duration::parse(period).unwrap_or_default().ns));
            }
        }

        let row_count = names.len();
        let columns = vec![
            Column::new("name", ColumnKind::Text, Cells::Varying(names.clone())),
            Column::new("id", ColumnKind::Text, Cells::Varying(names)),
            Column::key("organizationID", ColumnKind::Text, Value::from("tidewire")),
            Column::new("retentionPolicy", ColumnKind::Text, Cells::Varying(policy_names)),
            Column::new("retentionPeriod", ColumnKind::Long, Cells::Varying(periods)),
        ];
        Ok(Table { columns, row_count })
    }
}
