//! TLS in which each side trusts its own key and no other.
//!
//! The peers present raw public keys, so there are no certificates, authorities or host names to
//! check. A peer is accepted if it presents our public key, and proves by its signature in the
//! handshake that it has the private key too.

use std::sync::Arc;

use rustls::client::AlwaysResolvesClientRawPublicKeys;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme,
};

use crate::Key;

pub(crate) fn client_config(key: &Key) -> Result<ClientConfig, Error> {
    let builder = tidewire_tls::client(&[&TLS13])?;
    let builder = builder.dangerous().with_custom_certificate_verifier(SameKeyVerifier::new(key));
    Ok(builder
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(key.0.clone()))))
}

pub(crate) fn server_config(key: &Key) -> Result<ServerConfig, Error> {
    let builder = tidewire_tls::server(&[&TLS13])?;
    let builder = builder.with_client_cert_verifier(SameKeyVerifier::new(key));
    let mut config =
        builder.with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(key.0.clone())));
    // No session resumption: each launcher authenticates in full.
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Accepts a peer that presents our public key and signs with it.
#[derive(Debug)]
struct SameKeyVerifier(Vec<CertificateDer<'static>>);

impl SameKeyVerifier {
    fn new(key: &Key) -> Arc<Self> {
        Arc::new(Self(key.0.cert.clone()))
    }

    fn check_public_key(&self, presented: &CertificateDer<'_>) -> Result<(), Error> {
        if self.0.contains(presented) {
            Ok(())
        } else {
            Err(CertificateError::UnknownIssuer.into())
        }
    }
}

/// Implements the methods that [`ServerCertVerifier`] and [`ClientCertVerifier`] have in common.
macro_rules! shared_verifier_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(Error::General("TLS 1.2 is not supported".to_owned()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = tidewire_tls::provider().signature_verification_algorithms;
            verify_tls13_signature_with_raw_key(
                message,
                &SubjectPublicKeyInfoDer::from(&**key),
                signed,
                &algorithms,
            )
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for SameKeyVerifier {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check_public_key(presented).map(|()| ServerCertVerified::assertion())
    }

    shared_verifier_methods!();
}

impl ClientCertVerifier for SameKeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        presented: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check_public_key(presented).map(|()| ClientCertVerified::assertion())
    }

    shared_verifier_methods!();
}

#[cfg(test)]
mod tests {
    use rustls::sign::CertifiedKey;
    use rustls::{ClientConnection, Connection, ServerConnection};

    use super::*;

    /// Whether an agent with `key` accepts a launcher that trusts it and shows `presented`.
    fn is_accepted(key: &Key, presented: Arc<CertifiedKey>) -> bool {
        let mut config = client_config(key).unwrap();
        config.client_auth_cert_resolver =
            Arc::new(AlwaysResolvesClientRawPublicKeys::new(presented));
        let launcher = ClientConnection::new(config.into(), "agent".try_into().unwrap()).unwrap();
        let mut both: [Connection; 2] = [
            launcher.into(),
            ServerConnection::new(server_config(key).unwrap().into()).unwrap().into(),
        ];
        for turn in 0..6 {
            let mut wire = Vec::new();
            while both[turn % 2].wants_write() {
                both[turn % 2].write_tls(&mut wire).unwrap();
            }
            if !wire.is_empty() {
                both[1 - turn % 2].read_tls(&mut &wire[..]).unwrap();
            }
            if both[1 - turn % 2].process_new_packets().is_err() {
                return false;
            }
        }
        !both[1].is_handshaking()
    }

    #[test]
    fn neither_another_key_nor_the_public_half_of_the_right_one_is_enough() {
        let dir = tempfile::tempdir().unwrap();
        let [key, other] = ["a", "b"].map(|name| Key::create(&dir.path().join(name)).unwrap());
        assert!(is_accepted(&key, key.0.clone()));
        assert!(!is_accepted(&key, other.0.clone()));
        assert!(!is_accepted(
            &key,
            Arc::new(CertifiedKey::new(key.0.cert.clone(), other.0.key.clone()))
        ));
    }
}
