//! The TLS set-up of all clients and servers: one crypto provider, one set of trusted authorities,
//! and certificates and keys from PEM files.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! ```
//! let error = tidewire_tls::certificates("ca.pem".as_ref()).unwrap_err();
//! assert!(error.to_string().starts_with("ca.pem: No such file"));
//! ```

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{
    ClientConfig, ConfigBuilder, RootCertStore, ServerConfig, SupportedProtocolVersion,
    WantsVerifier,
};
use ureq::tls::{Certificate, TlsConfig};

/// A certificate or key cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {what}", file.display())]
pub struct PemError {
    /// The file.
    pub file: PathBuf,
    /// What is wrong with it.
    pub what: String,
}

impl PemError {
    fn new(file: &Path, what: impl Display) -> Self {
        Self { file: file.to_owned(), what: what.to_string() }
    }
}

/// The crypto provider. It is passed explicitly, since a program that embeds Tidewire may install
/// another default.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but zenoh links it anyway")]
pub fn provider() -> Arc<CryptoProvider> {
    rustls::crypto::ring::default_provider().into()
}

/// Begins the configuration of a client.
pub fn client(
    versions: &[&'static SupportedProtocolVersion],
) -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, rustls::Error> {
    ClientConfig::builder_with_provider(provider()).with_protocol_versions(versions)
}

/// Begins the configuration of a server.
pub fn server(
    versions: &[&'static SupportedProtocolVersion],
) -> Result<ConfigBuilder<ServerConfig, WantsVerifier>, rustls::Error> {
    ServerConfig::builder_with_provider(provider()).with_protocol_versions(versions)
}

/// The public authorities, which are built in: a robot's image may have none, or outdated ones.
pub const PUBLIC_AUTHORITIES: &[CertificateDer<'static>] = webpki_root_certs::TLS_SERVER_ROOT_CERTS;

/// The authorities that every client trusts unless it is given its own: the public ones, and those
/// of the system, or of `SSL_CERT_FILE` and `SSL_CERT_DIR`.
fn default_authorities() -> Vec<CertificateDer<'static>> {
    let mut authorities = rustls_native_certs::load_native_certs().certs;
    authorities.retain(|authority| !PUBLIC_AUTHORITIES.contains(authority));
    authorities.extend_from_slice(PUBLIC_AUTHORITIES);
    authorities
}

/// The default authorities, for a client that makes its own connection.
pub fn default_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(default_authorities());
    roots
}

/// The TLS of an HTTP client for `url` that follows no redirects. Plain HTTP needs no authorities,
/// so their files are not read for it.
pub fn for_url(url: &str) -> TlsConfig {
    if url.starts_with("http:") { TlsConfig::default() } else { https() }
}

/// The TLS of an HTTP client that trusts the default authorities.
pub fn https() -> TlsConfig {
    https_trusting(&default_authorities())
}

/// The TLS of an HTTP client that trusts only these authorities.
pub fn https_trusting(authorities: &[CertificateDer<'_>]) -> TlsConfig {
    let roots = authorities.iter().map(|der| Certificate::from_der(der).to_owned());
    TlsConfig::builder().root_certs(roots.into()).build()
}

/// Reads the certificates of a file. There is at least one.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(file)?).collect();
    let certificates = certificates.map_err(|cause| PemError::new(file, cause))?;
    if certificates.is_empty() {
        let what =
            "it has no certificate: a PEM file has lines such as -----BEGIN CERTIFICATE-----";
        return Err(PemError::new(file, what));
    }
    Ok(certificates)
}

/// Reads the certificates of trusted authorities.
pub fn roots(file: &Path) -> Result<RootCertStore, PemError> {
    let mut roots = RootCertStore::empty();
    for root in certificates(file)? {
        roots.add(root).map_err(|cause| PemError::new(file, cause))?;
    }
    Ok(roots)
}

/// Reads a certificate chain and its private key, and checks that they belong together.
pub fn identity(chain: &Path, key: &Path) -> Result<CertifiedKey, PemError> {
    let certificates = certificates(chain)?;
    let private_key = PrivateKeyDer::from_pem_slice(&read(key)?).map_err(|cause| {
        PemError::new(key, format!("it has no private key in PEM, without a password: {cause}"))
    })?;

    match CertifiedKey::from_der(certificates, private_key, &provider()) {
        Ok(identity) => Ok(identity),
        Err(cause @ rustls::Error::InvalidCertificate(_)) => {
            let what = format!(
                "{cause}: it must be X.509 version 3, which `openssl x509` issues when it is given an extension"
            );
            Err(PemError::new(chain, what))
        }
        Err(cause) => {
            Err(PemError::new(key, format!("not the key of {}: {cause}", chain.display())))
        }
    }
}

/// Reads a file without the byte-order mark that editors on Windows begin it with.
fn read(file: &Path) -> Result<Vec<u8>, PemError> {
    let bytes = std::fs::read(file).map_err(|cause| PemError::new(file, cause))?;
    Ok(bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&bytes).to_vec())
}
