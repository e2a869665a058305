//! Links with mutual TLS.
//!
//! Zenoh does the encryption, and takes its settings as `#key=value;…` after each endpoint.
//! [`Tls::secure`] adds those. Zenoh does not report why a handshake fails, so [`Tls::why_not`]
//! makes one of its own.

use std::fmt::Display;
use std::io::Read;
use std::net::{TcpStream, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use rustls::{CertificateError, ClientConfig, ClientConnection, StreamOwned};

use crate::BridgeOptions;

/// Why links cannot be encrypted so, and what to do about it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct TlsError(String);

impl TlsError {
    fn from_cause(cause: impl Display) -> Self {
        Self(cause.to_string())
    }

    fn in_file(option: &str, path: &Path, what: impl Display) -> Self {
        Self(format!("{option} {}: {what}", path.display()))
    }
}

/// The PEM files of a site. Each side takes only certificates that the authority has signed.
///
/// ```no_run
/// use tidewire_bridge::{BridgeOptions, Tls};
///
/// let mut options = BridgeOptions { connect: vec!["tls/office.example:7447".into()], ..Default::default() };
/// Tls { ca: "ca.pem".into(), cert: "mine.pem".into(), key: "mine.key".into() }.secure(&mut options)?;
/// # Ok::<(), tidewire_bridge::TlsError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    /// The certificate of the authority.
    pub ca: PathBuf,
    /// This site's certificate.
    pub cert: PathBuf,
    /// The private key of that certificate.
    pub key: PathBuf,
}

/// The setting of an endpoint that makes the other side show a certificate.
const MUTUAL: &str = "enable_mtls=true";

/// How long each step of a diagnostic handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

impl Tls {
    /// Has all endpoints use these files.
    ///
    /// # Errors
    /// A file cannot be read or is not what it should be, or an endpoint is without TLS.
    pub fn secure(&self, options: &mut BridgeOptions) -> Result<(), TlsError> {
        let ca = checked_pem_path("tls_ca", &self.ca, "CERTIFICATE")?;
        let cert = checked_pem_path("tls_cert", &self.cert, "CERTIFICATE")?;
        let key = checked_pem_path("tls_key", &self.key, "PRIVATE KEY")?;
        // This checks that the files can be parsed, and that the key is the certificate's.
        self.client_config()?;
        if options.scouting {
            return Err(TlsError(
                "scouting would join sites without TLS: name them with `connect`".to_owned(),
            ));
        }

        for (side, endpoints) in
            [("listen", &mut options.listen), ("connect", &mut options.connect)]
        {
            for endpoint in endpoints {
                if let Some(host_port) = endpoint.strip_prefix("tcp/") {
                    return Err(TlsError(format!(
                        "{side} {endpoint:?} would not be encrypted; write tls/{host_port}"
                    )));
                }
                let separator = if endpoint.contains('#') { ';' } else { '#' };
                endpoint.push_str(&format!(
                    "{separator}root_ca_certificate_file={ca};{side}_certificate_file={cert};{side}_private_key_file={key};{MUTUAL};close_link_on_expiration=true"
                ));
            }
        }
        Ok(())
    }

    /// Performs a handshake with an endpoint to find out why TLS fails there, which zenoh does not
    /// report. `Ok(None)` if it succeeds.
    ///
    /// # Errors
    /// The endpoint cannot be reached now.
    pub fn why_not(&self, endpoint: &str) -> std::io::Result<Option<String>> {
        let host_port =
            endpoint.trim_start_matches("tls/").split(['?', '#']).next().unwrap_or_default();
        let host =
            host_port.rsplit_once(':').map_or(host_port, |(host, _)| host).trim_matches(['[', ']']);

        let address = host_port.to_socket_addrs()?.next().ok_or(std::io::ErrorKind::NotFound)?;
        let socket = TcpStream::connect_timeout(&address, HANDSHAKE_TIMEOUT)?;
        socket.set_read_timeout(Some(HANDSHAKE_TIMEOUT))?;

        let name = ServerName::try_from(host.to_owned()).map_err(std::io::Error::other)?;
        let config = Arc::new(self.client_config().map_err(std::io::Error::other)?);
        let link = ClientConnection::new(config, name).map_err(std::io::Error::other)?;

        // A rejection of our certificate arrives only after the handshake.
        let Err(error) = StreamOwned::new(link, socket).read(&mut [0]) else { return Ok(None) };
        // Any other error, such as the timeout of the read, is no failure of TLS.
        let tls_error = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
        Ok(tls_error.map(|error| self.explain(error, host_port)))
    }

    fn explain(&self, error: &rustls::Error, host_port: &str) -> String {
        let ca = self.ca.display();
        let cert = self.cert.display();
        match error {
            rustls::Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            ) => {
                format!("the certificate of {host_port} is not signed by the authority in {ca}")
            }
            rustls::Error::InvalidCertificate(why) => {
                format!("the certificate of {host_port} is refused: {why}")
            }
            rustls::Error::AlertReceived(why) => format!(
                "{host_port} refuses the certificate in {cert} ({why:?}): was it issued by the CA that is trusted there?"
            ),
            error => format!("{host_port} does not speak TLS as expected: {error}"),
        }
    }

    fn client_config(&self) -> Result<ClientConfig, TlsError> {
        let roots = tidewire_tls::roots(&self.ca).map_err(TlsError::from_cause)?;
        let identity =
            tidewire_tls::identity(&self.cert, &self.key).map_err(TlsError::from_cause)?;
        let builder =
            tidewire_tls::client(rustls::DEFAULT_VERSIONS).map_err(TlsError::from_cause)?;
        let identity = Arc::new(SingleCertAndKey::from(identity));
        Ok(builder.with_root_certificates(roots).with_client_cert_resolver(identity))
    }
}

/// Whether an endpoint has got its certificates.
pub(crate) fn is_secured(endpoint: &str) -> bool {
    endpoint.contains(MUTUAL)
}

/// Checks that a file has a PEM section with this label, and returns its path for the settings of
/// an endpoint.
fn checked_pem_path(option: &str, path: &Path, label: &str) -> Result<String, TlsError> {
    let bytes = std::fs::read(path).map_err(|error| TlsError::in_file(option, path, error))?;
    let text = String::from_utf8_lossy(&bytes);
    if !text.contains(&format!("{label}-----")) || text.contains("ENCRYPTED") {
        let what = format!("it has no {} in PEM, without a password", label.to_lowercase());
        return Err(TlsError::in_file(option, path, what));
    }

    // These characters are separators in an endpoint.
    match path.to_str() {
        Some(name) if !name.contains([';', '#', '?', '|']) => Ok(name.to_owned()),
        _ => Err(TlsError::in_file(option, path, "give it a name without `;`, `#`, `?` and `|`")),
    }
}
