//! The queries of InfluxDB 3 clients. They use Flight without Flight SQL: one `DoGet` call, whose
//! ticket is a JSON object with the query.

use std::sync::Arc;

use futures::stream;
use serde::Deserialize;
use tidewire_query::arrow::datatypes::{DataType, FieldRef, Schema};
use tidewire_query::{ReadScope, bind_parameters};
use tonic::Status;

use super::{DataResult, batches, data_response, parameters, with_notes};
use crate::api_error::ApiError;
use crate::auth::Caller;
use crate::context::ServerContext;
use crate::query_execution::require_undamaged;

/// The ticket of an InfluxDB 3 client.
#[derive(Deserialize)]
struct InfluxTicket {
    #[serde(alias = "namespace_name")]
    database: String,
    /// The query, also if it is in InfluxQL.
    sql_query: String,
    #[serde(default)]
    query_type: String,
    /// The values of `$name` in SQL.
    #[serde(default)]
    params: Option<serde_json::Map<String, serde_json::Value>>,
}

/// Tells these tickets from those of Flight SQL, which are Protobuf messages.
pub(super) fn is_ticket(ticket: &[u8]) -> bool {
    ticket.starts_with(b"{")
}

pub(super) async fn execute(
    context: &Arc<ServerContext>,
    caller: &Caller,
    ticket: &[u8],
) -> DataResult {
    let ticket: InfluxTicket = serde_json::from_slice(ticket)
        .map_err(|error| Status::invalid_argument(format!("invalid ticket: {error}")))?;
    let scope = context.read_scope(caller, Some(&ticket.database))?;
    if ticket.query_type == "influxql" {
        return execute_influxql(context.clone(), ticket.sql_query, scope).await;
    }

    let mut sql = ticket.sql_query;
    if let Some(values) = ticket.params
        && !values.is_empty()
    {
        sql = bind_parameters(&sql, &parameters::from_json(&values)?).map_err(ApiError::from)?;
    }
    let rows = context.start_sql(&sql, &scope).await?;
    let fields = rows.schema().fields().iter().map(|field| with_column_kind(field, rows.tags()));
    let schema = with_notes(&Schema::new(fields.collect::<Vec<_>>()), rows.notes());
    data_response(schema, batches(rows))
}

async fn execute_influxql(
    context: Arc<ServerContext>,
    text: String,
    scope: ReadScope,
) -> DataResult {
    let permit = context.admit_query().await?;
    let query = context.register_query("influxql", &text);
    let cancellation = query.cancellation();
    let job = move || {
        context.store.sync_for_readers()?;
        let table =
            context.engine.influxql_until(&text, &scope, &|| cancellation.is_cancelled())?;
        require_undamaged(table.damaged())?;
        Ok::<_, ApiError>(table)
    };
    let table = permit.run_blocking(job).await??;

    let fields = table.schema().fields().iter().zip(table.columns());
    let renamed_fields = fields.map(|(field, name)| field.as_ref().clone().with_name(name));
    let schema = with_notes(&Schema::new(renamed_fields.collect::<Vec<_>>()), table.notes());
    let renamed_batches: Vec<_> = table
        .batches()
        .iter()
        .map(|batch| Ok(batch.clone().with_schema(schema.clone())?))
        .collect();
    data_response(schema, stream::iter(renamed_batches))
}

/// Adds the metadata by which these clients tell tags from fields.
fn with_column_kind(field: &FieldRef, tags: &[String]) -> FieldRef {
    let kind = match field.data_type() {
        DataType::Timestamp(..) if field.name() == "time" => "timestamp",
        DataType::Utf8 if tags.contains(field.name()) => "tag",
        DataType::Utf8 => "field::string",
        DataType::Boolean => "field::boolean",
        DataType::Int64 => "field::integer",
        DataType::UInt64 => "field::uinteger",
        DataType::Float64 => "field::float",
        _ => return field.clone(),
    };
    let mut metadata = field.metadata().clone();
    metadata.insert("iox::column::type".into(), format!("iox::column_type::{kind}"));
    Arc::new(field.as_ref().clone().with_metadata(metadata))
}
