//! A Foxglove session without a network, for `tests/fuzz` only. It is not part of the API.

use std::sync::Arc;

use axum::extract::ws::Message as Frame;
use tidewire_store::Store;
use tokio::sync::Semaphore;

use super::{ClientRequest, SessionMode, run};
use crate::auth::Caller;

/// Plays a recording to a client that sends some frames and leaves, and returns the server's
/// frames. Those that begin with `{` are text, and the others binary.
pub fn play_to_foxglove(store: &Arc<Store>, client_frames: &[&[u8]]) -> Vec<Vec<u8>> {
    let (client, requests) = std::sync::mpsc::channel();
    for bytes in client_frames {
        let frame = match str::from_utf8(bytes) {
            Ok(text) if text.starts_with('{') => Frame::text(text),
            _ => Frame::binary(bytes.to_vec()),
        };
        let request = ClientRequest::decode(&frame).expect("it is no control frame");
        client.send(request).expect("the receiver is alive");
    }
    drop(client);

    // The queue is read only after the session, so it must never fill up.
    let (server, mut frames) = tokio::sync::mpsc::channel(Semaphore::MAX_PERMITS);
    run(store, &[], SessionMode::Playback, Caller::admin(), requests, server);
    std::iter::from_fn(|| frames.try_recv().ok()).map(|frame| frame.into_data().to_vec()).collect()
}
