//! Links that are encrypted, between sites that show each other certificates.

use std::path::{Path, PathBuf};

use crate::{BridgeError, BridgeOptions};

/// Files in PEM. Each side takes only certificates that the authority has signed.
///
/// ```no_run
/// use tidewire_bridge::{BridgeOptions, Tls};
///
/// let mut options = BridgeOptions { connect: vec!["tls/office.example:7447".into()], ..Default::default() };
/// Tls { ca: "ca.pem".into(), cert: "mine.pem".into(), key: "mine.key".into() }.secure(&mut options)?;
/// # Ok::<(), tidewire_bridge::BridgeError>(())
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

impl Tls {
    /// Has all endpoints use these files.
    ///
    /// # Errors
    /// A file cannot be read or is not what it should be, or an endpoint is without TLS.
    pub fn secure(&self, options: &mut BridgeOptions) -> Result<(), BridgeError> {
        let (ca, cert) = (
            file("tls_ca", &self.ca, "CERTIFICATE")?,
            file("tls_cert", &self.cert, "CERTIFICATE")?,
        );
        let key = file("tls_key", &self.key, "PRIVATE KEY")?;
        if options.scouting {
            return Err(BridgeError::Tls(
                "scouting would join sites without TLS: name them with `connect`".to_owned(),
            ));
        }
        for (side, endpoints) in
            [("listen", &mut options.listen), ("connect", &mut options.connect)]
        {
            for endpoint in endpoints {
                if let Some(place) = endpoint.strip_prefix("tcp/") {
                    return Err(BridgeError::Tls(format!(
                        "{side} {endpoint:?} would not be encrypted; write tls/{place}"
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
}

/// Whether an endpoint has got its certificates.
pub(crate) fn is_secured(endpoint: &str) -> bool {
    endpoint.contains(MUTUAL)
}

/// A file's name as an endpoint can have it.
fn file(option: &str, path: &Path, holds: &str) -> Result<String, BridgeError> {
    let wrong = |what: &dyn std::fmt::Display| {
        BridgeError::Tls(format!("{option} {}: {what}", path.display()))
    };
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
