//! `/api/v1/collectd`: the JSON of collectd's plugin `write_http`.
//!
//! Each value list becomes a row in the table of its plugin, with a field for each data source.

use axum::extract::Request;
use axum::response::Response;
use serde::Deserialize;
use tidewire_points::Report;
use tidewire_store::{Batch, Kind, Value};
use tidewire_table::SeriesRefusal;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Write};
use crate::request::Parameters;
use crate::write_path::{Destination, DestinationName, PointWriter};

/// A greater time would soon overflow 64-bit nanoseconds.
const MAX_MILLISECONDS: f64 = 9.2e12;

/// Values that a plugin of collectd has read together.
#[derive(Deserialize, utoipa::ToSchema)]
pub struct ValueList {
    /// One for each data source; null if there was none.
    values: Vec<Option<f64>>,
    /// Their names.
    dsnames: Vec<String>,
    /// Seconds since 1970.
    time: f64,
    host: String,
    plugin: String,
    #[serde(default)]
    plugin_instance: String,
    r#type: String,
    #[serde(default)]
    type_instance: String,
}

/// Writes values from collectd. Each plugin is a table.
#[utoipa::path(
    post, path = "/api/v1/collectd", tag = "write", operation_id = "collectd",
    params(("db" = Option<String>, Query, description = "Database; defaults to `tidewire`. It is created if it does not exist.")),
    request_body(content = Vec<ValueList>, content_type = "application/json"),
    responses((status = 204, description = "All values are on disk."), ApiError)
)]
pub async fn post(
    Authorized { context, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let destination = DestinationName::bucket(parameters.get("db"));
    let writer = PointWriter::new(caller, destination, &parameters, &request)?;

    let body = context.read_whole_body(request).await?;
    let lists: Vec<ValueList> = serde_json::from_slice(&body).map_err(|error| {
        let text = format!("{error}; set `Format \"JSON\"` in collectd's write_http");
        ApiError::new(400, text)
    })?;
    if let Some(index) = lists.iter().position(|list| list.time_ns().is_none()) {
        let text = format!("`[{index}].time`: expected seconds since 1970, within 292 years of it");
        return Err(ApiError::new(400, text));
    }

    let fill = move |batch: &mut Batch, destination: &Destination| {
        let mut report = Report::default();
        for (index, list) in lists.iter().enumerate() {
            match list.add(batch, destination) {
                Ok(rows) => report.taken += rows,
                Err(refusal) => report.refuse_series(index as u64, refusal),
            }
        }
        report
    };
    writer.write_rows(&context, fill).await?.respond()
}

impl ValueList {
    /// The time rounded to milliseconds, the precision that the float has.
    fn time_ns(&self) -> Option<i64> {
        let milliseconds = (self.time * 1e3).round();
        (milliseconds.abs() < MAX_MILLISECONDS).then(|| milliseconds as i64 * 1_000_000)
    }

    /// Adds the list's row to a batch, unless it has no value or no plugin. Returns the number of
    /// rows added.
    fn add(&self, batch: &mut Batch, destination: &Destination) -> Result<u64, SeriesRefusal> {
        let named = self.dsnames.iter().zip(&self.values);
        let fields: Vec<(&str, f64)> =
            named.filter_map(|(name, value)| Some((field_name(name), (*value)?))).collect();
        if fields.is_empty() || self.plugin.is_empty() {
            return Ok(0);
        }

        let rows = batch.rows_if_room(&destination.table(&self.plugin));
        let tags = [
            ("host", self.host.as_str()),
            ("instance", &self.plugin_instance),
            ("type", &self.r#type),
            ("type_instance", &self.type_instance),
        ];
        let tags = tags.into_iter().filter(|(_, value)| !value.is_empty());
        rows.table().admit(tags.clone())?;
        rows.table().admit_fields(fields.iter().map(|(name, _)| *name))?;

        for (name, value) in fields {
            let column = rows.column(name, Kind::Float);
            rows.set(column, Value::Float(value));
        }
        let series = rows.series(tags);
        rows.end(series, self.time_ns().unwrap_or_default());
        Ok(1)
    }
}

/// The name `time` belongs to the timestamp.
fn field_name(source_name: &str) -> &str {
    if source_name == "time" { "time_" } else { source_name }
}
