//! The secret that a launcher and an agent share, and the file that holds it.
//!
//! The secret is a *seed* of 32 random bytes. Both sides derive the same Ed25519 key pair from it.

use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::{Error, tls};

const SEED_BYTES: usize = 32;

/// No more of a key file is read, in case the path names some large file by mistake.
const MAX_FILE_BYTES: u64 = 1024;

/// The permission bits of users who are neither a file's owner nor in its group.
const OTHER_USERS_MODE: u32 = 0o007;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// These bytes precede the seed of an Ed25519 key in PKCS #8 (RFC 8410, 7).
const PKCS8_PREFIX: [u8; 16] =
    [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

/// A private Ed25519 key. Its file has 64 hexadecimal digits.
#[derive(Clone)]
pub struct Key(pub(crate) Arc<CertifiedKey>);

impl Key {
    /// Reads a key file.
    ///
    /// # Errors
    /// [`Error::KeyFile`], [`Error::NoKey`], or [`Error::OpenKey`] if all users may read the file.
    pub fn read(path: &Path) -> Result<Self, Error> {
        let (content, metadata) =
            read_key_file(path).map_err(|why| Error::KeyFile { path: path.to_owned(), why })?;
        let Some(key) = parse_seed(&content).and_then(|seed| Self::from_seed(&seed)) else {
            return Err(Error::NoKey { path: path.to_owned() });
        };
        if metadata.mode() & OTHER_USERS_MODE != 0 {
            return Err(Error::OpenKey { path: path.to_owned() });
        }
        Ok(key)
    }

    /// Generates a key, in a new file that only its owner may read.
    ///
    /// # Errors
    /// [`Error::KeyFile`], also if the file exists.
    pub fn create(path: &Path) -> Result<Self, Error> {
        write_random_seed(path).map_err(|why| Error::KeyFile { path: path.to_owned(), why })?;
        Self::read(path)
    }

    /// Derives a key from 32 secret bytes. Returns `None` if the TLS library refuses them.
    pub fn from_seed(seed: &[u8; 32]) -> Option<Self> {
        let pkcs8 = PrivatePkcs8KeyDer::from([PKCS8_PREFIX.as_slice(), seed].concat());
        let private = ring::sign::any_eddsa_type(&pkcs8).ok()?;
        // With raw public keys, rustls takes the key itself in place of a certificate.
        let public = CertificateDer::from(private.public_key()?.to_vec());
        Some(Self(Arc::new(CertifiedKey::new(vec![public], private))))
    }

    /// Returns both ends of TLS between holders of this key, for the caller's own connections.
    ///
    /// # Errors
    /// The TLS library refuses the configuration.
    pub fn tls(&self) -> Result<(TlsConnector, TlsAcceptor), rustls::Error> {
        let connector = TlsConnector::from(Arc::new(tls::client_config(self)?));
        let acceptor = TlsAcceptor::from(Arc::new(tls::server_config(self)?));
        Ok((connector, acceptor))
    }
}

fn read_key_file(path: &Path) -> io::Result<(Vec<u8>, Metadata)> {
    let file = File::open(path)?;
    let mut content = Vec::new();
    (&file).take(MAX_FILE_BYTES).read_to_end(&mut content)?;
    Ok((content, file.metadata()?))
}

/// Parses hexadecimal digits. White space around them and a byte order mark are ignored.
fn parse_seed(content: &[u8]) -> Option<[u8; SEED_BYTES]> {
    let text = String::from_utf8_lossy(content);
    let text = text.trim_start_matches(BYTE_ORDER_MARK).trim();
    let digits: Vec<u32> = text.chars().map(|digit| digit.to_digit(16)).collect::<Option<_>>()?;
    if digits.len() != 2 * SEED_BYTES {
        return None;
    }

    let mut seed = [0; SEED_BYTES];
    for (byte, pair) in seed.iter_mut().zip(digits.chunks(2)) {
        *byte = (pair[0] << 4 | pair[1]) as u8;
    }
    Some(seed)
}

fn write_random_seed(path: &Path) -> io::Result<()> {
    let mut seed = [0; SEED_BYTES];
    if tidewire_tls::provider().secure_random.fill(&mut seed).is_err() {
        return Err(io::Error::other("the system's random number generator failed"));
    }

    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    writeln!(file, "{}", seed.map(|byte| format!("{byte:02x}")).concat())?;
    file.sync_all()?;
    tidewire_log::output::sync_name(path)
}
