//! Links with mutual TLS.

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

/// Files in PEM. Each side takes only certificates that the authority has signed.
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
    /// Its private key.
    pub key: PathBuf,
}

/// In the settings of an endpoint: the other side has to show a certificate.
const MUTUAL: &str = "enable_mtls=true";

/// For each step of a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

impl Tls {
    /// Has all endpoints use these files.
    ///
    /// # Errors
    /// A file cannot be read or is not what it should be, or an endpoint is without TLS.
    pub fn secure(&self, options: &mut BridgeOptions) -> Result<(), TlsError> {
        let (ca, cert) = (
            file("tls_ca", &self.ca, "CERTIFICATE")?,
            file("tls_cert", &self.cert, "CERTIFICATE")?,
        );
        let key = file("tls_key", &self.key, "PRIVATE KEY")?;
        self.client().map_err(TlsError)?;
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
                let sign = if endpoint.contains('#') { ';' } else { '#' };
                endpoint.push_str(&format!(
                    "{sign}root_ca_certificate_file={ca};{side}_certificate_file={cert};{side}_private_key_file={key};{MUTUAL};close_link_on_expiration=true"
                ));
            }
        }
        Ok(())
    }

    /// Performs a handshake with an endpoint to find out why TLS fails there, which zenoh does not report. `Ok(None)` if it
    /// succeeds.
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
        let config = Arc::new(self.client().map_err(std::io::Error::other)?);
        let link = ClientConnection::new(config, name).map_err(std::io::Error::other)?;
        // A rejection of our certificate arrives only after the handshake.
        let Err(error) = StreamOwned::new(link, socket).read(&mut [0]) else { return Ok(None) };
        Ok(error.get_ref().and_then(|inner| inner.downcast_ref()).map(|error| match error {
            rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
                format!("the certificate of {host_port} is not signed by the authority in {}", self.ca.display())
            }
            rustls::Error::InvalidCertificate(why) => format!("the certificate of {host_port} is refused: {why}"),
            rustls::Error::AlertReceived(why) => {
                format!("{host_port} refuses the certificate in {} ({why:?}): was it issued by the CA that is trusted there?", self.cert.display())
            }
            error => format!("{host_port} does not speak TLS as expected: {error}"),
        }))
    }

    fn client(&self) -> Result<ClientConfig, String> {
        let roots = tidewire_tls::roots(&self.ca).map_err(|error| error.to_string())?;
        let identity =
            tidewire_tls::identity(&self.cert, &self.key).map_err(|error| error.to_string())?;
        let builder =
            tidewire_tls::client(rustls::DEFAULT_VERSIONS).map_err(|error| error.to_string())?;
        let identity = Arc::new(SingleCertAndKey::from(identity));
        Ok(builder.with_root_certificates(roots).with_client_cert_resolver(identity))
    }
}

/// Whether an endpoint has got its certificates.
pub(crate) fn is_secured(endpoint: &str) -> bool {
    endpoint.contains(MUTUAL)
}

/// A file's name as an endpoint can have it.
fn file(option: &str, path: &Path, holds: &str) -> Result<String, TlsError> {
    let wrong =
        |what: &dyn std::fmt::Display| TlsError(format!("{option} {}: {what}", path.display()));
    let text = std::fs::read(path).map_err(|error| wrong(&error))?;
    let text = String::from_utf8_lossy(&text);
    if !text.contains(&format!("{holds}-----")) || text.contains("ENCRYPTED") {
        return Err(wrong(&format!(
            "it has no {} in PEM, without a password",
            holds.to_lowercase()
        )));
    }
    let name = path.to_str().filter(|name| !name.contains([';', '#', '?', '|']));
    name.map(str::to_owned).ok_or_else(|| wrong(&"give it a name without `;`, `#`, `?` and `|`"))
}
