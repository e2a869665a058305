//! `/api/v1/foxglove`: the WebSocket for the robotics viewers Foxglove and Lichtblick.
//!
//! The client's session runs on a blocking thread, in [`crate::foxglove`]. This file relays
//! requests and frames between that thread and the socket.

use std::sync::Arc;
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::time::Duration;

use axum::extract::Request;
use axum::extract::ws::{Message as Frame, WebSocket, close_code};
use axum::response::Response;
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, ORIGIN, SEC_WEBSOCKET_PROTOCOL};
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::{interval, timeout};

use super::websocket::{self, PING_INTERVAL, close_frame};
use crate::api_error::ApiError;
use crate::auth::tokens::PREFIX;
use crate::auth::{Authorized, Caller, Read};
use crate::context::ServerContext;
use crate::foxglove::{self, ClientRequest, PROTOCOLS, SessionMode};
use crate::request::Parameters;

pub const PATH: &str = "/api/v1/foxglove";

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
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let mode = choose_mode(&context, &parameters)?;
    if mode == SessionMode::Playback {
        context.require_all_data("playback", "connect with mode=live")?;
    }

    let usage = "this is a WebSocket: open it in Foxglove or Lichtblick as ws://…";
    let upgrade = websocket::upgrade(request, usage).await?.protocols(PROTOCOLS);
    let Ok(slot) = context.foxglove_slots.clone().try_acquire_owned() else {
        return Err(ApiError::busy("too many Foxglove clients"));
    };
    Ok(upgrade.on_upgrade(move |socket| serve(context, caller, mode, socket, slot)))
}

fn choose_mode(context: &ServerContext, parameters: &Parameters) -> Result<SessionMode, ApiError> {
    match parameters.get("mode") {
        Some("live") => Ok(SessionMode::Live),
        Some("playback") => Ok(SessionMode::Playback),
        Some(other) => {
            Err(ApiError::new(400, format!("mode is {other:?}: write live or playback")))
        }
        None if expects_new_samples(context) => Ok(SessionMode::Live),
        None => Ok(SessionMode::Playback),
    }
}

/// This is false only for a finished recording: one that has topics, but has got no sample since it
/// was opened, and has neither a bus nor other groups to get any from.
fn expects_new_samples(context: &ServerContext) -> bool {
    context.embedding.bus.is_some()
        || context.store.shards().is_some()
        || !context.store.has_topics()
        || context.store.stats().topics.iter().any(|topic| topic.samples > 0)
}

async fn serve(
    context: Arc<ServerContext>,
    caller: Caller,
    mode: SessionMode,
    mut socket: WebSocket,
    slot: OwnedSemaphorePermit,
) {
    let (request_sender, requests) = sync_channel(MAX_REQUESTS);
    let (frame_sender, frames) = channel(2);
    tokio::task::spawn_blocking({
        let context = context.clone();
        let caller = caller.clone();
        move || {
            let sharded_topics = context.sharded_topics();
            foxglove::run(&context.store, &sharded_topics, mode, caller, requests, frame_sender);
            // The slot limits the threads, so it is held until this one ends.
            drop(slot);
        }
    });

    let close = tokio::select! {
        close = relay(&mut socket, request_sender, frames) => close,
        _ = caller.revoked() => close_frame(close_code::POLICY, "the token was revoked"),
        () = context.shutdown.begun() => {
            close_frame(close_code::RESTART, "the server is shutting down")
        }
    };
    let _ = timeout(Duration::from_secs(1), socket.send(close)).await;
}

/// Runs until the client or its session ends. Returns the frame to close the socket with.
async fn relay(
    socket: &mut WebSocket,
    requests: SyncSender<ClientRequest>,
    mut frames: Receiver<Frame>,
) -> Frame {
    let mut ping = interval(PING_INTERVAL);
    loop {
        let frame = tokio::select! {
            frame = frames.recv() => match frame {
                Some(frame) => frame,
                None => break,
            },
            _ = ping.tick() => Frame::Ping(Default::default()),
            received = socket.recv() => {
                let Some(Ok(received)) = received else { break };
                if let Some(request) = ClientRequest::decode(&received)
                    && let Err(TrySendError::Full(_)) = requests.try_send(request)
                {
                    return close_frame(close_code::POLICY, "too many requests");
                }
                continue;
            }
        };
        if !websocket::send(socket, frame).await {
            break;
        }
    }
    close_frame(close_code::NORMAL, "")
}

/// Reroutes a Foxglove client that connects to `/` to this handler.
pub fn reroute_root(request: &mut Request) {
    if offers_protocol(request.headers())
        && request.uri().path() == "/"
        && let Ok(uri) = format!("{PATH}?{}", request.uri().query().unwrap_or_default()).parse()
    {
        *request.uri_mut() = uri;
    }
}

fn offers_protocol(headers: &HeaderMap) -> bool {
    let lists =
        headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter().filter_map(|value| value.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|protocol| PROTOCOLS.contains(&protocol.trim()))
}

/// Whether a page of another site may connect: it is one of the viewers, or names a token, which a
/// foreign page does not know.
pub fn admits_origin(headers: &HeaderMap, parameters: &Parameters) -> bool {
    let is_viewer = headers
        .get(ORIGIN)
        .is_some_and(|origin| ALLOWED_ORIGINS.iter().any(|allowed| origin == allowed));
    // With an `Authorization` header, authentication would not check the token in the URL.
    let has_token_in_url = !headers.contains_key(AUTHORIZATION)
        && parameters.get("p").is_some_and(|password| password.starts_with(PREFIX));
    is_viewer || has_token_in_url
}
