//! InfluxQL: as InfluxDB 1 takes it, or in a JSON object.

mod budget;
mod output;
mod policy;

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use hyper::header::{ACCEPT_ENCODING, CONTENT_TYPE};
use hyper::{HeaderMap, Method};
use serde::Deserialize;
use tidewire_influxql::answer::Answer;
use tidewire_influxql::statement::Effect;
use tidewire_influxql::{QueryError, Statement, parse_with};
use tidewire_query::influx::Stopped;

use super::Shared;
use crate::asked::Patience;
use crate::reply::Problem;
use crate::request::Parameters;
use crate::who::{Authorized, Caller, PerRequest, Permission};
use budget::Budget;
use output::{Output, Take};

/// The question as a JSON object.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Question {
    /// Statements, such as `SELECT mean(value) FROM cpu`.
    query: String,
    /// Without it `tidewire`.
    database: Option<String>,
}

/// Answers InfluxQL.
///
/// A GET changes nothing.
#[utoipa::path(
    get, path = "/query", tag = "ask", operation_id = "ask_influxql",
    params(
        ("q" = String, Query, description = "Statements, such as `SELECT mean(value) FROM cpu`."),
        ("db" = Option<String>, Query, description = "Database; without it `tidewire`."),
        ("epoch" = Option<String>, Query, description = "Times as numbers in ns, u, ms, s, m or h; without it as text."),
        ("chunked" = Option<bool>, Query, description = "Many documents, which go out while the rest is written."),
        ("chunk_size" = Option<u32>, Query, description = "Rows of each."),
        ("pretty" = Option<bool>, Query, description = "Line feeds and blanks."),
    ),
    responses(
        (status = 200, description = "An answer or an error for each statement.", content_type = "application/json"),
        (status = "4XX", description = "`error` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Ask again later.", content_type = "application/json"),
    )
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<PerRequest>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, Problem> {
    answer(shared, caller, parameters, request).await
}

/// Answers InfluxQL, and carries out what changes databases and tables.
#[utoipa::path(
    post, path = "/query", tag = "ask", operation_id = "ask_influxql_or_change",
    request_body(content = Question, content_type = "application/json", description = "The question; a form with `q` does as well."),
    responses(
        (status = 200, description = "An answer or an error for each statement.", content_type = "application/json"),
        (status = "4XX", description = "`error` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Ask again later.", content_type = "application/json"),
    )
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<PerRequest>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, Problem> {
    answer(shared, caller, parameters, request).await
}

/// Answers all statements of a text.
async fn answer(
    shared: Arc<Shared>,
    caller: Caller,
    mut parameters: Parameters,
    request: Request,
) -> Result<Response, Problem> {
    let reads_only = matches!(*request.method(), Method::GET | Method::HEAD);
    let packed = accepts_gzip(request.headers());
    let mut kind = content_type(request.headers());
    if !reads_only {
        let body = shared.receive(request).await?.whole()?;
        // No form begins like this: many programs do not say that it is JSON.
        if body.trim_ascii_start().starts_with(b"{") {
            "application/json".clone_into(&mut kind);
        }
        match kind.as_str() {
            // Clients of InfluxDB say this, too, and have the question in the URL.
            _ if body.is_empty() => {}
            "application/json" => {
                let question: Question = serde_json::from_slice(&body).map_err(|error| {
                    let example = r#"{"query": "SELECT mean(value) FROM cpu_usage"}"#;
                    Problem::new(400, format!("{error}; send an object such as {example}"))
                })?;
                parameters.set("q", question.query);
                if let Some(database) = question.database {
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
            return Err(Problem::method(
                "POST",
                format!("a GET changes nothing: send `{keywords}` with POST"),
            ));
        }
        runs.push(authorize(&shared, &caller, statement.effect())?);
    }
    let output = Output::new(&parameters, packed)?;
    let turn = shared.queries.turn().await?;
    let patience = Patience::new(shared.options.max_query_time);
    let (here, wanted, sight) = (shared.clone(), patience.wanted(), caller.sight());
    let sight = sight.deleting_in(parameters.get("rp"));
    let is_chunked = output.chunk.is_some();
    let ask = move |take: &mut Take<'_>| {
        let mut budget = Budget::new(&here.options);
        for (statement, runs) in statements.iter().zip(runs) {
            let stop = || wanted.is_over();
            let answer = match runs {
                false => Ok(Answer::default()),
                true if stop() => Err(QueryError::Read(Stopped.into())),
                true => here.influx.run_for(
                    statement,
                    parameters.get("db"),
                    &budget.options(),
                    &sight,
                    &stop,
                ),
            };
            if !take(answer.and_then(|answer| budget.spend(answer))) {
                break;
            }
            // What has gone out takes no memory any more.
            if is_chunked {
                budget = Budget::new(&here.options);
            }
        }
    };
    if let Some(rows) = output.chunk {
        let (reply, documents) = output.stream(rows, patience);
        drop(turn.work(move || documents.send(ask)));
        return Ok(reply);
    }
    let reply = turn.work(move || output.whole(ask)).await?;
    drop(patience);
    reply
}

/// Status 403 unless the caller may send a statement; else whether there is anything to do.
fn authorize(shared: &Shared, caller: &Caller, effect: Effect<'_>) -> Result<bool, Problem> {
    let permission = match effect {
        Effect::Read => Permission::Read,
        Effect::Alter(keywords) => Permission::Admin(keywords),
        Effect::CreateDatabase(name) => match caller.authorize(Permission::CreateDatabase(name)) {
            Ok(()) => return Ok(true),
            // Programs create the database that they use, though it is there.
            Err(refusal) => {
                let catalog = shared.store.catalog();
                let writes = caller.authorize(Permission::WriteInto(name)).is_ok();
                let knows = writes && catalog.databases.contains_key(name)
                    || caller.sight().sees_database(&catalog, name);
                return if knows { Ok(false) } else { Err(refusal) };
            }
        },
    };
    caller.authorize(permission).map(|()| true)
}

/// The statements, with what the parameters say about them.
fn read(parameters: &Parameters) -> Result<Vec<Statement>, Problem> {
    let Some(text) = parameters.get("q") else {
        let text = "missing required parameter \"q\": the question, such as \
                    q=SELECT mean(value) FROM cpu_usage";
        return Err(Problem::new(400, text));
    };
    let wrong = |error| Problem::new(400, format!("error parsing query: {error}"));
    let values = parameters.get("params").unwrap_or("{}").parse().map_err(wrong)?;
    let mut statements = parse_with(text, &values).map_err(wrong)?;
    if let Some(policy) = parameters.get("rp") {
        statements.iter_mut().for_each(|statement| policy::set(statement, policy));
    }
    Ok(statements)
}

/// Without what follows it, such as `; charset=utf-8`.
pub fn content_type(headers: &HeaderMap) -> String {
    let value = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let value = value.and_then(|value| value.split(';').next()).unwrap_or_default();
    value.trim().to_ascii_lowercase()
}

pub fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|way| way.trim().starts_with("gzip"))
}
