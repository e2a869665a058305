//! Serves one connection: detects TLS and the HTTP version, then handles its requests.
//!
//! HTTP/1.1 and HTTP/2 share one port. With TLS, the handshake selects the version (ALPN). Without
//! it, the first bytes tell them apart.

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

use crate::app::App;
use crate::connection_limit::ConnectionSlot;
use crate::shutdown::Shutdown;
use crate::streaming::STALL_TIMEOUT;
use crate::tls::TlsServer;

const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// The time from the first byte to the end of protocol negotiation.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// `peek` returns at once while any byte is waiting, so the rest of a preface must be polled for.
const PREFACE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Enough of the HTTP/2 preface to distinguish it from HTTP/1.
const HTTP2_PREFACE: &[u8] = b"PRI ";

/// The first byte of a TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;

/// Serves requests until the connection closes, is evicted, or the server stops.
pub async fn serve(
    stream: TcpStream,
    peer: SocketAddr,
    slot: ConnectionSlot,
    app: Arc<App>,
    tls: Option<Arc<TlsServer>>,
) {
    let _ = stream.set_nodelay(true);
    // A client that does not read keeps its response in memory, so the kernel is told to drop it.
    let _ = set_tcp_user_timeout(&stream, 2 * STALL_TIMEOUT.as_millis() as u32);

    let result = tokio::select! {
        result = negotiate_and_serve(stream, peer, &slot, app, tls) => result,
        () = slot.evicted() => Ok(()),
    };
    if let Err(error) = result {
        tracing::debug!(%peer, %error, "a connection ended early");
    }
}

async fn negotiate_and_serve(
    stream: TcpStream,
    peer: SocketAddr,
    slot: &ConnectionSlot,
    app: Arc<App>,
    tls: Option<Arc<TlsServer>>,
) -> ConnectionResult {
    let shutdown = app.shutdown().clone();
    let preface = tokio::select! {
        preface = peek_preface(&stream) => preface?,
        () = shutdown.begun() => None,
    };
    let Some(preface) = preface else { return Ok(()) };

    let Some(tls) = tls else {
        let is_http2 = preface == HTTP2_PREFACE;
        return serve_http(stream, is_http2, peer, slot, app, shutdown).await;
    };
    if preface[0] != TLS_HANDSHAKE {
        return reject_plaintext(stream).await;
    }

    let stream = timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await??;
    let (_, session) = stream.get_ref();
    let is_http2 = session.alpn_protocol() == Some(b"h2");
    serve_http(stream, is_http2, peer, slot, app, shutdown).await
}

type ConnectionResult = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// Peeks at enough bytes to detect the protocol. `None` if the connection closes first.
async fn peek_preface(stream: &TcpStream) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = [0; HTTP2_PREFACE.len()];
    let Ok(length) = timeout(IDLE_TIMEOUT, stream.peek(&mut bytes)).await else { return Ok(None) };
    let mut length = length?;
    // The preface may arrive in fragments.
    for _ in 0..HANDSHAKE_TIMEOUT.as_millis() / PREFACE_POLL_INTERVAL.as_millis() {
        let is_partial_preface =
            (1..bytes.len()).contains(&length) && HTTP2_PREFACE.starts_with(&bytes[..length]);
        if !is_partial_preface {
            break;
        }
        sleep(PREFACE_POLL_INTERVAL).await;
        length = stream.peek(&mut bytes).await?;
    }
    Ok((length > 0).then(|| bytes[..length].to_vec()))
}

async fn serve_http<S>(
    stream: S,
    is_http2: bool,
    peer: SocketAddr,
    slot: &ConnectionSlot,
    app: Arc<App>,
    shutdown: Shutdown,
) -> ConnectionResult
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let stream = TokioIo::new(stream);
    let service = service_fn(|request: Request<hyper::body::Incoming>| {
        let app = app.clone();
        let busy = slot.begin_request();
        let request = request.map(|body| Body::new(slot.track_body(body)));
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
    if is_http2 {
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
        let text = "{\"error\":\"this server speaks HTTPS here: write https:// in front of its \
                    address\"}\n";
        let mut response = Response::new(Body::from(text));
        *response.status_mut() = hyper::StatusCode::BAD_REQUEST;
        Ok::<_, Infallible>(response)
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HANDSHAKE_TIMEOUT).keep_alive(false);
    Ok(http.serve_connection(TokioIo::new(stream), service).await?)
}
