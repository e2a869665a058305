//! TLS for `mqtts://`: the configuration, the handshake, and advice when it fails.

use std::io;
use std::net::TcpStream;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use rustls::{CertificateError, ClientConfig, ClientConnection, StreamOwned};

use crate::mqtt::MqttOptions;

/// Reads the certificates that the options name.
pub(super) fn tls_config(options: &MqttOptions) -> io::Result<Arc<ClientConfig>> {
    let roots = match &options.ca_file {
        Some(file) => tidewire_tls::roots(file).map_err(io::Error::other)?,
        None => tidewire_tls::default_roots(),
    };
    let builder = tidewire_tls::client(rustls::DEFAULT_VERSIONS).map_err(io::Error::other)?;
    let builder = builder.with_root_certificates(roots);

    let Some(cert_file) = &options.cert_file else {
        return Ok(builder.with_no_client_auth().into());
    };
    let key_file = options.key_file.as_ref().unwrap_or(cert_file);
    let identity = tidewire_tls::identity(cert_file, key_file).map_err(io::Error::other)?;
    Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))).into())
}

/// Completes the handshake with `host` on a blocking socket.
pub(super) fn handshake(
    mut socket: TcpStream,
    host: &str,
    config: &Arc<ClientConfig>,
) -> io::Result<StreamOwned<ClientConnection, TcpStream>> {
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let mut connection = ClientConnection::new(config.clone(), name).map_err(io::Error::other)?;
    match connection.complete_io(&mut socket) {
        Ok(_) => Ok(StreamOwned::new(connection, socket)),
        // An error of TLS itself keeps its type, by which `remedy` advises.
        Err(error) if as_tls_error(&error).is_some() => Err(error),
        Err(error) => Err(io::Error::other(format!(
            "no TLS handshake ({error}): check the port, and whether it needs mqtt://"
        ))),
    }
}

/// Returns the error of rustls that an I/O error wraps, if it wraps one.
pub(super) fn as_tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// Tells the user what to do about a failure.
pub(super) fn remedy(error: &rustls::Error) -> &'static str {
    match error {
        // The signature is bad if the system has another authority of the same name, such as `localhost`.
        rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => "give the broker's certificate authority with --ca-file",
        rustls::Error::InvalidCertificate(_) => {
            "the broker needs a current X.509 v3 certificate from that authority, with this host as a subjectAltName"
        }
        rustls::Error::AlertReceived(_) => {
            "the broker may need a client certificate that it trusts: see --cert-file and --key-file"
        }
        _ => "check the port, and whether it needs mqtt://",
    }
}
