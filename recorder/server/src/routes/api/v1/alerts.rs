//! `/api/v1/alerts`: the alert rules that the server evaluates, their alerts, and silences.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use hyper::header::IF_NONE_MATCH;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;
use tidewire_store::store::now_ns;
use tidewire_text::duration::{parse_duration, saturating_nanos};

use crate::alerting::{self, Alerting, Silence};
use crate::auth::authorization::AlertAdmin;
use crate::auth::{Authorized, Caller, Read, Write};
use crate::documents::{Collection, Documents};
use crate::request::Parameters;
use crate::response::{self, ApiError};
use crate::routes::Shared;

const MAX_BODY_BYTES: usize = 64 << 10;

/// A token that may write this table may also silence alerts.
const ALERT_TABLE: &str = "alert";

/// Lists the alert rules, their alerts, the silences and the receivers.
#[utoipa::path(
    get, path = "/api/v1/alerts", tag = "server", operation_id = "alerts",
    responses((status = 200, description = "An object with `rules`, `alerts`, `history`, `silences` and `receivers`.", content_type = "application/json"), ApiError)
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    if !caller.reads_all() {
        return Err(ApiError::new(
            403,
            "alerts may concern any table: listing them requires a token that reads all",
        ));
    }
    let alerting = alerting_of(&shared)?;
    let documents = Documents::of(shared.store.dir());
    let mut silences =
        shared.queries.acquire().await?.work(move || alerting::silences(&documents)).await??;
    silences.retain(|silence| !has_ended(silence));
    let mut overview = alerting.overview();
    overview["silences"] = json!(silences);
    Ok(response::value(&overview))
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
    Authorized { shared, .. }: Authorized<AlertAdmin>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("pump-hot")?.to_owned();
    let must_be_new = request.headers().get(IF_NONE_MATCH).is_some_and(|tags| tags == "*");
    let yaml = body_text(&shared, request).await?;
    let save = move |documents: &Documents, alerting: &dyn Alerting| {
        alerting.check(&name, &yaml).map_err(|error| ApiError::new(400, error.to_string()))?;
        if must_be_new && documents.get(Collection::AlertRules, &name)?.is_some() {
            return Err(ApiError::new(
                412,
                format!("there is a rule {name:?} already: choose another name"),
            ));
        }
        documents.save(Collection::AlertRules, &name, &yaml)
    };
    change(&shared, save).await.map(|()| response::done())
}

/// Deletes a saved alert rule, and withdraws its alerts.
#[utoipa::path(
    delete, path = "/api/v1/alerts/rules", tag = "server", operation_id = "delete_alert_rule",
    params(("name" = String, Query, description = "The rule's name.")),
    responses((status = 204, description = "It is deleted."), ApiError)
)]
pub async fn delete_rule(
    Authorized { shared, .. }: Authorized<AlertAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("pump-hot")?.to_owned();
    let unknown =
        format!("there is no saved rule {name:?}; a rule from the server's file is removed there");
    let existed =
        change(&shared, move |documents, _| documents.delete(Collection::AlertRules, &name))
            .await?;
    existed.then(response::done).ok_or_else(|| ApiError::new(404, unknown))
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
    Authorized { shared, caller, .. }: Authorized<Write>,
    request: Request,
) -> Result<Response, ApiError> {
    may_silence(&caller)?;
    let silence = parse_silence(&body_text(&shared, request).await?)?;
    let save = move |documents: &Documents, _: &dyn Alerting| {
        for ended in alerting::silences(documents)?.into_iter().filter(has_ended) {
            documents.delete(Collection::Silences, &ended.id)?;
        }
        documents.save(Collection::Silences, &silence.id, &json!(silence).to_string())?;
        Ok(response::value(&silence))
    };
    change(&shared, save).await
}

/// Ends a silence.
#[utoipa::path(
    delete, path = "/api/v1/alerts/silences", tag = "server", operation_id = "end_silence",
    params(("id" = String, Query, description = "The silence's id.")),
    responses((status = 204, description = "It has ended."), ApiError)
)]
pub async fn delete_silence(
    Authorized { shared, caller, .. }: Authorized<Write>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    may_silence(&caller)?;
    let id = parameters.get("id").unwrap_or_default().to_owned();
    let existed =
        change(&shared, move |documents, _| documents.delete(Collection::Silences, &id)).await?;
    existed.then(response::done).ok_or_else(|| {
        ApiError::new(404, "there is no silence with this `id`: GET /api/v1/alerts lists them")
    })
}

/// Sends a test notification by e-mail, to Slack, to Teams and to the webhooks.
#[utoipa::path(
    post, path = "/api/v1/alerts/test", tag = "server", operation_id = "test_receivers",
    responses((status = 204, description = "It is queued. GET /api/v1/alerts shows whether it arrives."), ApiError)
)]
pub async fn test(Authorized { shared, .. }: Authorized<AlertAdmin>) -> Result<Response, ApiError> {
    alerting_of(&shared)?.send_test();
    Ok(response::done())
}

fn alerting_of(shared: &Shared) -> Result<Arc<dyn Alerting>, ApiError> {
    shared.embedding.alerting.clone().ok_or_else(|| {
        ApiError::new(404, "this server evaluates no alert rules; `tidewire serve` does")
    })
}

/// Makes one change at a time, and passes the new state on.
async fn change<T: Send + 'static>(
    shared: &Shared,
    change: impl FnOnce(&Documents, &dyn Alerting) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    static CHANGING: Mutex<()> = Mutex::new(());
    let alerting = alerting_of(shared)?;
    let documents = Documents::of(shared.store.dir());
    let work = move || {
        let _changing = CHANGING.lock();
        let result = change(&documents, &*alerting)?;
        alerting::reload(&documents, &*alerting)?;
        Ok(result)
    };
    shared.writes.acquire().await?.work(work).await?
}

async fn body_text(shared: &Shared, request: Request) -> Result<String, ApiError> {
    let body = shared.receive(request).await?.whole()?;
    if body.len() > MAX_BODY_BYTES {
        return Err(ApiError::new(
            413,
            format!("a rule or silence has at most {MAX_BODY_BYTES} bytes"),
        ));
    }
    String::from_utf8(body.to_vec()).map_err(|_| ApiError::new(400, "the body must be UTF-8 text"))
}

fn may_silence(caller: &Caller) -> Result<(), ApiError> {
    if caller.may_write(ALERT_TABLE) {
        return Ok(());
    }
    Err(ApiError::new(
        403,
        format!("this token may not silence alerts: that requires one with --write {ALERT_TABLE}"),
    ))
}

fn parse_silence(text: &str) -> Result<Silence, ApiError> {
    let NewSilence { labels, duration, comment } = serde_json::from_str(text).map_err(|error| {
        let example = r#"{"labels": {"alertname": "pump-hot"}, "for": "2h"}"#;
        ApiError::new(400, format!("{error}; send an object such as {example}"))
    })?;
    let Some(duration) = parse_duration(&duration).filter(|it| !it.is_zero()) else {
        return Err(ApiError::new(
            400,
            format!("a silence cannot last {duration:?}: write a duration such as 30m, 2h or 7d"),
        ));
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
