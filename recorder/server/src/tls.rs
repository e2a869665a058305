//! TLS with a certificate from files, which are reloaded when they change.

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

/// How often the files are checked while connections arrive.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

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
    /// The server's certificate, followed by its intermediate certificates.
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// A certificate or key cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {what}", file.display())]
pub struct TlsError {
    pub file: PathBuf,
    pub what: String,
}

impl TlsFiles {
    /// Reads both files.
    ///
    /// # Errors
    /// A file cannot be read, or the key does not match the certificate.
    pub fn check(&self) -> Result<(), TlsError> {
        self.read().map(drop)
    }

    fn read(&self) -> Result<CertifiedKey, TlsError> {
        tidewire_tls::identity(&self.certificate, &self.key)
            .map_err(|PemError { file, what }| TlsError { file, what })
    }

    /// File metadata that changes with the content.
    fn file_stamps(&self) -> [Option<(u64, i64, i64, u64)>; 2] {
        [&self.certificate, &self.key].map(|file| {
            let meta = fs::metadata(file).ok()?;
            Some((meta.ino(), meta.mtime(), meta.mtime_nsec(), meta.len()))
        })
    }
}

pub struct Tls(TlsAcceptor);

impl Tls {
    pub fn new(files: TlsFiles) -> Result<Self, TlsError> {
        let file_stamps = files.file_stamps();
        let key = Arc::new(files.read()?);
        let current = Mutex::new(Current { key, file_stamps, checked: Instant::now() });
        let mut config = tidewire_tls::server(rustls::DEFAULT_VERSIONS)
            .map_err(|error| TlsError { file: files.certificate.clone(), what: error.to_string() })?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(ReloadingResolver { files, current }));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Self(TlsAcceptor::from(Arc::new(config))))
    }

    pub async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        self.0.accept(stream).await
    }
}

/// Resolves to the certificate that is currently in the files.
#[derive(Debug)]
struct ReloadingResolver {
    files: TlsFiles,
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    key: Arc<CertifiedKey>,
    file_stamps: [Option<(u64, i64, i64, u64)>; 2],
    checked: Instant,
}

impl ResolvesServerCert for ReloadingResolver {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let mut current = self.current.lock();
        if current.checked.elapsed() >= RELOAD_INTERVAL {
            current.checked = Instant::now();
            let file_stamps = self.files.file_stamps();
            if file_stamps != current.file_stamps {
                match self.files.read() {
                    Ok(key) => {
                        (current.key, current.file_stamps) = (Arc::new(key), file_stamps);
                        tracing::info!(certificate = %self.files.certificate.display(), "read again");
                    }
                    // Certificate and key may not be replaced at the same moment.
                    Err(error) => tracing::warn!(%error, "keeping the previous certificate"),
                }
            }
        }
        Some(current.key.clone())
    }
}
