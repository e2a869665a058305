//! `/api/v1/schema`: the tables with their columns, and the values of their tags.

use axum::response::Response;
use serde::Serialize;
use serde_json::json;
use tidewire_qos::names::{ros_topic, ros_type};
use tidewire_query::{TableSchema, TagSearch};

use crate::auth::{Authorized, Read};
use crate::embedding::Units;
use crate::request::Parameters;
use crate::response::{self, ApiError};

const DEFAULT_VALUES: usize = 100;
const MAX_VALUES: usize = 10_000;

#[derive(Serialize)]
struct Tables {
    tables: Vec<Table>,
}

#[derive(Serialize)]
struct Table {
    name: String,
    sql: String,
    kind: &'static str,
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    type_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    alias: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rows: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<i64>,
    tags: Vec<String>,
    fields: Vec<Field>,
}

#[derive(Serialize)]
struct Field {
    name: String,
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<String>,
}

impl Table {
    fn new(schema: TableSchema, units: Option<&Units>) -> Self {
        let TableSchema { name, type_name, table, rows, times, tags, fields, .. } = schema;
        let fields = fields.into_iter().map(|field| {
            // A conversion results in floats.
            let converted = units.zip(table.as_ref()).filter(|_| field.kind == "float");
            let unit = field.unit.or_else(|| converted.and_then(|(of, it)| of(it, &field.name)));
            Field { name: field.name, kind: field.kind, unit }
        });
        Self {
            sql: tidewire_text::quote_identifier(&name),
            kind: if table.is_some() { "table" } else { "topic" },
            type_name: type_name.map(|name| ros_type(&name).unwrap_or(name)),
            alias: ros_topic(&name).filter(|_| table.is_none()).map(str::to_owned),
            rows,
            // Rounded outwards, so that the range has all rows.
            from: times.map(|(first, _)| first.div_euclid(1000)),
            to: times.map(|(_, last)| last.saturating_add(999).div_euclid(1000)),
            tags,
            fields: fields.collect(),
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
    Authorized { shared, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    let (permit, here) = (shared.admit_query().await?, shared.clone());
    shared.publish_writes().await?;
    let list = move || {
        let (all, missing) = here.engine.schema(&caller.read_scope().partial(true))?;
        let tables = all.into_iter().map(|it| Table::new(it, here.embedding.units.as_ref()));
        let mut reply = response::value(&Tables { tables: tables.collect() });
        response::add_notes(&mut reply, &missing);
        Ok(reply)
    };
    permit.work(list).await?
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
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let limit = parameters.limit(DEFAULT_VALUES, MAX_VALUES)?;
    let (permit, here) = (shared.admit_query().await?, shared.clone());
    shared.publish_writes().await?;
    let cancel = shared.register_query("tags", parameters.get("search").unwrap_or_default());
    let query = cancel.cancellation();
    let find = move || {
        let search = TagSearch {
            text: parameters.get("search").unwrap_or_default(),
            table: parameters.get("table"),
            tag: parameters.get("tag"),
            limit,
        };
        let scope = caller.read_scope().partial(true);
        let (values, more) = here.engine.tag_values(&scope, search, &|| query.is_cancelled())?;
        Ok(response::value(&json!({ "values": values, "more": more })))
    };
    permit.work(find).await?
}
