//! The answers to `GetDbSchemas` and `GetTables`, from `information_schema`.

use arrow_flight::sql::CommandGetTables;
use tidewire_query::ReadScope;
use tidewire_query::arrow::array::{AsArray, RecordBatch, StringArray};
use tidewire_query::arrow::compute::like;
use tidewire_query::arrow::datatypes::{Schema, SchemaRef};
use tidewire_text::quote_identifier;
use tonic::Status;

use super::{FlightSqlHandler, internal};

pub(super) const CATALOG: &str = "recording";
pub(super) const TABLE_TYPE: &str = "TABLE";

const SCHEMAS: &str = "SELECT schema_name FROM information_schema.schemata";
const TABLES: &str = "SELECT table_name FROM information_schema.tables \
                      WHERE table_schema <> 'information_schema'";

impl FlightSqlHandler {
    /// The name of the one schema.
    pub(super) async fn schema_name(&self, scope: &ReadScope) -> Result<String, Status> {
        let name = self.query_strings(SCHEMAS, scope).await?.pop();
        name.ok_or_else(|| Status::internal("the recording has no schema"))
    }

    /// The tables that a request asks for, in two batches: the one that has the very name of the
    /// pattern, and the others.
    ///
    /// SQLAlchemy passes a table's name as the pattern, and takes the first row. In the order of
    /// names, it would get the columns of `plant/pump` for `plant_pump`.
    pub(super) async fn tables(
        &self,
        mut query: CommandGetTables,
        scope: &ReadScope,
    ) -> Result<[RecordBatch; 2], Status> {
        let pattern = query.table_name_filter_pattern.take();
        let schema_name = self.schema_name(scope).await?;
        let mut names = self.query_strings(TABLES, scope).await?;
        if let Some(pattern) = &pattern {
            names = matching(names, pattern)?;
        }
        let mut exact = query.clone().into_builder();
        let mut others = query.into_builder();
        for name in names {
            let builder = if pattern.as_ref() == Some(&name) { &mut exact } else { &mut others };
            let columns = if builder.include_schema() {
                self.columns(&name, scope).await?
            } else {
                Schema::empty().into()
            };
            builder.append(CATALOG, &schema_name, name, TABLE_TYPE, &columns)?;
        }
        Ok([exact.build()?, others.build()?])
    }

    async fn columns(&self, table: &str, scope: &ReadScope) -> Result<SchemaRef, Status> {
        let sql = format!("SELECT * FROM {} LIMIT 0", quote_identifier(table));
        Ok(self.sent_schema(&self.start(&sql, scope).await?))
    }

    /// Runs a query and returns one string for each row.
    async fn query_strings(&self, sql: &str, scope: &ReadScope) -> Result<Vec<String>, Status> {
        let mut rows = self.start(sql, scope).await?;
        let mut strings = Vec::new();
        while let Some(batch) = rows.next().await? {
            let texts = batch.column(0).as_string::<i32>();
            strings.extend(texts.iter().flatten().map(str::to_owned));
        }
        Ok(strings)
    }
}

/// The names that are `LIKE` a pattern, or equal to it: one with a backslash is not like itself.
fn matching(names: Vec<String>, pattern: &str) -> Result<Vec<String>, Status> {
    let is_like = like(&StringArray::from_iter_values(&names), &StringArray::new_scalar(pattern));
    let is_like = is_like.map_err(internal)?;
    let names = names.into_iter().zip(is_like.values());
    Ok(names.filter(|(name, is_like)| *is_like || name == pattern).map(|(name, _)| name).collect())
}
