//! A connection after the handshake, plain or in TLS.
//!
//! Every recorder with a secret accepts TLS. One that encrypts rejects plain connections, and the caller then reconnects with TLS.
//! So encryption can be turned on one recorder at a time.

use std::fmt;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use sha2::{Digest, Sha256};
use tidewire_agent::Key;
use tokio::io::{AsyncRead, AsyncWrite, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::handshake::{Expect, Handshaker, TLS_ONLY, WRONG_SECRET};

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
    /// `None` without a secret.
    pub fn new(secret: &str, is_required: bool) -> Option<Self> {
        let seed = Sha256::new_with_prefix("tidewire cluster tls ").chain_update(secret).finalize();
        let key = Key::from_seed(&seed.into()).filter(|_| !secret.is_empty())?;
        let (connector, acceptor) = key.tls().ok()?;
        Some(Self { connector, acceptor, is_required })
    }
}

pub enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

pub type Reader = Box<dyn AsyncRead + Send + Unpin>;
pub type Writer = Box<dyn AsyncWrite + Send + Unpin>;

impl Stream {
    pub async fn connect(
        address: &str,
        expect: Expect,
        handshaker: &Handshaker,
    ) -> io::Result<Self> {
        let tcp = async || {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true).map(|()| stream)
        };
        if !handshaker.tls.as_ref().is_some_and(|tls| tls.is_required) {
            let mut stream = tcp().await?;
            match handshaker.connect(&mut stream, expect).await {
                Err(error) if error.to_string() == TLS_ONLY => {}
                greeted => return greeted.map(|()| Self::Plain(stream)),
            }
        }
        let tls = handshaker.tls.as_ref().ok_or_else(|| io::Error::other(TLS_ONLY))?;
        let name = "recorder".try_into().map_err(io::Error::other)?;
        let mut stream = tls.connector.connect(name, tcp().await?).await.map_err(|error| {
            io::Error::other(match error.kind() {
                io::ErrorKind::InvalidData => WRONG_SECRET.to_owned(),
                _ => format!(
                    "it does not accept TLS ({error}): upgrade it, and give it the cluster's secret"
                ),
            })
        })?;
        handshaker.connect(&mut stream, expect).await?;
        Ok(Self::Tls(Box::new(stream.into())))
    }

    pub async fn accept(mut stream: TcpStream, handshaker: &Handshaker) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        match &handshaker.tls {
            Some(tls) if begins_tls(&stream).await? => {
                let mut stream = tls.acceptor.accept(stream).await?;
                handshaker.accept(&mut stream).await?;
                Ok(Self::Tls(Box::new(stream.into())))
            }
            Some(tls) if tls.is_required => Err(handshaker.refuse(&mut stream, TLS_ONLY).await),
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

    pub fn split(self) -> (Reader, Writer) {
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

    /// A plain socket for the rest of the connection. With TLS it is one on loopback, which a task relays.
    pub async fn into_std(self) -> io::Result<std::net::TcpStream> {
        let mut stream = match self {
            Self::Plain(stream) => return stream.into_std(),
            Self::Tls(stream) => stream,
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let outer = TcpStream::connect(listener.local_addr()?).await?;
        let (mut inner, from) = listener.accept().await?;
        if from != outer.local_addr()? {
            return Err(io::Error::other("another program has connected to a relay"));
        }
        inner.set_nodelay(true).and_then(|()| outer.set_nodelay(true))?;
        tokio::spawn(async move { copy_bidirectional(&mut inner, &mut stream).await });
        outer.into_std()
    }
}

/// A plain handshake begins with its length, whose third byte is 0.
async fn begins_tls(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0; 3];
    while (1..first.len()).contains(&stream.peek(&mut first).await?) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(matches!(first, [0x16, 3, 1..=u8::MAX]))
}
