//! `/api/v1/subscribe`: live data over a WebSocket.
//!
//! A client subscribes either to the new rows of some tables, which the hub broadcasts, or to the
//! result of a query, which is run again and again. An error is sent as a last JSON message before
//! the socket closes.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::extract::ws::{Message as Frame, WebSocket, close_code};
use axum::response::Response;
use serde_json::json;
use tidewire_query::{Encoder, Encoding};
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::interval;

use super::websocket::{self, PING_INTERVAL, close_frame};
use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, Read};
use crate::context::ServerContext;
use crate::live::{LiveMessage, LiveQuery, LiveRows, MessageFormat, check_patterns};
use crate::request::Parameters;

const MAX_INTERVAL_SECONDS: f64 = 86_400.0;

enum Subscription {
    Tables(Vec<String>),
    Query { sql: String, interval: Duration },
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
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let subscription = parse_subscription(&parameters)?;
    let usage = "this is a WebSocket: connect with `new WebSocket(\"ws://…\")`";
    let upgrade = websocket::upgrade(request, usage).await?;
    let Ok(slot) = context.subscription_slots.clone().try_acquire_owned() else {
        return Err(ApiError::busy("too many subscribers"));
    };
    Ok(upgrade.on_upgrade(move |socket| serve(context, caller, subscription, socket, slot)))
}

fn parse_subscription(parameters: &Parameters) -> Result<Subscription, ApiError> {
    match (parameters.get("tables"), parameters.get("sql")) {
        (Some(tables), None) => {
            let names = tables.split(',').map(|name| name.trim().to_owned());
            let names: Vec<String> = names.filter(|name| !name.is_empty()).collect();
            check_patterns(&names)?;
            Ok(Subscription::Tables(names))
        }
        (None, Some(sql)) => {
            let interval = parse_interval(parameters.get("every").unwrap_or("1"))?;
            Ok(Subscription::Query { sql: sql.to_owned(), interval })
        }
        _ => Err(ApiError::new(
            400,
            "specify what to subscribe to: either tables=cpu*,disk or sql=SELECT …",
        )),
    }
}

fn parse_interval(every: &str) -> Result<Duration, ApiError> {
    match every.parse() {
        Ok(seconds) if (0.0..=MAX_INTERVAL_SECONDS).contains(&seconds) => {
            Ok(Duration::from_secs_f64(seconds))
        }
        _ => Err(ApiError::new(400, format!("every is {every:?}: write seconds, such as 0.5"))),
    }
}

async fn serve(
    context: Arc<ServerContext>,
    caller: Caller,
    subscription: Subscription,
    mut socket: WebSocket,
    _slot: OwnedSemaphorePermit,
) {
    let shutdown = context.shutdown.clone();
    let result = tokio::select! {
        result = relay(context, &caller, subscription, &mut socket) => result,
        error = caller.revoked() => Err(error),
        () = shutdown.begun() => Err(ApiError::busy("the server is shutting down")),
    };
    let Err(error) = result else { return };

    let text = json!({"error": error.text()}).to_string();
    websocket::send(&mut socket, Frame::text(text)).await;
    let code = if error.status() == 503 { close_code::RESTART } else { close_code::POLICY };
    websocket::send(&mut socket, close_frame(code, "")).await;
}

/// Sends updates until the client disconnects or the subscription ends.
async fn relay(
    context: Arc<ServerContext>,
    caller: &Caller,
    subscription: Subscription,
    socket: &mut WebSocket,
) -> Result<(), ApiError> {
    let mut ping = interval(PING_INTERVAL);
    let mut updates = UpdateSource::start(&context, caller, subscription);
    loop {
        let frame = tokio::select! {
            update = updates.next_frame() => match update? {
                Some(frame) => frame,
                None => return Ok(()),
            },
            _ = ping.tick() => Frame::Ping(Default::default()),
            received = socket.recv() => match received {
                Some(Ok(_)) => continue,
                Some(Err(_)) | None => return Ok(()),
            },
        };
        if !websocket::send(socket, frame).await {
            return Ok(());
        }
    }
}

type LiveResult = Result<LiveRows, ApiError>;

enum UpdateSource {
    Tables(Receiver<LiveMessage>),
    Query(Receiver<LiveResult>),
}

impl UpdateSource {
    fn start(context: &Arc<ServerContext>, caller: &Caller, subscription: Subscription) -> Self {
        let scope = caller.read_scope();
        match subscription {
            Subscription::Tables(tables) => {
                Self::Tables(context.live_hub.subscribe(tables, scope, MessageFormat::Json))
            }
            Subscription::Query { sql, interval } => {
                let query = LiveQuery::new(context.clone(), sql, scope, interval);
                let (sender, results) = channel(1);
                // The query has its own task, so that a message from the client does not cancel it.
                tokio::spawn(run_query(query, sender));
                Self::Query(results)
            }
        }
    }

    /// Returns `None` when the source has ended. It only awaits a channel, so `select!` can cancel
    /// it without losing an update.
    async fn next_frame(&mut self) -> Result<Option<Frame>, ApiError> {
        match self {
            Self::Tables(messages) => Ok(messages.recv().await.and_then(encode_message)),
            Self::Query(results) => {
                let Some(result) = results.recv().await else { return Ok(None) };
                Ok(Some(Frame::text(encode_result(&result?)?)))
            }
        }
    }
}

/// Sends each new result, until the query fails or the receiver is dropped.
async fn run_query(mut query: LiveQuery, sender: Sender<LiveResult>) {
    loop {
        let result = tokio::select! {
            result = query.next() => result,
            () = sender.closed() => return,
        };
        let has_failed = result.is_err();
        if sender.send(result).await.is_err() || has_failed {
            return;
        }
    }
}

fn encode_message(message: LiveMessage) -> Option<Frame> {
    Some(match message {
        // The hub writes only UTF-8, so this does not fail.
        LiveMessage::Rows(json) => Frame::Text(json.try_into().ok()?),
        LiveMessage::Missed(missed) => Frame::text(json!([{"missed": missed}]).to_string()),
        LiveMessage::Unavailable(groups) => {
            Frame::text(json!([{"missed": 0, "unavailable": groups}]).to_string())
        }
    })
}

/// Encodes a result as `{"rows": […]}`, with `"notes"` if it has any.
fn encode_result(result: &LiveRows) -> Result<String, ApiError> {
    let mut json = b"{\"rows\":".to_vec();
    if let Some(first) = result.batches.first() {
        let mut encoder = Encoder::new(Encoding::Json, &first.schema())?;
        for batch in &result.batches {
            json.extend(encoder.put(batch)?);
        }
        json.extend(encoder.end()?);
    }
    if !result.notes.is_empty() {
        json.extend(format!(",\"notes\":{}", json!(result.notes)).bytes());
    }
    json.push(b'}');
    Ok(String::from_utf8_lossy(&json).into_owned())
}
