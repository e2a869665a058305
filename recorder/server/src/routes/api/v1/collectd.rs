//! `/api/v1/collectd`: the JSON of collectd's plugin `write_http`.

use axum::extract::Request;
use axum::response::Response;
use serde::Deserialize;
use tidewire_store::{Batch, Kind, Store, Value};

use crate::auth::{Authorized, Caller, Write};
use crate::request::Parameters;
use crate::response::ApiError;
use crate::routes::destination::Destination;
use crate::routes::write_path::WriteContext;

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
    Authorized { shared, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let intake = WriteContext::new(caller, &parameters, &request)?;
    let body = shared.receive(request).await?.whole()?;
    let lists: Vec<ValueList> = serde_json::from_slice(&body).map_err(|error| {
        let text = format!("{error}; set `Format \"JSON\"` in collectd's write_http");
        ApiError::new(400, text)
    })?;
    if let Some(at) = lists.iter().position(|list| list.time_ns().is_none()) {
        let text = format!("`[{at}].time`: expected seconds since 1970, within 292 years of it");
        return Err(ApiError::new(400, text));
    }
    let dest = move |store: &Store, caller: &Caller| {
        Destination::bucket(store, caller, parameters.get("db"))
    };
    let fill = move |batch: &mut Batch, dest: &Destination| {
        lists.iter().map(|list| list.add(batch, dest)).sum()
    };
    intake.write_rows(&shared, dest, fill).await?.reply()
}

impl ValueList {
    /// The time rounded to milliseconds, the precision that the float has.
    fn time_ns(&self) -> Option<i64> {
        let milliseconds = (self.time * 1e3).round();
        (milliseconds.abs() < 9.2e12).then(|| milliseconds as i64 * 1_000_000)
    }

    /// Adds the rows to a batch, and returns their number.
    fn add(&self, batch: &mut Batch, dest: &Destination) -> u64 {
        let named = self.dsnames.iter().zip(&self.values);
        let known: Vec<(&str, f64)> =
            named.filter_map(|(name, value)| Some((name.as_str(), (*value)?))).collect();
        if known.is_empty() || self.plugin.is_empty() {
            return 0;
        }
        let rows = batch.rows(&dest.table(&self.plugin));
        for (name, value) in known {
            let column = rows.column(if name == "time" { "time_" } else { name }, Kind::Float);
            rows.set(column, Value::Float(value));
        }
        let tags = [
            ("host", self.host.as_str()),
            ("instance", &self.plugin_instance),
            ("type", &self.r#type),
            ("type_instance", &self.type_instance),
        ];
        let series = rows.series(tags.into_iter().filter(|(_, value)| !value.is_empty()));
        rows.end(series, self.time_ns().unwrap_or_default());
        1
    }
}
