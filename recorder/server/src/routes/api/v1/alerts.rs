//! `/api/v1/alerts`: the alert rules that the server evaluates, their alerts, and silences.
//!
//! A *silence* holds back the notifications of some alerts for a time. Rules and silences are saved
//! among the recording's documents, and after each change they are passed to the evaluator,
//! [`Alerting`].

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;
use tidewire_store::store::now_ns;
use tidewire_text::duration::{parse_duration, saturating_nanos};

use crate::alerting::{self, Alerting, Silence};
use crate::api_error::ApiError;
use crate::auth::authorization::AlertAdmin;
use crate::auth::{Authorized, Caller, PerRequest, Read};
use crate::context::ServerContext;
use crate::request::{Parameters, must_be_new, parse_json};
use crate::response;
use tidewire_store::documents::{Collection, Documents};

const MAX_BODY_BYTES: usize = 64 << 10;

/// Lists the alert rules, their alerts, the silences and the receivers.
#[utoipa::path(
    get, path = "/api/v1/alerts", tag = "server", operation_id = "alerts",
    responses((status = 200, description = "An object with `rules`, `alerts`, `history`, `silences` and `receivers`.", content_type = "application/json"), ApiError)
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    if !caller.reads_all() {
        let text = "alerts may concern any table: listing them requires a token that reads all";
        return Err(ApiError::new(403, text));
    }

    let alerting = evaluator(&context)?;
    let documents = context.documents();
    let mut silences =
        context.query_limiter.run_blocking(move || alerting::silences(&documents)).await??;
    silences.retain(|silence| !has_ended(silence));

    let mut overview = alerting.overview();
    overview["silences"] = json!(silences);
    Ok(response::json(&overview))
}

/// Lists the times in which alerts have fired lately, for charts. A token that does not read all
/// tables gets none.
#[utoipa::path(
    get, path = "/api/v1/alerts/spans", tag = "server", operation_id = "alert_spans",
    responses((status = 200, description = "An array of objects with `rule`, `machine`, `text`, `table`, `fields`, `tags`, `chart`, `from`, and `to` unless it still fires.", content_type = "application/json"), ApiError)
)]
pub async fn spans(Authorized { context, caller, .. }: Authorized<Read>) -> Response {
    // The text of an alert may come from any table that its rule reads.
    let alerting = context.embedding.alerting.as_ref().filter(|_| caller.reads_all());
    response::json(&alerting.map_or_else(|| json!([]), |alerting| alerting.spans()))
}

/// Saves an alert rule in the recording, and starts to evaluate it.
#[utoipa::path(
    put, path = "/api/v1/alerts/rules", tag = "server", operation_id = "save_alert_rule",
    params(
        ("name" = String, Query, description = "The rule's name."),
        ("If-None-Match" = Option<String>, Header, description = "`*` gives status 412 if the rule exists."),
    ),
    request_body(content = String, content_type = "application/yaml", description = "What a file of rules has under that name."),
    responses((status = 204, description = "It is saved."), ApiError)
)]
pub async fn put_rule(
    Authorized { context, .. }: Authorized<AlertAdmin>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("pump-hot")?.to_owned();
    let must_be_new = must_be_new(request.headers());
    let yaml = body_text(&context, request).await?;

    let save = move |documents: &Documents, alerting: &dyn Alerting| {
        alerting.check(&name, &yaml).map_err(ApiError::bad_request)?;
        if must_be_new && documents.get(Collection::AlertRules, &name)?.is_some() {
            let text = format!("there is a rule {name:?} already: choose another name");
            return Err(ApiError::new(412, text));
        }
        Ok(documents.save(Collection::AlertRules, &name, &yaml)?)
    };
    change_and_reload(&context, save).await?;
    Ok(response::no_content())
}

/// Deletes a saved alert rule, and withdraws its alerts.
#[utoipa::path(
    delete, path = "/api/v1/alerts/rules", tag = "server", operation_id = "delete_alert_rule",
    params(("name" = String, Query, description = "The rule's name.")),
    responses((status = 204, description = "It is deleted."), ApiError)
)]
pub async fn delete_rule(
    Authorized { context, .. }: Authorized<AlertAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("pump-hot")?.to_owned();
    let unknown =
        format!("there is no saved rule {name:?}; a rule from the server's file is removed there");
    let existed = change_and_reload(&context, move |documents, _| {
        Ok(documents.delete(Collection::AlertRules, &name)?)
    })
    .await?;
    if !existed {
        return Err(ApiError::new(404, unknown));
    }
    Ok(response::no_content())
}

#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSilence {
    /// It covers the alerts that have all of these. `alertname` is the name of a rule.
    labels: BTreeMap<String, String>,
    /// How long it lasts, such as `2h`.
    #[serde(rename = "for")]
    duration: String,
    #[serde(default)]
    comment: String,
}

/// Holds back the notifications of some alerts for a time.
#[utoipa::path(
    post, path = "/api/v1/alerts/silences", tag = "server", operation_id = "add_silence",
    request_body(content = NewSilence, content_type = "application/json"),
    responses((status = 200, description = "The silence, with its `id` and `until`.", content_type = "application/json"), ApiError)
)]
pub async fn post_silence(
    Authorized { context, caller, .. }: Authorized<PerRequest>,
    request: Request,
) -> Result<Response, ApiError> {
    authorize_silencing(&caller)?;
    let silence = parse_silence(&body_text(&context, request).await?)?;

    let save = move |documents: &Documents, _: &dyn Alerting| {
        // Ended silences are removed here, since they count towards the collection's limit.
        for ended in alerting::silences(documents)?.into_iter().filter(has_ended) {
            documents.delete(Collection::Silences, &ended.id)?;
        }
        documents.save(Collection::Silences, &silence.id, &json!(silence).to_string())?;
        Ok(response::json(&silence))
    };
    change_and_reload(&context, save).await
}

/// Ends a silence.
#[utoipa::path(
    delete, path = "/api/v1/alerts/silences", tag = "server", operation_id = "end_silence",
    params(("id" = String, Query, description = "The silence's id.")),
    responses((status = 204, description = "It has ended."), ApiError)
)]
pub async fn delete_silence(
    Authorized { context, caller, .. }: Authorized<PerRequest>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    authorize_silencing(&caller)?;
    let id = parameters.get("id").unwrap_or_default().to_owned();
    let existed = change_and_reload(&context, move |documents, _| {
        Ok(documents.delete(Collection::Silences, &id)?)
    })
    .await?;
    if !existed {
        let text = "there is no silence with this `id`: GET /api/v1/alerts lists them";
        return Err(ApiError::new(404, text));
    }
    Ok(response::no_content())
}

/// Sends a test notification by e-mail, to Slack, to Teams and to the webhooks.
#[utoipa::path(
    post, path = "/api/v1/alerts/test", tag = "server", operation_id = "test_receivers",
    responses((status = 204, description = "It is queued. GET /api/v1/alerts shows whether it arrives."), ApiError)
)]
pub async fn test(
    Authorized { context, .. }: Authorized<AlertAdmin>,
) -> Result<Response, ApiError> {
    evaluator(&context)?.send_test();
    Ok(response::no_content())
}

fn evaluator(context: &ServerContext) -> Result<Arc<dyn Alerting>, ApiError> {
    context.embedding.alerting.clone().ok_or_else(|| {
        ApiError::new(404, "this server evaluates no alert rules; `tidewire serve` does")
    })
}

/// Changes the saved rules or silences, and passes the new state to the evaluator. Changes take
/// turns, so that what one has checked still holds when it saves.
async fn change_and_reload<T: Send + 'static>(
    context: &ServerContext,
    change: impl FnOnce(&Documents, &dyn Alerting) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    static CHANGING: Mutex<()> = Mutex::new(());
    let alerting = evaluator(context)?;
    let documents = context.documents();
    let work = move || {
        let _changing = CHANGING.lock();
        let result = change(&documents, &*alerting)?;
        alerting::reload(&documents, &*alerting)?;
        Ok(result)
    };
    context.write_limiter.run_blocking(work).await?
}

async fn body_text(context: &ServerContext, request: Request) -> Result<String, ApiError> {
    let body = context.read_whole_body(request).await?;
    if body.len() > MAX_BODY_BYTES {
        let text = format!("a rule or silence has at most {MAX_BODY_BYTES} bytes");
        return Err(ApiError::new(413, text));
    }
    String::from_utf8(body.to_vec()).map_err(|_| ApiError::new(400, "the body must be UTF-8 text"))
}

fn authorize_silencing(caller: &Caller) -> Result<(), ApiError> {
    if caller.may_silence() {
        return Ok(());
    }
    Err(ApiError::new(403, "this token may not silence alerts: that requires one with --silence"))
}

fn parse_silence(text: &str) -> Result<Silence, ApiError> {
    let example = r#"{"labels": {"alertname": "pump-hot"}, "for": "2h"}"#;
    let NewSilence { labels, duration, comment } = parse_json(text.as_bytes(), example)?;
    let Some(duration) = parse_duration(&duration).filter(|duration| !duration.is_zero()) else {
        let text =
            format!("a silence cannot last {duration:?}: write a duration such as 30m, 2h or 7d");
        return Err(ApiError::new(400, text));
    };

    let now = now_ns();
    Ok(Silence {
        id: format!("{now:x}"),
        labels,
        until: now.saturating_add(saturating_nanos(duration)) / 1000,
        comment,
    })
}

fn has_ended(silence: &Silence) -> bool {
    silence.until <= now_ns() / 1000
}
