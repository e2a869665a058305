//! The secret that a launcher and an agent share.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::{Error, tls};

/// What stands before the 32 bytes of an Ed25519 key in PKCS #8 (RFC 8410, 7).
const PKCS8: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

/// A private Ed25519 key. Its file has 64 hexadecimal digits.
#[derive(Clone)]
pub struct Key(pub(crate) Arc<CertifiedKey>);

impl Key {
    /// Reads a key file.
    ///
    /// # Errors
    /// [`Error::KeyFile`], [`Error::NoKey`], or [`Error::OpenKey`] if all users may read the file.
    pub fn read(path: &Path) -> Result<Self, Error> {
        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|file| {
            (&file).take(1024).read_to_end(&mut bytes).and_then(|_| file.metadata())
        });
        let file = read.map_err(|why| Error::KeyFile { path: path.to_owned(), why })?;
        let text = String::from_utf8_lossy(&bytes);
        let digits: Option<Vec<u32>> =
            text.trim_start_matches('\u{feff}').trim().chars().map(|it| it.to_digit(16)).collect();
        let secret = digits
            .filter(|it| it.len() == 64)
            .map(|it| it.chunks(2).map(|two| (two[0] << 4 | two[1]) as u8).collect::<Vec<_>>());
        let key = secret
            .and_then(|secret| Self::of(&secret))
            .ok_or_else(|| Error::NoKey { path: path.to_owned() })?;
        if file.mode() & 0o007 != 0 {
            Err(Error::OpenKey { path: path.to_owned() })
        } else {
            Ok(key)
        }
    }

    /// Generates a key, in a new file that only its owner may read.
    ///
    /// # Errors
    /// [`Error::KeyFile`], also if the file exists.
    pub fn create(path: &Path) -> Result<Self, Error> {
        let write = || {
            let mut secret = [0; 32];
            let random = tidewire_tls::provider().secure_random.fill(&mut secret);
            random.map_err(|_| io::Error::other("the system's random number generator failed"))?;
            let mut file =
                OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
            writeln!(file, "{}", secret.map(|byte| format!("{byte:02x}")).concat())?;
            file.sync_all()
        };
        write().map_err(|why| Error::KeyFile { path: path.to_owned(), why })?;
        Self::read(path)
    }

    /// The key of 32 secret bytes.
    pub fn from_seed(seed: &[u8; 32]) -> Option<Self> {
        Self::of(seed)
    }

    /// Both ends of TLS between holders of this key, for connections of the caller's own.
    ///
    /// # Errors
    /// The TLS library refuses the configuration.
    pub fn tls(&self) -> Result<(TlsConnector, TlsAcceptor), rustls::Error> {
        Ok((Arc::new(tls::client(self)?).into(), Arc::new(tls::server(self)?).into()))
    }

    fn of(secret: &[u8]) -> Option<Self> {
        let private =
            ring::sign::any_eddsa_type(&PrivatePkcs8KeyDer::from([&PKCS8, secret].concat()))
                .ok()?;
        let public = CertificateDer::from(private.public_key()?.to_vec());
        Some(Self(Arc::new(CertifiedKey::new(vec![public], private))))
    }
}
