//! Connects a launcher to an agent: [`connect`] is the launcher's end, [`Listener`] the agent's.
//!
//! Neither caller sees TLS or async code. Each gets a blocking Unix socket, and a *relay* copies
//! the bytes between that socket and the TLS connection in the background.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::{Error, Key, tls};

/// An agent's default port.
pub const PORT: u16 = 7350;

/// A connection that has not authenticated itself after this long is closed.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Beyond this many unauthenticated connections, the oldest one is closed.
const MAX_HANDSHAKES: usize = 256;

/// Accepting fails while too many files are open, so retrying at once would only spin.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Appends the default port to an address that has none.
fn with_port(address: &str) -> String {
    if address.parse::<Ipv6Addr>().is_ok() {
        return format!("[{address}]:{PORT}");
    }
    // The last colon of `[::1]` belongs to the host.
    let has_port = address.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
    if has_port { address.to_owned() } else { format!("{address}:{PORT}") }
}

fn runtime() -> io::Result<Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

/// Returns a local socket for the caller, and the relay, which runs until either side is done.
fn tunnel(
    remote: impl AsyncRead + AsyncWrite,
) -> io::Result<(UnixStream, impl Future<Output = ()>)> {
    let (caller_end, relay_end) = UnixStream::pair()?;
    relay_end.set_nonblocking(true)?;
    let (mut local_reader, mut local_writer) =
        tokio::net::UnixStream::from_std(relay_end)?.into_split();
    let (mut remote_reader, mut remote_writer) = tokio::io::split(remote);

    let relay = async move {
        let outward = async {
            tokio::io::copy(&mut local_reader, &mut remote_writer).await?;
            remote_writer.shutdown().await
        };
        let inward = tokio::io::copy(&mut remote_reader, &mut local_writer);
        // The socket's holder sees end of file, whatever the reason.
        tokio::select! {
            _ = outward => {}
            _ = inward => {}
        }
    };
    Ok((caller_end, relay))
}

/// Returns a socket to the agent at `HOST` or `HOST:PORT`.
///
/// # Errors
/// [`Error::OtherKey`], or [`Error::Unreachable`] if no agent has responded within `max_wait`.
pub fn connect(address: &str, key: &Key, max_wait: Duration) -> Result<UnixStream, Error> {
    let address = with_port(address);
    match open_tunnel(&address, key, max_wait) {
        Ok(socket) => Ok(socket),
        Err(error) if is_key_mismatch(&error) => Err(Error::OtherKey { address }),
        Err(why) => Err(Error::Unreachable { address, why }),
    }
}

/// Shakes hands on this thread, and then leaves the relay to a thread of its own.
fn open_tunnel(address: &str, key: &Key, max_wait: Duration) -> io::Result<UnixStream> {
    let config = tls::client_config(key).map_err(io::Error::other)?;
    let connector = TlsConnector::from(Arc::new(config));
    let runtime = runtime()?;

    let handshake = async {
        let tcp = TcpStream::connect(address).await?;
        tcp.set_nodelay(true)?;
        // rustls requires a server name, but our verifier ignores it.
        let name = tcp.peer_addr()?.ip().into();
        tunnel(connector.connect(name, tcp).await?)
    };
    let (socket, relay) = runtime.block_on(async { timeout(max_wait, handshake).await })??;

    std::thread::Builder::new().name("tunnel".into()).spawn(move || runtime.block_on(relay))?;
    Ok(socket)
}

fn is_key_mismatch(error: &io::Error) -> bool {
    let tls_error = error.get_ref().and_then(|cause| cause.downcast_ref());
    matches!(tls_error, Some(rustls::Error::InvalidCertificate(_)))
}

/// An agent's listening socket. It accepts launchers that hold its key.
pub struct Listener {
    runtime: Runtime,
    listener: TcpListener,
    address: SocketAddr,
    acceptor: TlsAcceptor,
}

impl Listener {
    /// Listens at `HOST` or `HOST:PORT`.
    ///
    /// # Errors
    /// [`Error::Listen`].
    pub fn open(address: &str, key: &Key) -> Result<Self, Error> {
        let address = with_port(address);
        Self::bind(&address, key).map_err(|why| Error::Listen { address, why })
    }

    fn bind(address: &str, key: &Key) -> io::Result<Self> {
        let config = tls::server_config(key).map_err(io::Error::other)?;
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let runtime = runtime()?;
        let listener = runtime.block_on(TcpListener::bind(address))?;
        Ok(Self { address: listener.local_addr()?, runtime, listener, acceptor })
    }

    /// Returns the address that it listens on, with the chosen port if port 0 was given.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Calls `on_accept` on this thread for each authenticated launcher, for ever. It must not
    /// block.
    pub fn serve(self, on_accept: impl Fn(UnixStream, SocketAddr) + Send + Sync + 'static) -> ! {
        let on_accept = Arc::new(on_accept);
        let mut handshakes: VecDeque<JoinHandle<()>> = VecDeque::new();
        self.runtime.block_on(async {
            loop {
                let Ok((tcp, from)) = self.listener.accept().await else {
                    tokio::time::sleep(ACCEPT_RETRY_INTERVAL).await;
                    continue;
                };

                handshakes.retain(|handshake| !handshake.is_finished());
                if handshakes.len() >= MAX_HANDSHAKES
                    && let Some(oldest) = handshakes.pop_front()
                {
                    oldest.abort();
                }

                let handshake = admit(tcp, from, self.acceptor.clone(), on_accept.clone());
                handshakes.push_back(tokio::spawn(handshake));
            }
        })
    }
}

/// Authenticates a new connection, and passes its local socket to `on_accept`.
async fn admit(
    tcp: TcpStream,
    from: SocketAddr,
    acceptor: TlsAcceptor,
    on_accept: Arc<impl Fn(UnixStream, SocketAddr)>,
) {
    let handshake = async {
        tcp.set_nodelay(true)?;
        tunnel(timeout(HANDSHAKE_TIMEOUT, acceptor.accept(tcp)).await??)
    };
    match handshake.await {
        Ok((socket, relay)) => {
            // In a task of its own, the relay no longer counts as a handshake that may be aborted.
            tokio::spawn(relay);
            on_accept(socket, from);
        }
        Err(error) => {
            tracing::warn!(%from, %error, "rejected a connection without the key")
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_address_may_lack_its_port() {
        let all = ["edge", "10.0.0.2:9", "::1", "[::1]", "[::1]:9"].map(super::with_port);
        assert_eq!(all, ["edge:7350", "10.0.0.2:9", "[::1]:7350", "[::1]:7350", "[::1]:9"]);
    }
}
