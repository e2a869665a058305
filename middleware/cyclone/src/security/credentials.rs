//! Validates a participant's certificates, key and documents before Cyclone DDS does, whose errors
//! do not name the file.
//!
//! There are two certificate authorities (CAs). The identity CA issues the participant's
//! certificate, and the permissions CA signs the governance and permissions documents.

use openssl::error::ErrorStack;
use openssl::pkcs7::{Pkcs7, Pkcs7Flags};
use openssl::pkey::{PKey, Private};
use openssl::stack::Stack;
use openssl::x509::store::X509StoreBuilder;
use openssl::x509::{X509, X509StoreContext, X509VerifyResult};
use tidewire_qos::Security;

use super::SecurityFault;

// The `openssl` crate has no names for these `X509_V_ERR_…` codes.
const NOT_YET_VALID: i32 = 9;
const HAS_EXPIRED: i32 = 10;

/// A certificate, key or document, loaded from the URI in a security property.
struct Credential<'a> {
    /// The name of the property, for error messages.
    name: &'static str,
    uri: &'a str,
    bytes: Vec<u8>,
}

impl<'a> Credential<'a> {
    fn read(name: &'static str, uri: &'a str) -> Result<Self, SecurityFault> {
        let bytes = match (uri.strip_prefix("file:"), uri.strip_prefix("data:,")) {
            (Some(path), _) => std::fs::read(path).map_err(|error| SecurityFault {
                reason: format!("{path}, which {name} names, cannot be read: {error}"),
                remedy: "correct the path in the profile (it is relative to the working directory)",
            })?,
            (None, Some(text)) => text.as_bytes().to_vec(),
            (None, None) => {
                let reason = format!("the value of {name} is not a supported URI");
                return Err(SecurityFault {
                    reason,
                    remedy: "write file:PATH, or data:, and the text",
                });
            }
        };
        Ok(Self { name, uri, bytes })
    }

    /// A fault that names this credential's file and property, followed by `what`.
    fn fault(&self, what: &str, remedy: &'static str) -> SecurityFault {
        // An inline value may be secret, and is long.
        let place = self.uri.strip_prefix("file:").unwrap_or("the text");
        SecurityFault { reason: format!("{place} in {} {what}", self.name), remedy }
    }

    fn certificate(&self) -> Result<X509, SecurityFault> {
        X509::from_pem(&self.bytes)
            .map_err(|_| self.fault("is not a certificate", "give an X.509 certificate in PEM"))
    }

    fn private_key(&self, password: Option<&str>) -> Result<PKey<Private>, SecurityFault> {
        // With an empty password OpenSSL does not ask for one on the terminal.
        let password = password.unwrap_or_default().as_bytes();
        PKey::private_key_from_pem_passphrase(&self.bytes, password).map_err(|_| {
            let remedy = "give a private key in PEM, and dds.sec.auth.password if it is encrypted";
            self.fault("is not a private key, or the password does not open it", remedy)
        })
    }

    /// Checks that this is an S/MIME document with a valid signature of `ca`.
    fn check_signed_by(&self, ca: &X509) -> Result<(), SecurityFault> {
        let remedy = "have it signed by the permissions CA: openssl smime -sign -text -in DOCUMENT.xml \
                      -signer CA.pem -inkey CA_KEY.pem -out DOCUMENT.p7s";
        let (signature, content) = Pkcs7::from_smime(&self.bytes)
            .map_err(|_| self.fault("is not signed: it is not an S/MIME document", remedy))?;
        let what =
            "is not signed by the certificate in dds.sec.access.permissions_ca, or was changed";
        verify_signature(&signature, content.as_deref(), ca).map_err(|_| self.fault(what, remedy))
    }
}

/// Verifies that every file is readable, the certificate is valid and issued by the CA, the key
/// matches it, and both documents are signed.
pub(super) fn check(security: &Security) -> Result<(), SecurityFault> {
    let identity_ca = Credential::read("dds.sec.auth.identity_ca", &security.identity_ca)?;
    let identity =
        Credential::read("dds.sec.auth.identity_certificate", &security.identity_certificate)?;
    let key = Credential::read("dds.sec.auth.private_key", &security.private_key)?;
    let permissions_ca =
        Credential::read("dds.sec.access.permissions_ca", &security.permissions_ca)?;
    let governance = Credential::read("dds.sec.access.governance", &security.governance)?;
    let permissions = Credential::read("dds.sec.access.permissions", &security.permissions)?;

    let certificate = identity.certificate()?;
    let verdict = verify_certificate(&identity_ca.certificate()?, &certificate)
        .unwrap_or(X509VerifyResult::APPLICATION_VERIFICATION);
    if verdict != X509VerifyResult::OK {
        let remedy = match verdict.as_raw() {
            HAS_EXPIRED => "have the identity CA issue a new certificate",
            NOT_YET_VALID => "set the clock, or have the certificate reissued",
            _ => "use a certificate that the CA in dds.sec.auth.identity_ca has issued",
        };
        let what = format!("is not accepted by the identity CA: {}", verdict.error_string());
        return Err(identity.fault(&what, remedy));
    }

    let private = key.private_key(security.password.as_deref())?;
    if !certificate.public_key().is_ok_and(|public| public.public_eq(&private)) {
        let what = "is not the key of the certificate in dds.sec.auth.identity_certificate";
        return Err(key.fault(what, "give the key that the certificate was requested with"));
    }

    let signer = permissions_ca.certificate()?;
    governance.check_signed_by(&signer)?;
    permissions.check_signed_by(&signer)
}

/// OpenSSL's verdict on a certificate if only `ca` is trusted. An error means that the check could
/// not be run.
fn verify_certificate(ca: &X509, certificate: &X509) -> Result<X509VerifyResult, ErrorStack> {
    let mut store = X509StoreBuilder::new()?;
    store.add_cert(ca.clone())?;
    let no_intermediates = Stack::new()?;
    X509StoreContext::new()?.init(&store.build(), certificate, &no_intermediates, |context| {
        context.verify_cert()?;
        Ok(context.error())
    })
}

fn verify_signature(
    signature: &Pkcs7,
    content: Option<&[u8]>,
    ca: &X509,
) -> Result<(), ErrorStack> {
    // These are the flags of Cyclone's plugin, so that nothing that it would accept is rejected
    // here.
    let flags = Pkcs7Flags::TEXT | Pkcs7Flags::NOVERIFY | Pkcs7Flags::NOINTERN;
    let mut signers = Stack::new()?;
    signers.push(ca.clone())?;
    let store = X509StoreBuilder::new()?.build();
    signature.verify(&signers, &store, content, None, flags)
}
