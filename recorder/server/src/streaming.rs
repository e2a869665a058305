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

use crate::auth::Caller;
use crate::connection_limit::Busy;
use crate::response::ApiError;

/// How long a client may read nothing of a response.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);

type Item = Result<Frame<Bytes>, axum::Error>;

/// Moves the body into a task of its own, unless it is whole. A body that the connection does not poll could not end by itself.
pub fn supervise(response: Response, caller: Caller, busy: Busy, is_grpc: bool) -> Response {
    if response.body().size_hint().exact().is_some() {
        return response;
    }
    response.map(|body| {
        let (sender, frames) = channel(2);
        tokio::spawn(async move {
            let _busy = busy;
            let Ok(last) = sender.reserve().await else { return };
            let problem = tokio::select! {
                problem = forward(body, &sender) => problem,
                problem = caller.revoked() => Some(problem),
                () = sender.closed() => None,
            };
            if let Some(problem) = problem {
                last.send(end(&problem, is_grpc));
            }
        });
        Body::new(Frames(frames))
    })
}

async fn forward(mut body: Body, sender: &Sender<Item>) -> Option<ApiError> {
    loop {
        let frame = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await?;
        match timeout(STALL_TIMEOUT, sender.send(frame)).await {
            Ok(sent) => sent.ok()?,
            Err(_) => return Some(ApiError::new(408, "the client has stopped reading")),
        }
    }
}

/// gRPC reports an error in trailers. Plain HTTP can only abort the body.
fn end(problem: &ApiError, is_grpc: bool) -> Item {
    let mut trailers = HeaderMap::new();
    match is_grpc && tonic::Status::from(problem).add_header(&mut trailers).is_ok() {
        true => Ok(Frame::trailers(trailers)),
        false => Err(axum::Error::new(problem.text().to_owned())),
    }
}

struct Frames(Receiver<Item>);

impl hyper::body::Body for Frames {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Item>> {
        self.get_mut().0.poll_recv(context)
    }
}
