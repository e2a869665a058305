//! `/query`: runs InfluxQL, compatible with InfluxDB 1.
//!
//! A request may have several statements. All are parsed and authorized before the first one runs.
//! After that, a statement that fails has its error in place of its result, under status 200.

mod budget;
mod output;
mod policy;

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use hyper::Method;
use parking_lot::Mutex;
use serde::Deserialize;
use tidewire_influxql::result::QueryResult;
use tidewire_influxql::statement::Effect;
use tidewire_influxql::{Options, QueryError, Statement, parse_with};
use tidewire_query::ReadScope;
use tidewire_query::influxql::{PartialResult, Stopped};

use crate::answer_memory::Allowance;
use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, PerRequest, Permission};
use crate::context::ServerContext;
use crate::query_registry::Cancellation;
use crate::request::{Parameters, accepts_gzip, content_type, parse_json};
use budget::ResponseBudget;
use output::{OutputOptions, ResultSink};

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
        ("dry_run" = Option<bool>, Query, description = "Say in `messages` what a DELETE, UPDATE or ALTER TABLE would do, and change nothing."),
    ),
    responses(
        (status = 200, description = "A result or an error for each statement.", content_type = "application/json"),
        ApiError,
    )
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<PerRequest>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    execute(context, caller, parameters, request).await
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
    Authorized { context, caller, .. }: Authorized<PerRequest>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    execute(context, caller, parameters, request).await
}

/// Runs all statements of a request.
async fn execute(
    context: Arc<ServerContext>,
    caller: Caller,
    mut parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let is_read_only = matches!(*request.method(), Method::GET | Method::HEAD);
    let accepts_gzip = accepts_gzip(request.headers());
    if !is_read_only {
        let media_type = content_type(request.headers());
        let body = context.read_whole_body(request).await?;
        add_body_parameters(&mut parameters, &media_type, &body)?;
    }

    // Another spelling of `true` must not let the statement run.
    let is_dry_run = parameters.get("dry_run").is_some_and(|value| value != "false");
    let mut statements = Vec::new();
    for statement in parse_statements(&parameters)? {
        if is_read_only && !is_dry_run {
            require_read_only(statement.effect())?;
        }
        let mut action = authorize(&context, &caller, statement.effect())?;
        if is_dry_run && statement.is_change() {
            action = StatementAction::DryRun;
        }
        statements.push((statement, action));
    }
    let output = OutputOptions::new(&parameters, accepts_gzip)?;

    let permit = context.admit_query().await?;
    let query = context.register_query("influxql", parameters.get("q").unwrap_or_default());
    let scope =
        caller.read_scope().deleting_in(parameters.get("rp")).partial(parameters.is_on("partial"));
    let job = InfluxQlJob {
        context,
        statements,
        database: parameters.get("db").map(str::to_owned),
        scope,
        cancellation: query.cancellation(),
        is_chunked: output.chunk_rows.is_some(),
        deleted: Mutex::default(),
    };

    if let Some(chunk_rows) = output.chunk_rows {
        let (response, documents) = output.stream(chunk_rows, query);
        // The job is not awaited: it goes on in the background, and fills the response's body.
        drop(permit.run_blocking(move || {
            let mut allowance = job.context.answer_memory.allowance();
            documents.send(|sink| job.run(&mut allowance, sink));
        }));
        return Ok(response);
    }
    let respond = move || {
        let mut allowance = job.context.answer_memory.allowance();
        let mut response = output.whole(|sink| job.run(&mut allowance, sink))?;
        crate::response::add_notes(&mut response, &job.deleted.lock());
        Ok(response)
    };
    permit.run_blocking(respond).await?
}

/// What to do with a statement that has passed authorization.
enum StatementAction {
    Run,
    /// It would change nothing, so it gets an empty result without running.
    Skip,
    /// The statement does not run, and its result describes what it would change.
    DryRun,
}

/// The blocking part of a request.
struct InfluxQlJob {
    context: Arc<ServerContext>,
    statements: Vec<(Statement, StatementAction)>,
    database: Option<String>,
    scope: ReadScope,
    cancellation: Cancellation,
    is_chunked: bool,
    /// What each `DELETE` has removed. It goes into a header, since the body is that of InfluxDB.
    deleted: Mutex<Vec<String>>,
}

impl InfluxQlJob {
    fn run(&self, allowance: &mut Allowance<'_>, sink: &mut ResultSink<'_>) {
        let mut budget = ResponseBudget::new(&self.context.options);
        for (statement, action) in &self.statements {
            let result = match action {
                StatementAction::Run => self.run_statement(statement, &mut budget, allowance),
                StatementAction::Skip => Ok(QueryResult::default()),
                StatementAction::DryRun => self.dry_run(statement, &budget.options()),
            };
            let wants_more = sink(result);
            if !wants_more {
                break;
            }
            // Results that are already sent take no memory.
            if self.is_chunked {
                budget = ResponseBudget::new(&self.context.options);
            }
        }
    }

    fn dry_run(&self, statement: &Statement, options: &Options) -> Result<QueryResult, QueryError> {
        let database = self.database.as_deref();
        let effect = self.context.influx.dry_run(statement, database, options, &self.scope)?;
        let mut result = QueryResult::default();
        result.warnings.push(effect);
        Ok(result)
    }

    fn run_statement(
        &self,
        statement: &Statement,
        budget: &mut ResponseBudget,
        allowance: &mut Allowance<'_>,
    ) -> Result<QueryResult, QueryError> {
        let is_cancelled = || self.cancellation.is_cancelled();
        if is_cancelled() {
            return Err(QueryError::Read(Stopped.into()));
        }
        let run = |options: &Options| {
            let database = self.database.as_deref();
            self.context.influx.run_past_damage(
                statement,
                database,
                options,
                &self.scope,
                &is_cancelled,
            )
        };
        let result = match statement.effect() {
            Effect::Read => allowance.run(&budget.options(), &is_cancelled, run)?,
            _ => run(&budget.options())?,
        };
        self.deleted.lock().extend(result.deleted.clone());
        budget.spend(require_whole(result, &self.scope)?)
    }
}

/// Most clients ignore the warnings of a result, so missing data is an error unless the client has
/// allowed it.
fn require_whole(result: PartialResult, scope: &ReadScope) -> Result<QueryResult, QueryError> {
    match result.damage_warnings.first() {
        Some(damage) if !scope.is_partial() => Err(QueryError::Read(damage.as_str().into())),
        _ => Ok(result.with_all_warnings()),
    }
}

/// Fails with status 405 for a statement that changes anything.
fn require_read_only(effect: Effect<'_>) -> Result<(), ApiError> {
    let keywords = match effect {
        Effect::Read => return Ok(()),
        Effect::CreateDatabase(_) => "CREATE DATABASE",
        Effect::Alter(keywords) => keywords,
    };
    let text = format!("GET is read-only: send `{keywords}` with POST");
    Err(ApiError::method_not_allowed("POST", text))
}

/// Fails with status 403 unless the caller may send a statement with this effect.
fn authorize(
    context: &ServerContext,
    caller: &Caller,
    effect: Effect<'_>,
) -> Result<StatementAction, ApiError> {
    let permission = match effect {
        Effect::Read => Permission::Read,
        Effect::Alter(keywords) => Permission::Admin(keywords),
        Effect::CreateDatabase(name) => Permission::CreateDatabase(name),
    };
    let Err(refusal) = caller.authorize(permission) else { return Ok(StatementAction::Run) };

    // Clients routinely create the database that they use, even if it exists.
    if let Permission::CreateDatabase(name) = permission
        && exists_for(context, caller, name)?
    {
        return Ok(StatementAction::Skip);
    }
    Err(refusal)
}

/// Whether a database exists, and the caller may know that.
fn exists_for(context: &ServerContext, caller: &Caller, database: &str) -> Result<bool, ApiError> {
    let may_write = caller.authorize(Permission::WriteInto(database)).is_ok();
    if may_write && context.store.catalog().databases.contains_key(database) {
        return Ok(true);
    }
    context.sees_database(caller, database)
}

/// Turns the body of a `POST` into parameters, which override those of the URL.
fn add_body_parameters(
    parameters: &mut Parameters,
    media_type: &str,
    body: &[u8],
) -> Result<(), ApiError> {
    // InfluxDB clients also name a content type for an empty body, with the query in the URL.
    if body.is_empty() {
        return Ok(());
    }

    // No form begins with a brace, and many clients do not set the JSON content type.
    if media_type == "application/json" || body.trim_ascii_start().starts_with(b"{") {
        let example = r#"{"query": "SELECT mean(value) FROM cpu_usage"}"#;
        let QueryBody { query, database } = parse_json(body, example)?;
        parameters.set("q", query);
        if let Some(database) = database {
            parameters.set("db", database);
        }
    } else if media_type == "application/vnd.influxql" {
        parameters.set("q", String::from_utf8_lossy(body).into_owned());
    } else if media_type == "application/x-www-form-urlencoded" {
        parameters.add_form(body);
    }
    Ok(())
}

/// Parses the statements, and applies the request's parameters to them.
fn parse_statements(parameters: &Parameters) -> Result<Vec<Statement>, ApiError> {
    let Some(text) = parameters.get("q") else {
        let text = "missing required parameter \"q\": the query, such as \
                    q=SELECT mean(value) FROM cpu_usage";
        return Err(ApiError::new(400, text));
    };
    let invalid = |error| ApiError::new(400, format!("error parsing query: {error}"));
    let values = parameters.get("params").unwrap_or("{}").parse().map_err(invalid)?;
    let mut statements = parse_with(text, &values).map_err(invalid)?;
    if let Some(policy) = parameters.get("rp") {
        for statement in &mut statements {
            policy::set_default(statement, policy);
        }
    }
    Ok(statements)
}
