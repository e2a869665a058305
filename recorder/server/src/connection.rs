//! One connection: which protocol it speaks, and its requests until it ends.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::paths::Door;
use crate::slots::Slot;
use crate::stopping::Stopping;
use crate::streaming::STALL_TIMEOUT;
use crate::tls::Tls;

/// How long a connection may be without a request.
const IDLE: Duration = Duration::from_secs(300);

/// How long the beginning of a connection may take, once its first byte is there.
const HELLO: Duration = Duration::from_secs(10);

/// What HTTP/2 begins with, so far as it tells it from HTTP/1.
const PREFACE: &[u8] = b"PRI ";

/// The first byte of TLS.
const HANDSHAKE: u8 = 0x16;

/// Answers the requests of a connection until it ends, has to make room, or the server stops.
pub async fn serve(
    stream: TcpStream,
    peer: SocketAddr,
    slot: Slot,
    door: Arc<Door>,
    tls: Option<Arc<Tls>>,
) {
    let _ = stream.set_nodelay(true);
    // A client that takes nothing holds its response in memory.
    let _ = set_tcp_user_timeout(&stream, 2 * STALL_TIMEOUT.as_millis() as u32);
    tokio::select! {
        () = negotiate(stream, (peer, &slot), door, tls) => {}
        () = slot.evicted() => {}
    }
}

type Client<'a> = (SocketAddr, &'a Slot);

async fn negotiate(stream: TcpStream, peer: Client<'_>, door: Arc<Door>, tls: Option<Arc<Tls>>) {
    let stopping = door.stopping().clone();
    let first = tokio::select! {
        first = first(&stream) => first,
        () = stopping.begun() => return,
    };
    let ended = match (first, tls) {
        (Ok(Some(first)), None) => speak(stream, first == PREFACE, peer, door, stopping).await,
        (Ok(Some(first)), Some(tls)) if first[0] == HANDSHAKE => {
            match timeout(HELLO, tls.accept(stream)).await {
                Ok(Ok(stream)) => {
                    let second = stream.get_ref().1.alpn_protocol() == Some(b"h2");
                    speak(stream, second, peer, door, stopping).await
                }
                Ok(Err(error)) => Err(error.into()),
                Err(late) => Err(late.into()),
            }
        }
        (Ok(Some(_)), Some(_)) => speak_plainly(stream).await,
        (Ok(None), _) => Ok(()),
        (Err(error), _) => Err(error.into()),
    };
    if let Err(error) = ended {
        tracing::debug!(peer = %peer.0, %error, "a connection ended early");
    }
}

type Ended = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// What a connection begins with, at most as much as is needed to tell protocols apart. `None` if it ends before.
async fn first(stream: &TcpStream) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = [0; PREFACE.len()];
    let Ok(read) = timeout(IDLE, stream.peek(&mut bytes)).await else { return Ok(None) };
    let mut read = read?;
    // A few bytes of the preface may come alone.
    for _ in 0..HELLO.as_millis() / 10 {
        if read == 0 || read == bytes.len() || bytes[..read] != PREFACE[..read] {
            break;
        }
        sleep(Duration::from_millis(10)).await;
        read = stream.peek(&mut bytes).await?;
    }
    Ok((read > 0).then(|| bytes[..read].to_vec()))
}

async fn speak<S>(
    stream: S,
    second: bool,
    (peer, slot): Client<'_>,
    door: Arc<Door>,
    stopping: Stopping,
) -> Ended
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let stream = TokioIo::new(stream);
    let service = service_fn(|request: Request<hyper::body::Incoming>| {
        let (door, busy) = (door.clone(), slot.begin_request());
        let request = request.map(|body| Body::new(slot.upload(body)));
        async move { Ok::<_, Infallible>(door.answer(peer, request, busy).await) }
    });
    // Both say the same in other words.
    macro_rules! until_it_ends {
        ($connection:expr) => {{
            let mut connection = pin!($connection);
            tokio::select! {
                ended = connection.as_mut() => return Ok(ended?),
                () = stopping.begun() => connection.as_mut().graceful_shutdown(),
            }
            Ok(connection.await?)
        }};
    }
    if second {
        let mut http = http2::Builder::new(TokioExecutor::new());
        http.timer(TokioTimer::new()).adaptive_window(true).keep_alive_interval(Some(IDLE / 10));
        until_it_ends!(http.serve_connection(stream, service))
    } else {
        let mut http = http1::Builder::new();
        http.timer(stopping.clone()).header_read_timeout(IDLE);
        until_it_ends!(http.serve_connection(stream, service).with_upgrades())
    }
}

/// Tells who forgot the `s` of `https`.
async fn speak_plainly(stream: TcpStream) -> Ended {
    let service = service_fn(|_| async {
        let text = "{\"error\":\"this server speaks HTTPS here: write https:// in front of its address\"}\n";
        let mut reply = Response::new(Body::from(text));
        *reply.status_mut() = hyper::StatusCode::BAD_REQUEST;
        Ok::<_, Infallible>(reply)
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HELLO).keep_alive(false);
    Ok(http.serve_connection(TokioIo::new(stream), service).await?)
}
