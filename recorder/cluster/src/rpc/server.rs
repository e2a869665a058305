//! The RPC server: accepts the connections of other recorders, and passes their requests to a
//! [`Handler`].
//!
//! Each request runs in a task of its own, so a slow one delays no other. The first request may
//! instead *upgrade* the connection, which then belongs to another protocol, such as that of
//! distributed queries.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_store::replication::shards::Service;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::frame::{self, Frame, FrameHeader, MAX_FRAME_BYTES};
use super::stream::Stream;
use super::{Handshaker, Request, Response, UNKNOWN_REQUEST};
use crate::tasks::Tasks;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(100);
const MAX_QUEUED_RESPONSES: usize = 64;

/// Handles requests.
pub trait Handler: Send + Sync + 'static {
    /// Returns the response to a request, and the response's payload.
    fn handle(
        &self,
        request: Request,
        body: Bytes,
    ) -> impl Future<Output = (Response, Bytes)> + Send;

    /// Takes over a connection that was upgraded to another protocol.
    fn upgrade(&self, service: Service, stream: std::net::TcpStream);
}

/// Accepts connections for ever.
pub async fn listen(
    socket: TcpListener,
    handshaker: Arc<Handshaker>,
    handler: Arc<impl Handler>,
    tasks: Tasks,
) {
    loop {
        match socket.accept().await {
            Ok((stream, peer)) => {
                let handshaker = handshaker.clone();
                let handler = handler.clone();
                let request_tasks = tasks.clone();
                tasks.spawn(async move {
                    let served =
                        serve_connection(stream, &handshaker, handler, &request_tasks).await;
                    if let Err(error) = served {
                        tracing::debug!(%peer, %error, "a cluster connection closed");
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a cluster connection");
                sleep(ACCEPT_RETRY_INTERVAL).await;
            }
        }
    }
}

async fn serve_connection(
    stream: TcpStream,
    handshaker: &Handshaker,
    handler: Arc<impl Handler>,
    tasks: &Tasks,
) -> io::Result<()> {
    let mut stream = timeout(HANDSHAKE_TIMEOUT, Stream::accept(stream, handshaker)).await??;
    let mut next = frame::read(&mut stream.reader(), MAX_FRAME_BYTES).await?;
    if let Some(service) = requested_upgrade(&next) {
        handler.upgrade(service, stream.into_std().await?);
        return Ok(());
    }

    let (mut reader, writer) = stream.split();
    let (responses, _) = frame::spawn_writer(writer, MAX_QUEUED_RESPONSES);
    loop {
        let Frame { header, payload } = next;
        // The request itself is parsed later, so that an unknown one gets a response with its id.
        let header: FrameHeader<serde_json::Value> = serde_json::from_slice(&header)?;
        let handler = handler.clone();
        let responses = responses.clone();
        tasks.spawn(async move {
            let (response, payload) = respond(&*handler, header.message, payload).await;
            let _ = responses.send(frame::encode(header.id, response, payload)).await;
        });
        next = frame::read(&mut reader, MAX_FRAME_BYTES).await?;
    }
}

fn requested_upgrade(frame: &Frame) -> Option<Service> {
    let header: FrameHeader<serde_json::Value> = serde_json::from_slice(&frame.header).ok()?;
    match serde_json::from_value(header.message).ok()? {
        Request::Upgrade => Some(Service::Tasks),
        Request::UpgradeTo { service } => Some(service),
        _ => None,
    }
}

async fn respond(
    handler: &impl Handler,
    request: serde_json::Value,
    payload: Bytes,
) -> (Response, Bytes) {
    match serde_json::from_value::<Request>(request) {
        Ok(request) => handler.handle(request, payload).await,
        Err(error) => {
            let what = format!("{UNKNOWN_REQUEST}: {error}");
            (Response::Failed { what }, Bytes::new())
        }
    }
}
