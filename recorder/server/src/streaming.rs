//! Streamed response bodies. They end when the client stops reading, or when its token is revoked.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use hyper::HeaderMap;
use hyper::body::{Body as _, Frame};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::timeout;

use crate::api_error::ApiError;
use crate::auth::Caller;
use crate::connection_limit::BusyGuard;

/// How long a client may read nothing of a response.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);

type FrameResult = Result<Frame<Bytes>, axum::Error>;

/// Moves the body into a task of its own, unless it is whole. A body that the connection does not
/// poll could not end by itself.
pub fn supervise(response: Response, caller: Caller, busy: BusyGuard, is_grpc: bool) -> Response {
    if response.body().size_hint().exact().is_some() {
        return response;
    }
    response.map(|body| {
        // One place is for the frame in transit, and one for a final error.
        let (sender, frames) = channel(2);
        tokio::spawn(async move {
            let _busy = busy;
            // The error's place is reserved now, since a stalled client would never free one.
            let Ok(error_place) = sender.reserve().await else { return };
            let result = tokio::select! {
                result = forward(body, &sender) => result,
                error = caller.revoked() => Err(error),
                () = sender.closed() => Ok(()),
            };
            if let Err(error) = result {
                error_place.send(error_frame(&error, is_grpc));
            }
        });
        Body::new(SupervisedBody(frames))
    })
}

/// Passes frames on until the body ends or the client disconnects. It fails if the client stalls.
async fn forward(mut body: Body, sender: &Sender<FrameResult>) -> Result<(), ApiError> {
    while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
        let Ok(sent) = timeout(STALL_TIMEOUT, sender.send(frame)).await else {
            return Err(ApiError::new(408, "the client has stopped reading"));
        };
        if sent.is_err() {
            break;
        }
    }
    Ok(())
}

/// gRPC reports an error in trailers. Plain HTTP can only abort the body.
fn error_frame(error: &ApiError, is_grpc: bool) -> FrameResult {
    let mut trailers = HeaderMap::new();
    if is_grpc && tonic::Status::from(error).add_header(&mut trailers).is_ok() {
        return Ok(Frame::trailers(trailers));
    }
    Err(axum::Error::new(error.text().to_owned()))
}

/// The body that the connection polls: the frames that the task has forwarded.
struct SupervisedBody(Receiver<FrameResult>);

impl hyper::body::Body for SupervisedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<FrameResult>> {
        self.get_mut().0.poll_recv(context)
    }
}
