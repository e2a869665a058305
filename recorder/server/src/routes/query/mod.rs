//! `/query`: InfluxQL, compatible with InfluxDB 1, or in a JSON object.

mod budget;
mod output;
mod policy;

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use hyper::header::{ACCEPT_ENCODING, CONTENT_TYPE};
use hyper::{HeaderMap, Method};
use serde::Deserialize;
use tidewire_influxql::result::QueryResult;
use tidewire_influxql::statement::Effect;
use tidewire_influxql::{QueryError, Statement, parse_with};
use tidewire_query::ReadScope;
use tidewire_query::influxql::{DAMAGE, Stopped};

use super::Shared;
use crate::auth::{Authorized, Caller, PerRequest, Permission};
use crate::request::Parameters;
use crate::response::ApiError;
use budget::Budget;
use output::{Output, ResultSink};

/// The query as a JSON object.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = Question)]
pub struct QueryBody {
    /// Statements, such as `SELECT mean(value) FROM cpu`.
    query: String,
    /// Defaults to `tidewire`.
    database: Option<String>,
}

/// Runs InfluxQL queries.
///
/// A GET request is read-only.
#[utoipa::path(
    get, path = "/query", tag = "ask", operation_id = "ask_influxql",
    params(
        ("q" = String, Query, description = "Statements, such as `SELECT mean(value) FROM cpu`."),
        ("db" = Option<String>, Query, description = "Database; defaults to `tidewire`."),
        ("epoch" = Option<String>, Query, description = "Times as numbers in ns, u, ms, s, m or h; by default RFC 3339 strings."),
        ("chunked" = Option<bool>, Query, description = "Stream the result as several JSON documents."),
        ("chunk_size" = Option<u32>, Query, description = "Rows per document."),
        ("partial" = Option<bool>, Query, description = "Leave out damaged data and unavailable groups of the cluster, and name them in `messages`."),
        ("pretty" = Option<bool>, Query, description = "Indent the JSON."),
    ),
    responses(
        (status = 200, description = "A result or an error for each statement.", content_type = "application/json"),
        ApiError,
    )
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<PerRequest>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    result(shared, caller, parameters, request).await
}

/// Runs InfluxQL statements, including those that change databases and tables.
#[utoipa::path(
    post, path = "/query", tag = "ask", operation_id = "ask_influxql_or_change",
    request_body(content = QueryBody, content_type = "application/json", description = "The query. A form with `q` is also accepted."),
    responses(
        (status = 200, description = "A result or an error for each statement.", content_type = "application/json"),
        ApiError,
    )
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<PerRequest>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    result(shared, caller, parameters, request).await
}

/// Runs all statements of a request.
async fn result(
    shared: Arc<Shared>,
    caller: Caller,
    mut parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let reads_only = matches!(*request.method(), Method::GET | Method::HEAD);
    let compressed = accepts_gzip(request.headers());
    let mut kind = content_type(request.headers());
    if !reads_only {
        let body = shared.receive(request).await?.whole()?;
        // No form begins like this, and many clients do not set the JSON content type.
        if body.trim_ascii_start().starts_with(b"{") {
            "application/json".clone_into(&mut kind);
        }
        match kind.as_str() {
            // InfluxDB clients also send this content type, with the query in the URL.
            _ if body.is_empty() => {}
            "application/json" => {
                let query_body: QueryBody = serde_json::from_slice(&body).map_err(|error| {
                    let example = r#"{"query": "SELECT mean(value) FROM cpu_usage"}"#;
                    ApiError::new(400, format!("{error}; send an object such as {example}"))
                })?;
                parameters.set("q", query_body.query);
                if let Some(database) = query_body.database {
                    parameters.set("db", database);
                }
            }
            "application/vnd.influxql" => {
                parameters.set("q", String::from_utf8_lossy(&body).into_owned());
            }
            "application/x-www-form-urlencoded" => parameters.add_form(&body),
            _ => {}
        }
    }
    let statements = read(&parameters)?;
    let mut runs = Vec::with_capacity(statements.len());
    for statement in &statements {
        let keywords = match statement.effect() {
            Effect::Read => None,
            Effect::CreateDatabase(_) => Some("CREATE DATABASE"),
            Effect::Alter(keywords) => Some(keywords),
        };
        if let Some(keywords) = keywords.filter(|_| reads_only) {
            return Err(ApiError::method(
                "POST",
                format!("GET is read-only: send `{keywords}` with POST"),
            ));
        }
        runs.push(authorize(&shared, &caller, statement.effect())?);
    }
    let output = Output::new(&parameters, compressed)?;
    let permit = shared.admit_query().await?;
    let cancel_on_drop = shared.register_query("influxql", parameters.get("q").unwrap_or_default());
    let (here, cancellation, scope) =
        (shared.clone(), cancel_on_drop.cancellation(), caller.read_scope());
    let scope = scope.deleting_in(parameters.get("rp")).partial(parameters.is_on("partial"));
    let is_chunked = output.chunk.is_some();
    let ask = move |take: &mut ResultSink<'_>| {
        let mut budget = Budget::new(&here.options);
        for (statement, runs) in statements.iter().zip(runs) {
            let stop = || cancellation.is_cancelled();
            let result = match runs {
                false => Ok(QueryResult::default()),
                true if stop() => Err(QueryError::Read(Stopped.into())),
                true => here.influx.run_for(
                    statement,
                    parameters.get("db"),
                    &budget.options(),
                    &scope,
                    &stop,
                ),
            };
            let result = result.and_then(|result| require_whole(result, &scope));
            if !take(result.and_then(|result| budget.spend(result))) {
                break;
            }
            // Results that are already sent take no memory.
            if is_chunked {
                budget = Budget::new(&here.options);
            }
        }
    };
    if let Some(rows) = output.chunk {
        let (reply, documents) = output.stream(rows, cancel_on_drop);
        drop(permit.work(move || documents.send(ask)));
        return Ok(reply);
    }
    let reply = permit.work(move || output.whole(ask)).await?;
    drop(cancel_on_drop);
    reply
}

/// Most clients ignore the warnings of a result, so missing data is an error unless the client has allowed it.
fn require_whole(result: QueryResult, scope: &ReadScope) -> Result<QueryResult, QueryError> {
    match result.warnings.iter().find(|warning| warning.starts_with(DAMAGE)) {
        Some(damage) if !scope.is_partial() => Err(QueryError::Read(damage.as_str().into())),
        _ => Ok(result),
    }
}

/// Status 403 unless the caller may run the statement. Otherwise returns whether there is anything to do.
fn authorize(shared: &Shared, caller: &Caller, effect: Effect<'_>) -> Result<bool, ApiError> {
    let permission = match effect {
        Effect::Read => Permission::Read,
        Effect::Alter(keywords) => Permission::Admin(keywords),
        Effect::CreateDatabase(name) => match caller.authorize(Permission::CreateDatabase(name)) {
            Ok(()) => return Ok(true),
            // Clients routinely create the database that they use, even if it exists.
            Err(refusal) => {
                let catalog = shared.store.catalog();
                let writes = caller.authorize(Permission::WriteInto(name)).is_ok();
                let knows = writes && catalog.databases.contains_key(name)
                    || shared.sees_database(caller, name)?;
                return if knows { Ok(false) } else { Err(refusal) };
            }
        },
    };
    caller.authorize(permission).map(|()| true)
}

/// Parses the statements, and applies the request's parameters to them.
fn read(parameters: &Parameters) -> Result<Vec<Statement>, ApiError> {
    let Some(text) = parameters.get("q") else {
        let text = "missing required parameter \"q\": the query, such as \
                    q=SELECT mean(value) FROM cpu_usage";
        return Err(ApiError::new(400, text));
    };
    let invalid = |error| ApiError::new(400, format!("error parsing query: {error}"));
    let values = parameters.get("params").unwrap_or("{}").parse().map_err(invalid)?;
    let mut statements = parse_with(text, &values).map_err(invalid)?;
    if let Some(policy) = parameters.get("rp") {
        statements.iter_mut().for_each(|statement| policy::set(statement, policy));
    }
    Ok(statements)
}

/// The media type without parameters such as `; charset=utf-8`.
pub fn content_type(headers: &HeaderMap) -> String {
    let value = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let value = value.and_then(|value| value.split(';').next()).unwrap_or_default();
    value.trim().to_ascii_lowercase()
}

pub fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    let is_refused =
        |way: &str| way.split_once("q=").is_some_and(|(_, q)| q.parse() == Ok(0.0_f32));
    let mut ways = values.flat_map(|value| value.split(',')).map(str::trim);
    ways.any(|way| way.starts_with("gzip") && !is_refused(way))
}
