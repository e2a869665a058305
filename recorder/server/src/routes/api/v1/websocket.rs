//! What the two WebSocket routes, `subscribe` and `foxglove`, have in common.

use std::time::Duration;

use axum::extract::ws::{CloseFrame, Message as Frame, WebSocket, WebSocketUpgrade};
use axum::extract::{FromRequestParts, Request};
use tokio::time::timeout;

use crate::api_error::ApiError;
use crate::streaming::STALL_TIMEOUT;

pub const PING_INTERVAL: Duration = Duration::from_secs(20);

/// Clients send only pings and short requests.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// Prepares the switch to WebSocket. Any other request gets status 426 with the text `usage`.
pub async fn upgrade(request: Request, usage: &str) -> Result<WebSocketUpgrade, ApiError> {
    let (mut parts, _) = request.into_parts();
    let upgrade: WebSocketUpgrade = WebSocketUpgrade::from_request_parts(&mut parts, &())
        .await
        .map_err(|_| ApiError::new(426, usage))?;
    Ok(upgrade.max_message_size(MAX_MESSAGE_BYTES).max_frame_size(MAX_MESSAGE_BYTES))
}

/// Sends a frame. Returns `false` if the client is gone, or has stopped reading.
pub async fn send(socket: &mut WebSocket, frame: Frame) -> bool {
    matches!(timeout(STALL_TIMEOUT, socket.send(frame)).await, Ok(Ok(())))
}

pub fn close_frame(code: u16, reason: &'static str) -> Frame {
    Frame::Close(Some(CloseFrame { code, reason: reason.into() }))
}
