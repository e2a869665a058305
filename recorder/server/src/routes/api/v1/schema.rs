//! `/api/v1/schema`: the tables with their columns, and the values of their tags.
//!
//! The dashboard builds its lists from these routes. In a sharded cluster, both leave out the
//! groups that are unavailable.

use axum::response::Response;
use serde::Serialize;
use serde_json::json;
use tidewire_qos::names::{ros_topic, ros_type};
use tidewire_query::{TableSchema, TagSearch};

use crate::api_error::ApiError;
use crate::auth::{Authorized, Read};
use crate::embedding::Units;
use crate::request::Parameters;
use crate::response;

const DEFAULT_VALUES: usize = 100;
const MAX_VALUES: usize = 10_000;

#[derive(Serialize)]
struct SchemaResponse {
    tables: Vec<ListedTable>,
}

#[derive(Serialize)]
struct ListedTable {
    name: String,
    /// The name, quoted for SQL.
    sql: String,
    kind: &'static str,
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    type_name: Option<String>,
    /// The name of a topic in ROS 2.
    #[serde(skip_serializing_if = "Option::is_none")]
    alias: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rows: Option<u64>,
    /// The times of the first and the last row are in µs since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<i64>,
    tags: Vec<String>,
    /// The tags that identify a machine, unless those are all of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    machine: Option<Vec<String>>,
    /// Detectors call a topic's machines so, whose collection points begin with these names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    lasting_points: Vec<String>,
    fields: Vec<ListedField>,
}

#[derive(Serialize)]
struct ListedField {
    name: String,
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<String>,
}

impl ListedTable {
    fn new(schema: TableSchema, units: Option<&Units>) -> Self {
        let TableSchema { name, type_name, table, rows, times, tags, fields, .. } = schema;
        let machine = Some(schema.machine).filter(|machine| *machine != tags);
        let mut listed_fields = Vec::new();
        for field in fields {
            let mut unit = field.unit;
            // `units` knows the results of conversions, which are floats.
            if unit.is_none()
                && field.kind == "float"
                && let Some(unit_of) = units
                && let Some(table) = &table
            {
                unit = unit_of(table, &field.name);
            }
            listed_fields.push(ListedField { name: field.name, kind: field.kind, unit });
        }

        let is_topic = table.is_none();
        Self {
            sql: tidewire_text::quote_identifier(&name),
            kind: if is_topic { "topic" } else { "table" },
            type_name: type_name.map(|name| ros_type(&name).unwrap_or(name)),
            alias: if is_topic { ros_topic(&name).map(str::to_owned) } else { None },
            rows,
            // The times are rounded outwards, so that the range has all rows.
            from: times.map(|(first, _)| first.div_euclid(1000)),
            to: times.map(|(_, last)| last.saturating_add(999).div_euclid(1000)),
            tags,
            machine,
            lasting_points: schema.lasting_points,
            fields: listed_fields,
            name,
        }
    }
}

/// Lists the tables and topics with their tags, fields and units.
#[utoipa::path(
    get, path = "/api/v1/schema", tag = "ask", operation_id = "schema",
    responses((status = 200, description = "An object with `tables`.", content_type = "application/json"), ApiError)
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    let permit = context.admit_query().await?;
    context.publish_writes().await?;
    let list = move || {
        let (schemas, notes) = context.engine.schema(&caller.read_scope().partial(true))?;
        let tables = schemas
            .into_iter()
            .map(|schema| ListedTable::new(schema, context.embedding.units.as_ref()));
        let mut response = response::json(&SchemaResponse { tables: tables.collect() });
        response::add_notes(&mut response, &notes);
        Ok(response)
    };
    permit.run_blocking(list).await?
}

/// Searches the values of tags, and the collection points and keys of topics.
#[utoipa::path(
    get, path = "/api/v1/schema/tags", tag = "ask", operation_id = "tag_values",
    params(
        ("search" = Option<String>, Query, description = "What a value contains, ignoring case."),
        ("table" = Option<String>, Query, description = "Only in this table or topic."),
        ("tag" = Option<String>, Query, description = "Only of this tag."),
        ("limit" = Option<u32>, Query, description = "From 1 to 10,000; 100 if left out."),
    ),
    responses(
        (status = 200, description = "`values`, exact matches first, and whether there are `more`.", content_type = "application/json"),
        ApiError,
    )
)]
pub async fn tags(
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let limit = parameters.limit(DEFAULT_VALUES, MAX_VALUES)?;
    let permit = context.admit_query().await?;
    context.publish_writes().await?;
    let query = context.register_query("tags", parameters.get("search").unwrap_or_default());
    let cancellation = query.cancellation();
    let find = move || {
        let search = TagSearch {
            text: parameters.get("search").unwrap_or_default(),
            table: parameters.get("table"),
            tag: parameters.get("tag"),
            limit,
        };
        let scope = caller.read_scope().partial(true);
        let (values, more) =
            context.engine.tag_values(&scope, search, &|| cancellation.is_cancelled())?;
        Ok(response::json(&json!({ "values": values, "more": more })))
    };
    permit.run_blocking(find).await?
}
