//! Serves one connection: detects TLS and the HTTP version, then handles its requests.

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

use crate::connection_limit::Slot;
use crate::routes::App;
use crate::shutdown::Shutdown;
use crate::streaming::STALL_TIMEOUT;
use crate::tls::Tls;

const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// The time from the first byte to the end of protocol negotiation.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Enough of the HTTP/2 preface to distinguish it from HTTP/1.
const HTTP2_PREFACE: &[u8] = b"PRI ";

/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;

/// Serves requests until the connection closes, is evicted, or the server stops.
pub async fn serve(
    stream: TcpStream,
    peer: SocketAddr,
    slot: Slot,
    app: Arc<App>,
    tls: Option<Arc<Tls>>,
) {
    let _ = stream.set_nodelay(true);
    // A client that does not read keeps its response in memory.
    let _ = set_tcp_user_timeout(&stream, 2 * STALL_TIMEOUT.as_millis() as u32);
    tokio::select! {
        () = negotiate(stream, (peer, &slot), app, tls) => {}
        () = slot.evicted() => {}
    }
}

type Client<'a> = (SocketAddr, &'a Slot);

async fn negotiate(stream: TcpStream, peer: Client<'_>, app: Arc<App>, tls: Option<Arc<Tls>>) {
    let shutdown = app.shutdown().clone();
    let first = tokio::select! {
        first = peek_preface(&stream) => first,
        () = shutdown.begun() => return,
    };
    let ended = match (first, tls) {
        (Ok(Some(first)), None) => {
            serve_http(stream, first == HTTP2_PREFACE, peer, app, shutdown).await
        }
        (Ok(Some(first)), Some(tls)) if first[0] == TLS_HANDSHAKE => {
            match timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await {
                Ok(Ok(stream)) => {
                    let second = stream.get_ref().1.alpn_protocol() == Some(b"h2");
                    serve_http(stream, second, peer, app, shutdown).await
                }
                Ok(Err(error)) => Err(error.into()),
                Err(late) => Err(late.into()),
            }
        }
        (Ok(Some(_)), Some(_)) => reject_plaintext(stream).await,
        (Ok(None), _) => Ok(()),
        (Err(error), _) => Err(error.into()),
    };
    if let Err(error) = ended {
        tracing::debug!(peer = %peer.0, %error, "a connection ended early");
    }
}

type ConnectionResult = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// Peeks at enough bytes to detect the protocol. `None` if the connection closes first.
async fn peek_preface(stream: &TcpStream) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = [0; HTTP2_PREFACE.len()];
    let Ok(read) = timeout(IDLE_TIMEOUT, stream.peek(&mut bytes)).await else { return Ok(None) };
    let mut read = read?;
    // The preface may arrive in fragments.
    for _ in 0..HANDSHAKE_TIMEOUT.as_millis() / 10 {
        if read == 0 || read == bytes.len() || bytes[..read] != HTTP2_PREFACE[..read] {
            break;
        }
        sleep(Duration::from_millis(10)).await;
        read = stream.peek(&mut bytes).await?;
    }
    Ok((read > 0).then(|| bytes[..read].to_vec()))
}

async fn serve_http<S>(
    stream: S,
    second: bool,
    (peer, slot): Client<'_>,
    app: Arc<App>,
    shutdown: Shutdown,
) -> ConnectionResult
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let stream = TokioIo::new(stream);
    let service = service_fn(|request: Request<hyper::body::Incoming>| {
        let (app, busy) = (app.clone(), slot.begin_request());
        let request = request.map(|body| Body::new(slot.upload(body)));
        async move { Ok::<_, Infallible>(app.handle(peer, request, busy).await) }
    });
    // hyper's HTTP/1 and HTTP/2 connections have the same methods, but no common trait.
    macro_rules! run_connection {
        ($connection:expr) => {{
            let mut connection = pin!($connection);
            tokio::select! {
                ended = connection.as_mut() => return Ok(ended?),
                () = shutdown.begun() => connection.as_mut().graceful_shutdown(),
            }
            Ok(connection.await?)
        }};
    }
    if second {
        let mut http = http2::Builder::new(TokioExecutor::new());
        http.timer(TokioTimer::new())
            .adaptive_window(true)
            .keep_alive_interval(Some(IDLE_TIMEOUT / 10));
        run_connection!(http.serve_connection(stream, service))
    } else {
        let mut http = http1::Builder::new();
        http.timer(shutdown.clone()).header_read_timeout(IDLE_TIMEOUT);
        run_connection!(http.serve_connection(stream, service).with_upgrades())
    }
}

/// Explains to a plain HTTP client that this port requires HTTPS.
async fn reject_plaintext(stream: TcpStream) -> ConnectionResult {
    let service = service_fn(|_| async {
        let text = "{\"error\":\"this server speaks HTTPS here: write https:// in front of its address\"}\n";
        let mut reply = Response::new(Body::from(text));
        *reply.status_mut() = hyper::StatusCode::BAD_REQUEST;
        Ok::<_, Infallible>(reply)
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HANDSHAKE_TIMEOUT).keep_alive(false);
    Ok(http.serve_connection(TokioIo::new(stream), service).await?)
}
