//! The RPC server.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_store::replication::shards::Service;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::stream::Stream;
use super::{
    FrameHeader, Handshaker, MAX_FRAME_BYTES, Request, Response, frame, read, write_frames,
};
use crate::tasks::Tasks;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Handles requests.
pub trait Handler: Send + Sync + 'static {
    fn handle(&self, call: Request, body: Bytes) -> impl Future<Output = (Response, Bytes)> + Send;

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
                let (handshaker, handler) = (handshaker.clone(), handler.clone());
                let requests = tasks.clone();
                tasks.spawn(async move {
                    if let Err(error) =
                        serve_connection(stream, &handshaker, handler, &requests).await
                    {
                        tracing::debug!(%peer, %error, "a cluster connection closed");
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a cluster connection");
                sleep(Duration::from_millis(100)).await;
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
    let mut next = read(&mut stream.reader(), MAX_FRAME_BYTES).await?;
    let service = match serde_json::from_slice(&next.0) {
        Ok(FrameHeader { say: Request::Upgrade, .. }) => Some(Service::Tasks),
        Ok(FrameHeader { say: Request::UpgradeTo { service }, .. }) => Some(service),
        _ => None,
    };
    if let Some(service) = service {
        handler.upgrade(service, stream.into_std().await?);
        return Ok(());
    }
    let (mut from, to) = stream.split();
    let (responses, _) = write_frames(to, 64);
    loop {
        let (head, body) = next;
        let head: FrameHeader<serde_json::Value> = serde_json::from_slice(&head)?;
        let (handler, responses) = (handler.clone(), responses.clone());
        tasks.spawn(async move {
            let (response, body) = match serde_json::from_value::<Request>(head.say) {
                Ok(call) => handler.handle(call, body).await,
                Err(error) => {
                    let what = format!("not known to this release: {error}");
                    (Response::Failed { what }, Bytes::new())
                }
            };
            let _ = responses.send(frame(head.id, response, body)).await;
        });
        next = read(&mut from, MAX_FRAME_BYTES).await?;
    }
}
