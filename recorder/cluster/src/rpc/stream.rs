//! A connection after the handshake, plain or in TLS.
//!
//! Every recorder with a secret accepts TLS. One that encrypts rejects plain connections, and the
//! caller then reconnects with TLS. So encryption can be turned on one recorder at a time.

use std::fmt;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use sha2::{Digest, Sha256};
use tidewire_agent::Key;
use tokio::io::{AsyncRead, AsyncWrite, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::handshake::{ExpectedPeer, HandshakeError, Handshaker};

/// TLS begins with these two bytes: the type of a handshake record, and its major version.
const TLS_HANDSHAKE_RECORD: u8 = 0x16;
const TLS_MAJOR_VERSION: u8 = 3;

const PEEK_INTERVAL: Duration = Duration::from_millis(5);

/// TLS 1.3 between holders of the cluster's secret.
pub struct Tls {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
    is_required: bool,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Tls {{ is_required: {} }}", self.is_required)
    }
}

impl Tls {
    /// Derives the key from the secret. Returns `None` without a secret.
    pub fn new(secret: &str, is_required: bool) -> Option<Self> {
        if secret.is_empty() {
            return None;
        }
        let seed = Sha256::new_with_prefix("tidewire cluster tls ").chain_update(secret).finalize();
        let key = Key::from_seed(&seed.into())?;
        let (connector, acceptor) = key.tls().ok()?;
        Some(Self { connector, acceptor, is_required })
    }
}

pub enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

pub type StreamReader = Box<dyn AsyncRead + Send + Unpin>;
pub type StreamWriter = Box<dyn AsyncWrite + Send + Unpin>;

impl Stream {
    /// Connects and shakes hands. It uses TLS only if one of the two sides requires that.
    pub async fn connect(
        address: &str,
        expected: ExpectedPeer,
        handshaker: &Handshaker,
    ) -> io::Result<Self> {
        let requires_tls = handshaker.tls.as_ref().is_some_and(|tls| tls.is_required);
        if !requires_tls {
            let mut stream = connect_tcp(address).await?;
            match handshaker.connect(&mut stream, expected).await {
                Ok(()) => return Ok(Self::Plain(stream)),
                Err(error) if HandshakeError::TlsOnly.is_cause_of(&error) => {}
                Err(error) => return Err(error),
            }
        }

        let tls = handshaker.tls.as_ref().ok_or(HandshakeError::TlsOnly)?;
        // rustls requires a server name, but only the key is checked.
        let name = "recorder".try_into().map_err(io::Error::other)?;
        let tcp = connect_tcp(address).await?;
        let mut stream = tls.connector.connect(name, tcp).await.map_err(explain_tls_failure)?;
        handshaker.connect(&mut stream, expected).await?;
        Ok(Self::Tls(Box::new(stream.into())))
    }

    /// Shakes hands on an accepted connection, in TLS if the caller begins with that.
    pub async fn accept(mut stream: TcpStream, handshaker: &Handshaker) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        match &handshaker.tls {
            Some(tls) if begins_tls(&stream).await? => {
                let mut stream = tls.acceptor.accept(stream).await?;
                handshaker.accept(&mut stream).await?;
                Ok(Self::Tls(Box::new(stream.into())))
            }
            Some(tls) if tls.is_required => {
                Err(handshaker.refuse(&mut stream, HandshakeError::TlsOnly).await)
            }
            _ => handshaker.accept(&mut stream).await.map(|()| Self::Plain(stream)),
        }
    }

    pub fn reader(&mut self) -> &mut (dyn AsyncRead + Send + Unpin) {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream,
        }
    }

    pub fn writer(&mut self) -> &mut (dyn AsyncWrite + Send + Unpin) {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream,
        }
    }

    pub fn split(self) -> (StreamReader, StreamWriter) {
        match self {
            Self::Plain(stream) => {
                let (reader, writer) = stream.into_split();
                (Box::new(reader), Box::new(writer))
            }
            Self::Tls(stream) => {
                let (reader, writer) = tokio::io::split(stream);
                (Box::new(reader), Box::new(writer))
            }
        }
    }

    /// A plain socket for the rest of the connection. With TLS it is one on loopback, which a task
    /// relays.
    pub async fn into_std(self) -> io::Result<std::net::TcpStream> {
        let mut stream = match self {
            Self::Plain(stream) => return stream.into_std(),
            Self::Tls(stream) => stream,
        };

        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let caller_end = TcpStream::connect(listener.local_addr()?).await?;
        let (mut relay_end, from) = listener.accept().await?;
        if from != caller_end.local_addr()? {
            return Err(io::Error::other("another program has connected to a relay"));
        }

        relay_end.set_nodelay(true)?;
        caller_end.set_nodelay(true)?;
        tokio::spawn(async move { copy_bidirectional(&mut relay_end, &mut stream).await });
        caller_end.into_std()
    }
}

async fn connect_tcp(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

fn explain_tls_failure(error: io::Error) -> io::Error {
    if error.kind() == io::ErrorKind::InvalidData {
        return HandshakeError::WrongSecret.into();
    }
    io::Error::other(format!(
        "it does not accept TLS ({error}): upgrade it, and give it the cluster's secret"
    ))
}

/// Tells TLS from a plain handshake by the first bytes, without consuming them.
///
/// A plain handshake begins with its length, whose third byte is 0. In TLS that byte is the minor
/// version, which is not.
async fn begins_tls(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0; 3];
    loop {
        let arrived = stream.peek(&mut first).await?;
        let is_closed = arrived == 0;
        if is_closed || arrived == first.len() {
            return Ok(matches!(first, [TLS_HANDSHAKE_RECORD, TLS_MAJOR_VERSION, 1..=u8::MAX]));
        }
        tokio::time::sleep(PEEK_INTERVAL).await;
    }
}
