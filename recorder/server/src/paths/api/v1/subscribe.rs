//! What comes in, as a WebSocket for pages.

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

use crate::live::{Changes, Form, Message, check_patterns};
use crate::paths::Shared;
use crate::reply::Problem;
use crate::request::Parameters;
use crate::who::{Authorized, Caller, Read};

/// How often a silent connection is tried.
pub const PING: Duration = Duration::from_secs(20);

/// How long a client may take for a message.
const PATIENCE: Duration = Duration::from_secs(30);

/// A client has nothing to send but pings.
pub const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// What a client follows.
enum Wish {
    Tables(Vec<String>),
    Answers(String, Duration),
}

/// Follows topics and tables, or a question.
///
/// This is a WebSocket. Its messages are JSON: an array with an object for each table, or an object with the rows of
/// the answer.
#[utoipa::path(
    get, path = "/api/v1/subscribe", tag = "ask", operation_id = "subscribe",
    params(
        ("tables" = Option<String>, Query, description = "Names of topics and tables with commas between them; `*` stands for anything."),
        ("sql" = Option<String>, Query, description = "A question whose answer comes again when it changes, in place of `tables`."),
        ("every" = Option<f64>, Query, description = "Seconds between two answers to it; 1 if left out."),
    ),
    responses(
        (status = 101, description = "It follows."),
        (status = "4XX", description = "`error` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Ask again later.", content_type = "application/json"),
    )
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, Problem> {
    let wish = wish(&parameters)?;
    let (mut parts, _) = request.into_parts();
    let upgrade = WebSocketUpgrade::from_request_parts(&mut parts, &()).await;
    let upgrade: WebSocketUpgrade = upgrade.map_err(|_| {
        Problem::new(426, "this is a WebSocket: connect with `new WebSocket(\"ws://…\")`")
    })?;
    let place = shared.watchers.clone().try_acquire_owned();
    let place = place.map_err(|_| Problem::busy("too many subscribe"))?;
    let upgrade = upgrade.max_message_size(MAX_MESSAGE_BYTES).max_frame_size(MAX_MESSAGE_BYTES);
    Ok(upgrade.on_upgrade(move |socket| follow(shared, caller, wish, socket, place)))
}

fn wish(parameters: &Parameters) -> Result<Wish, Problem> {
    match (parameters.get("tables"), parameters.get("sql")) {
        (Some(tables), None) => {
            let names = tables.split(',').map(|name| name.trim().to_owned());
            let names: Vec<String> = names.filter(|name| !name.is_empty()).collect();
            check_patterns(&names).map(|()| Wish::Tables(names))
        }
        (None, Some(sql)) => {
            let every = parameters.get("every").unwrap_or("1");
            let seconds = every.parse().ok().filter(|seconds| (0.0..=86_400.0).contains(seconds));
            let wrong =
                || Problem::new(400, format!("every is {every:?}: write seconds, such as 0.5"));
            let every = Duration::from_secs_f64(seconds.ok_or_else(wrong)?);
            Ok(Wish::Answers(sql.to_owned(), every))
        }
        _ => Err(Problem::new(400, "say what to follow: either tables=cpu*,disk or sql=SELECT …")),
    }
}

async fn follow(
    shared: Arc<Shared>,
    caller: Caller,
    wish: Wish,
    mut socket: WebSocket,
    _place: OwnedSemaphorePermit,
) {
    let stopping = shared.stopping.clone();
    let problem = tokio::select! {
        problem = talk(shared, caller.clone(), wish, &mut socket) => problem,
        problem = caller.revoked() => Some(problem),
        () = stopping.begun() => Some(Problem::busy("the server stops")),
    };
    if let Some(problem) = problem {
        let text = json!({"error": problem.text()}).to_string();
        let _ = timeout(PATIENCE, socket.send(Frame::text(text))).await;
        let code = if problem.status() == 503 { 1012 } else { 1008 };
        let close = CloseFrame { code, reason: "".into() };
        let _ = timeout(PATIENCE, socket.send(Frame::Close(Some(close)))).await;
    }
}

/// Ends when the client does, or with what is wrong.
async fn talk(
    shared: Arc<Shared>,
    caller: Caller,
    wish: Wish,
    socket: &mut WebSocket,
) -> Option<Problem> {
    let mut ping = interval(PING);
    match wish {
        Wish::Tables(tables) => {
            let mut messages = shared.hub.subscribe(tables, caller.sight(), Form::Json);
            loop {
                let frame = tokio::select! {
                    message = messages.recv() => match message? {
                        // The encoder writes nothing but text.
                        Message::Rows(json) => Frame::Text(json.try_into().ok()?),
                        Message::Missed(missed) => Frame::text(json!([{"missed": missed}]).to_string()),
                    },
                    _ = ping.tick() => Frame::Ping(Default::default()),
                    received = socket.recv() => match received? {
                        Ok(_) => continue,
                        Err(_) => return None,
                    },
                };
                timeout(PATIENCE, socket.send(frame)).await.ok()?.ok()?;
            }
        }
        Wish::Answers(sql, every) => {
            let mut changes = Changes::new(shared, sql, caller.sight(), every);
            let (sender, mut answers) = channel(1);
            // A question goes on while the client says something.
            tokio::spawn(async move {
                let ask = async {
                    loop {
                        let answer = changes.next().await;
                        let last = answer.is_err();
                        if sender.send(answer).await.is_err() || last {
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
                    answer = answers.recv() => match answer?.and_then(|answer| rows(&answer)) {
                        Ok(json) => Frame::text(json),
                        Err(problem) => return Some(problem),
                    },
                    _ = ping.tick() => Frame::Ping(Default::default()),
                    received = socket.recv() => match received? {
                        Ok(_) => continue,
                        Err(_) => return None,
                    },
                };
                timeout(PATIENCE, socket.send(frame)).await.ok()?.ok()?;
            }
        }
    }
}

/// The rows of an answer as `{"rows": […]}`.
fn rows(answer: &[RecordBatch]) -> Result<String, Problem> {
    let mut json = b"{\"rows\":".to_vec();
    if let Some(first) = answer.first() {
        let mut encoder = Encoder::new(Encoding::Json, &first.schema())?;
        for batch in answer {
            json.extend(encoder.put(batch)?);
        }
        json.extend(encoder.end()?);
    }
    json.push(b'}');
    Ok(String::from_utf8_lossy(&json).into_owned())
}
