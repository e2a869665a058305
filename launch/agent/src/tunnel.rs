//! TLS on one side, a plain local socket on the other.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::{Error, Key, tls};

/// An agent's default port.
pub const PORT: u16 = 7350;

/// Limits on unauthenticated connections. Beyond their number the oldest is closed.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_HANDSHAKES: usize = 256;

fn with_port(address: &str) -> String {
    match address.rsplit_once(':') {
        _ if address.parse::<Ipv6Addr>().is_ok() => format!("[{address}]:{PORT}"),
        Some((_, port)) if !port.ends_with(']') => address.to_owned(),
        _ => format!("{address}:{PORT}"),
    }
}

fn runtime() -> io::Result<Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

/// A local socket, and the future that relays its bytes until either side is done.
fn tunnel(far: impl AsyncRead + AsyncWrite) -> io::Result<(UnixStream, impl Future<Output = ()>)> {
    let (theirs, ours) = UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    let (mut near_in, mut near_out) = tokio::net::UnixStream::from_std(ours)?.into_split();
    let (mut far_in, mut far_out) = tokio::io::split(far);
    Ok((theirs, async move {
        let outward = async {
            tokio::io::copy(&mut near_in, &mut far_out).await?;
            tokio::io::AsyncWriteExt::shutdown(&mut far_out).await
        };
        // The socket's holder sees end of file, whatever the reason.
        tokio::select! { _ = outward => {}, _ = tokio::io::copy(&mut far_in, &mut near_out) => {} }
    }))
}

/// A socket to the agent at `HOST` or `HOST:PORT`.
///
/// # Errors
/// [`Error::OtherKey`], or [`Error::Unreachable`] if no agent has responded within `max_wait`.
pub fn connect(address: &str, key: &Key, max_wait: Duration) -> Result<UnixStream, Error> {
    let address = with_port(address);
    let attempt = || {
        let connector = TlsConnector::from(Arc::new(tls::client(key).map_err(io::Error::other)?));
        let runtime = runtime()?;
        let handshake = async {
            let tcp = TcpStream::connect(&address).await?;
            tcp.set_nodelay(true)?;
            let name = tcp.peer_addr()?.ip().into();
            tunnel(connector.connect(name, tcp).await?)
        };
        let (socket, relay) = runtime.block_on(async { timeout(max_wait, handshake).await })??;
        std::thread::Builder::new().name("tunnel".into()).spawn(move || runtime.block_on(relay))?;
        Ok(socket)
    };
    attempt().map_err(|why: io::Error| match why.get_ref().and_then(|it| it.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(_)) => Error::OtherKey { address: address.clone() },
        _ => Error::Unreachable { address: address.clone(), why },
    })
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
        let open = || {
            let acceptor = TlsAcceptor::from(Arc::new(tls::server(key).map_err(io::Error::other)?));
            let runtime = runtime()?;
            let listener = runtime.block_on(TcpListener::bind(&address))?;
            Ok(Self { address: listener.local_addr()?, runtime, listener, acceptor })
        };
        open().map_err(|why| Error::Listen { address: address.clone(), why })
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Calls `on_accept` on this thread for each authenticated launcher, for ever. It must not block.
    pub fn serve(self, on_accept: impl Fn(UnixStream, SocketAddr) + Send + Sync + 'static) -> ! {
        let on_accept = Arc::new(on_accept);
        let mut handshakes: VecDeque<JoinHandle<()>> = VecDeque::new();
        self.runtime.block_on(async {
            loop {
                let Ok((tcp, from)) = self.listener.accept().await else {
                    // Too many files are open.
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                };
                handshakes.retain(|it| !it.is_finished());
                if handshakes.len() >= MAX_HANDSHAKES {
                    handshakes.pop_front().inspect(JoinHandle::abort);
                }
                let (acceptor, on_accept) = (self.acceptor.clone(), on_accept.clone());
                handshakes.push_back(tokio::spawn(async move {
                    let handshake = async {
                        tcp.set_nodelay(true)?;
                        tunnel(timeout(HANDSHAKE_TIMEOUT, acceptor.accept(tcp)).await??)
                    };
                    match handshake.await {
                        Ok((socket, relay)) => {
                            tokio::spawn(relay);
                            on_accept(socket, from);
                        }
                        Err(error) => {
                            tracing::warn!(%from, %error, "rejected a connection without the key")
                        }
                    }
                }));
            }
        })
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
