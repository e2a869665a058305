//! The WebSocket for Foxglove and Lichtblick.

use std::sync::mpsc::{TrySendError, sync_channel};
use std::time::Duration;

use axum::extract::ws::{CloseFrame, Message as Frame, WebSocket, WebSocketUpgrade};
use axum::extract::{FromRequestParts, Request};
use axum::response::Response;
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, ORIGIN, SEC_WEBSOCKET_PROTOCOL};
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::{interval, timeout};

use super::subscribe::{MAX_MESSAGE_BYTES, PING_INTERVAL};
use crate::auth::tokens::PREFIX;
use crate::auth::{Authorized, Read};
use crate::foxglove::{self, Mode, PROTOCOLS};
use crate::request::Parameters;
use crate::response::ApiError;
use crate::streaming::STALL_TIMEOUT;

pub const PATH: &str = "/api/v1/foxglove";

/// Each client has a thread, and holds the blocks that it plays.
pub const MAX_CLIENTS: usize = 16;

/// The capacity of a client's request queue.
const MAX_REQUESTS: usize = 1024;

/// The desktop applications, and Foxglove's own page.
const ALLOWED_ORIGINS: [&str; 2] = ["file://", "https://app.foxglove.dev"];

/// Sends topics to Foxglove or Lichtblick.
///
/// This is a WebSocket with the protocol `foxglove.sdk.v1` or `foxglove.websocket.v1`. Clients of these may also connect to `/`.
#[utoipa::path(
    get, path = "/api/v1/foxglove", tag = "ask", operation_id = "foxglove",
    params(("mode" = Option<String>, Query, description = "`live` or `playback`. If left out, it is `live` where samples are being recorded.")),
    responses((status = 101, description = "Switches to WebSocket."), ApiError)
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let is_recording = || {
        shared.embedding.bus.is_some()
            || shared.store.shards().is_some()
            || !shared.store.has_topics()
            || shared.store.stats().topics.iter().any(|it| it.samples > 0)
    };
    let mode = match parameters.get("mode") {
        Some("live") => Mode::Live,
        None if is_recording() => Mode::Live,
        Some("playback") | None => Mode::Playback,
        Some(other) => {
            return Err(ApiError::new(400, format!("mode is {other:?}: write live or playback")));
        }
    };
    if mode == Mode::Playback {
        shared.require_all_data("playback", "connect with mode=live")?;
    }
    let (mut parts, _) = request.into_parts();
    let upgrade: WebSocketUpgrade =
        WebSocketUpgrade::from_request_parts(&mut parts, &()).await.map_err(|_| {
            ApiError::new(426, "this is a WebSocket: open it in Foxglove or Lichtblick as ws://…")
        })?;
    let slot = shared
        .foxglove_slots
        .clone()
        .try_acquire_owned()
        .map_err(|_| ApiError::busy("too many Foxglove clients"))?;
    let upgrade = upgrade
        .protocols(PROTOCOLS)
        .max_message_size(MAX_MESSAGE_BYTES)
        .max_frame_size(MAX_MESSAGE_BYTES);
    Ok(upgrade.on_upgrade(move |mut socket| async move {
        let ((requests, taken), (sender, frames)) = (sync_channel(MAX_REQUESTS), channel(2));
        let (here, own) = (shared.clone(), caller.clone());
        tokio::task::spawn_blocking(move || {
            foxglove::run(&here.store, &here.sharded_topics(), mode, own, taken, sender);
            drop(slot);
        });
        let (code, reason) = tokio::select! {
            close = relay(&mut socket, requests, frames) => close.unwrap_or((1000, "")),
            _ = caller.revoked() => (1008, "the token was revoked"),
            () = shared.shutdown.begun() => (1012, "the server is shutting down"),
        };
        let close = Frame::Close(Some(CloseFrame { code, reason: reason.into() }));
        let _ = timeout(Duration::from_secs(1), socket.send(close)).await;
    }))
}

/// Ends with the client or with its session, or returns why the client is dropped.
async fn relay(
    socket: &mut WebSocket,
    requests: std::sync::mpsc::SyncSender<foxglove::Request>,
    mut frames: Receiver<Frame>,
) -> Option<(u16, &'static str)> {
    let mut ping = interval(PING_INTERVAL);
    loop {
        let frame = tokio::select! {
            frame = frames.recv() => frame?,
            _ = ping.tick() => Frame::Ping(Default::default()),
            received = socket.recv() => match foxglove::Request::of(&received?.ok()?).map(|it| requests.try_send(it)) {
                Some(Err(TrySendError::Full(_))) => return Some((1008, "too many requests")),
                _ => continue,
            },
        };
        timeout(STALL_TIMEOUT, socket.send(frame)).await.ok()?.ok()?;
    }
}

/// Reroutes a Foxglove client that connects to `/` to this handler.
pub fn route(request: &mut Request) {
    let offered =
        request.headers().get_all(SEC_WEBSOCKET_PROTOCOL).iter().filter_map(|it| it.to_str().ok());
    let is_client = offered.flat_map(|all| all.split(',')).any(|it| PROTOCOLS.contains(&it.trim()));
    if is_client
        && request.uri().path() == "/"
        && let Ok(uri) = format!("{PATH}?{}", request.uri().query().unwrap_or_default()).parse()
    {
        *request.uri_mut() = uri;
    }
}

/// Whether a page of another site may connect: it is one of the viewers, or names a token, which a foreign page does not know.
pub fn admits_origin(headers: &HeaderMap, parameters: &Parameters) -> bool {
    headers.get(ORIGIN).is_some_and(|origin| ALLOWED_ORIGINS.iter().any(|it| origin == it))
        || !headers.contains_key(AUTHORIZATION)
            && parameters.get("p").is_some_and(|it| it.starts_with(PREFIX))
}
