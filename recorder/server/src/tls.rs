//! TLS with a certificate from files, which are reloaded when they change.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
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

    fn file_stamps(&self) -> [Option<FileStamp>; 2] {
        [FileStamp::read(&self.certificate), FileStamp::read(&self.key)]
    }
}

/// File metadata that changes with the content.
#[derive(Debug, PartialEq)]
struct FileStamp {
    inode: u64,
    mtime: i64,
    mtime_nsec: i64,
    length: u64,
}

impl FileStamp {
    fn read(file: &Path) -> Option<Self> {
        let metadata = fs::metadata(file).ok()?;
        Some(Self {
            inode: metadata.ino(),
            mtime: metadata.mtime(),
            mtime_nsec: metadata.mtime_nsec(),
            length: metadata.len(),
        })
    }
}

/// Performs the server's side of handshakes, and offers HTTP/2 and HTTP/1.1.
pub struct TlsServer(TlsAcceptor);

impl TlsServer {
    pub fn new(files: TlsFiles) -> Result<Self, TlsError> {
        // The stamps come first, so that a change during the read is noticed later.
        let file_stamps = files.file_stamps();
        let key = Arc::new(files.read()?);
        let current = Mutex::new(LoadedCertificate { key, file_stamps, checked: Instant::now() });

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
    current: Mutex<LoadedCertificate>,
}

#[derive(Debug)]
struct LoadedCertificate {
    key: Arc<CertifiedKey>,
    file_stamps: [Option<FileStamp>; 2],
    checked: Instant,
}

impl ResolvesServerCert for ReloadingResolver {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let mut current = self.current.lock();
        if current.checked.elapsed() >= RELOAD_INTERVAL {
            current.reload_if_changed(&self.files);
        }
        Some(current.key.clone())
    }
}

impl LoadedCertificate {
    fn reload_if_changed(&mut self, files: &TlsFiles) {
        self.checked = Instant::now();
        let file_stamps = files.file_stamps();
        if file_stamps == self.file_stamps {
            return;
        }
        match files.read() {
            Ok(key) => {
                self.key = Arc::new(key);
                self.file_stamps = file_stamps;
                tracing::info!(certificate = %files.certificate.display(), "read again");
            }
            // Certificate and key may not be replaced at the same moment. The old stamps stay, so
            // the next check tries again.
            Err(error) => tracing::warn!(%error, "keeping the previous certificate"),
        }
    }
}
