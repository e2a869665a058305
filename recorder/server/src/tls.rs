//! TLS with a certificate from files, which are read again when they change.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tidewire_tls::PemError;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// How often the files are looked at, if there are connections.
const LOOK: Duration = Duration::from_secs(1);

/// A certificate and its key, both in PEM files.
///
/// ```
/// use tidewire_server::TlsFiles;
///
/// let files = TlsFiles { certificate: "fullchain.pem".into(), key: "privkey.pem".into() };
/// let error = files.check().unwrap_err();
/// assert!(error.to_string().starts_with("fullchain.pem: No such file"));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The server's certificate, and behind it those that vouch for it.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
}

/// A certificate or key cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {what}", file.display())]
pub struct TlsError {
    /// The file.
    pub file: PathBuf,
    /// What is wrong with it.
    pub what: String,
}

impl TlsFiles {
    /// Reads both files.
    ///
    /// # Errors
    /// The first that cannot be read, or the key if it is not the certificate's.
    pub fn check(&self) -> Result<(), TlsError> {
        self.read().map(drop)
    }

    fn read(&self) -> Result<CertifiedKey, TlsError> {
        tidewire_tls::identity(&self.certificate, &self.key)
            .map_err(|PemError { file, what }| TlsError { file, what })
    }

    /// What tells another content from this one.
    fn marks(&self) -> [Option<(u64, i64, i64, u64)>; 2] {
        [&self.certificate, &self.key].map(|file| {
            let meta = fs::metadata(file).ok()?;
            Some((meta.ino(), meta.mtime(), meta.mtime_nsec(), meta.len()))
        })
    }
}

/// Takes connections over with TLS.
pub struct Tls(TlsAcceptor);

impl Tls {
    pub fn new(files: TlsFiles) -> Result<Self, TlsError> {
        let marks = files.marks();
        let key = Arc::new(files.read()?);
        let current = Mutex::new(Current { key, marks, looked: Instant::now() });
        let mut config = tidewire_tls::server(rustls::DEFAULT_VERSIONS)
            .map_err(|error| TlsError { file: files.certificate.clone(), what: error.to_string() })?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(Fresh { files, current }));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Self(TlsAcceptor::from(Arc::new(config))))
    }

    pub async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        self.0.accept(stream).await
    }
}

/// The certificate as it is in the files now.
#[derive(Debug)]
struct Fresh {
    files: TlsFiles,
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    key: Arc<CertifiedKey>,
    marks: [Option<(u64, i64, i64, u64)>; 2],
    looked: Instant,
}

impl ResolvesServerCert for Fresh {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let mut current = self.current.lock();
        if current.looked.elapsed() >= LOOK {
            current.looked = Instant::now();
            let marks = self.files.marks();
            if marks != current.marks {
                match self.files.read() {
                    Ok(key) => {
                        (current.key, current.marks) = (Arc::new(key), marks);
                        tracing::info!(certificate = %self.files.certificate.display(), "read again");
                    }
                    // One of the two may be written a little later.
                    Err(error) => tracing::warn!(%error, "the certificate from before stays"),
                }
            }
        }
        Some(current.key.clone())
    }
}
