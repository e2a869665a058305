//! `/api/v1/subscribe`: live data over a WebSocket.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::ws::{CloseFrame, Message as Frame, WebSocket, WebSocketUpgrade};
use axum::extract::{FromRequestParts, Request};
use axum::response::Response;
use serde_json::json;
use tidewire_query::arrow::array::RecordBatch;
use tidewire_query::{Encoder, Encoding};
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::channel;
use tokio::time::{interval, timeout};

use crate::auth::{Authorized, Caller, Read};
use crate::live::{LiveQuery, Message, MessageFormat, check_patterns};
use crate::request::Parameters;
use crate::response::ApiError;
use crate::routes::Shared;

pub const PING_INTERVAL: Duration = Duration::from_secs(20);

/// How long a client may take to accept a message.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// A client has nothing to send but pings.
pub const MAX_MESSAGE_BYTES: usize = 64 << 10;

enum Subscription {
    Tables(Vec<String>),
    Query(String, Duration),
}

/// Subscribes to topics and tables, or to the result of a query.
///
/// This is a WebSocket. Its messages are JSON: an array with an object for each table, or an object with result rows.
#[utoipa::path(
    get, path = "/api/v1/subscribe", tag = "ask", operation_id = "subscribe",
    params(
        ("tables" = Option<String>, Query, description = "Comma-separated names of topics and tables; `*` is a wildcard."),
        ("sql" = Option<String>, Query, description = "A query whose result is sent again when it changes, instead of `tables`."),
        ("every" = Option<f64>, Query, description = "Seconds between two results; defaults to 1."),
    ),
    responses((status = 101, description = "Switches to WebSocket."), ApiError)
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let subscription = subscription(&parameters)?;
    let (mut parts, _) = request.into_parts();
    let upgrade = WebSocketUpgrade::from_request_parts(&mut parts, &()).await;
    let upgrade: WebSocketUpgrade = upgrade.map_err(|_| {
        ApiError::new(426, "this is a WebSocket: connect with `new WebSocket(\"ws://…\")`")
    })?;
    let slot = shared.subscription_slots.clone().try_acquire_owned();
    let slot = slot.map_err(|_| ApiError::busy("too many subscribers"))?;
    let upgrade = upgrade.max_message_size(MAX_MESSAGE_BYTES).max_frame_size(MAX_MESSAGE_BYTES);
    Ok(upgrade.on_upgrade(move |socket| follow(shared, caller, subscription, socket, slot)))
}

fn subscription(parameters: &Parameters) -> Result<Subscription, ApiError> {
    match (parameters.get("tables"), parameters.get("sql")) {
        (Some(tables), None) => {
            let names = tables.split(',').map(|name| name.trim().to_owned());
            let names: Vec<String> = names.filter(|name| !name.is_empty()).collect();
            check_patterns(&names).map(|()| Subscription::Tables(names))
        }
        (None, Some(sql)) => {
            let every = parameters.get("every").unwrap_or("1");
            let seconds = every.parse().ok().filter(|seconds| (0.0..=86_400.0).contains(seconds));
            let invalid =
                || ApiError::new(400, format!("every is {every:?}: write seconds, such as 0.5"));
            let every = Duration::from_secs_f64(seconds.ok_or_else(invalid)?);
            Ok(Subscription::Query(sql.to_owned(), every))
        }
        _ => Err(ApiError::new(
            400,
            "specify what to subscribe to: either tables=cpu*,disk or sql=SELECT …",
        )),
    }
}

async fn follow(
    shared: Arc<Shared>,
    caller: Caller,
    subscription: Subscription,
    mut socket: WebSocket,
    _place: OwnedSemaphorePermit,
) {
    let shutdown = shared.shutdown.clone();
    let problem = tokio::select! {
        problem = relay(shared, caller.clone(), subscription, &mut socket) => problem,
        problem = caller.revoked() => Some(problem),
        () = shutdown.begun() => Some(ApiError::busy("the server is shutting down")),
    };
    if let Some(problem) = problem {
        let text = json!({"error": problem.text()}).to_string();
        let _ = timeout(SEND_TIMEOUT, socket.send(Frame::text(text))).await;
        let code = if problem.status() == 503 { 1012 } else { 1008 };
        let close = CloseFrame { code, reason: "".into() };
        let _ = timeout(SEND_TIMEOUT, socket.send(Frame::Close(Some(close)))).await;
    }
}

/// Runs until the client disconnects, or returns the error that ends the subscription.
async fn relay(
    shared: Arc<Shared>,
    caller: Caller,
    subscription: Subscription,
    socket: &mut WebSocket,
) -> Option<ApiError> {
    let mut ping = interval(PING_INTERVAL);
    match subscription {
        Subscription::Tables(tables) => {
            let mut messages =
                shared.hub.subscribe(tables, caller.read_scope(), MessageFormat::Json);
            loop {
                let frame = tokio::select! {
                    message = messages.recv() => match message? {
                        // The encoder writes only UTF-8.
                        Message::Rows(json) => Frame::Text(json.try_into().ok()?),
                        Message::Missed(missed) => Frame::text(json!([{"missed": missed}]).to_string()),
                        Message::Unavailable(groups) => {
                            Frame::text(json!([{"missed": 0, "unavailable": groups}]).to_string())
                        }
                    },
                    _ = ping.tick() => Frame::Ping(Default::default()),
                    received = socket.recv() => match received? {
                        Ok(_) => continue,
                        Err(_) => return None,
                    },
                };
                timeout(SEND_TIMEOUT, socket.send(frame)).await.ok()?.ok()?;
            }
        }
        Subscription::Query(sql, every) => {
            let mut changes = LiveQuery::new(shared, sql, caller.read_scope(), every);
            let (sender, mut results) = channel(1);
            // In its own task, so that a message from the client does not cancel the query.
            tokio::spawn(async move {
                let ask = async {
                    loop {
                        let result = changes.next().await;
                        let last = result.is_err();
                        if sender.send(result).await.is_err() || last {
                            return;
                        }
                    }
                };
                tokio::select! {
                    () = ask => {}
                    () = sender.closed() => {}
                }
            });
            loop {
                let frame = tokio::select! {
                    result = results.recv() => match result?.and_then(|result| rows(&result)) {
                        Ok(json) => Frame::text(json),
                        Err(problem) => return Some(problem),
                    },
                    _ = ping.tick() => Frame::Ping(Default::default()),
                    received = socket.recv() => match received? {
                        Ok(_) => continue,
                        Err(_) => return None,
                    },
                };
                timeout(SEND_TIMEOUT, socket.send(frame)).await.ok()?.ok()?;
            }
        }
    }
}

/// Encodes a result as `{"rows": […]}`.
fn rows(result: &[RecordBatch]) -> Result<String, ApiError> {
    let mut json = b"{\"rows\":".to_vec();
    if let Some(first) = result.first() {
        let mut encoder = Encoder::new(Encoding::Json, &first.schema())?;
        for batch in result {
            json.extend(encoder.put(batch)?);
        }
        json.extend(encoder.end()?);
    }
    json.push(b'}');
    Ok(String::from_utf8_lossy(&json).into_owned())
}
