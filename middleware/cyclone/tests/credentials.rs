//! What a participant's credentials may look like, and the errors for invalid ones: which property,
//! what is wrong, what to do.
//!
//! [`Keys`] makes valid credentials in a temporary folder, and each case spoils one of them.

use tidewire_cyclone::{DdsError, DdsOptions, DdsParticipant};
use tidewire_qos::Security;
use tidewire_transport::EndpointSpec;

use crate::keys::{Keys, file};

/// The domain of participants that are refused. None of these tests needs a peer.
const DOMAIN: u16 = 58;

fn start(domain: u16, security: Security) -> Result<DdsParticipant, DdsError> {
    let mut options = DdsOptions::new(domain, "us");
    options.interfaces = vec!["127.0.0.1".parse().unwrap()];
    options.security = Some(security);
    DdsParticipant::start(options)
}

#[track_caller]
fn assert_contains(error: &str, parts: &[&str]) {
    for part in parts {
        assert!(error.contains(part), "no `{part}` in: {error}");
    }
}

/// Asserts that no participant starts with these credentials, and returns the error, which must
/// contain `parts`.
#[track_caller]
fn assert_refused(security: Security, parts: &[&str]) -> String {
    let error = start(DOMAIN, security).map(drop).expect_err("wrong credentials");
    assert!(matches!(error, DdsError::Security { domain: DOMAIN, .. }), "{error}");
    let error = error.to_string();
    assert_contains(&error, parts);
    error
}

#[test]
fn files_that_are_not_what_they_should_be() {
    let keys = Keys::new(&["us", "them"]);
    let good = || keys.of("us");

    // The property leads to no usable file. An error does not repeat inline text.
    assert_refused(
        Security { private_key: "file:/nowhere/key.pem".into(), ..good() },
        &["/nowhere/key.pem", "dds.sec.auth.private_key", "No such file", "correct the path"],
    );
    let error = assert_refused(
        Security { identity_ca: "data:,not PEM".into(), ..good() },
        &["the text in dds.sec.auth.identity_ca is not a certificate"],
    );
    assert!(!error.contains("not PEM"), "{error}");
    assert_refused(
        Security { permissions: "pkcs11:object=p".into(), ..good() },
        &["dds.sec.access.permissions is not a supported URI", "file:PATH"],
    );

    // The file can be read, but is not the certificate's key.
    let their_key = keys.of("them").private_key;
    assert_refused(
        Security { private_key: their_key, ..good() },
        &["them/key.pem", "is not the key of the certificate", "requested with"],
    );
    let certificate = good().identity_certificate;
    assert_refused(
        Security { private_key: certificate, ..good() },
        &["us/cert.pem in dds.sec.auth.private_key is not a private key"],
    );
}

#[test]
fn an_untrusted_or_expired_certificate() {
    let keys = Keys::new(&["us"]);
    let others = Keys::new(&["us"]);
    assert_refused(
        Security { identity_ca: others.of("us").identity_ca, ..keys.of("us") },
        &["us/cert.pem", "not accepted by the identity CA", "that the CA in"],
    );

    // The right authority issues a certificate that expired yesterday.
    let ca = ["-CA", "ca/identity_ca.cert.pem", "-CAkey", "ca/identity_ca.key.pem"];
    keys.openssl(&["req", "-new", "-key", "us/key.pem", "-subj", "/CN=us", "-out", "request.pem"]);
    let mut issue = vec!["x509", "-req", "-in", "request.pem", "-set_serial", "7", "-days", "-1"];
    issue.extend(ca.into_iter().chain(["-out", "old.pem"]));
    keys.openssl(&issue);
    let old = file(keys.folder("old.pem"));
    assert_refused(
        Security { identity_certificate: old, ..keys.of("us") },
        &["old.pem", "certificate has expired", "issue a new certificate"],
    );
}

#[test]
fn documents_must_be_signed_by_the_permissions_authority() {
    let keys = Keys::new(&["us", "them"]);

    // The document is not signed at all.
    let plain = file(keys.folder("governance.xml"));
    assert_refused(
        Security { governance: plain, ..keys.of("us") },
        &["governance.xml", "dds.sec.access.governance", "is not signed", "smime -sign"],
    );

    // It is signed by the identity authority instead.
    let signer = ["-signer", "ca/identity_ca.cert.pem", "-inkey", "ca/identity_ca.key.pem"];
    let mut sign = vec!["smime", "-sign", "-text", "-in", "us/permissions.xml"];
    sign.extend(signer.into_iter().chain(["-out", "forged.p7s"]));
    keys.openssl(&sign);
    let forged = file(keys.folder("forged.p7s"));
    assert_refused(
        Security { permissions: forged, ..keys.of("us") },
        &["forged.p7s", "dds.sec.access.permissions", "not signed by the certificate"],
    );

    // It was changed after signing.
    let path = keys.folder("us/permissions.p7s");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text.replace("<max>230</max>", "<max>231</max>")).unwrap();
    assert_refused(keys.of("us"), &["permissions.p7s", "or was changed"]);
}

#[test]
fn governance_and_permissions_that_deny_access() {
    let keys = Keys::new(&["us", "them"]);

    // The permissions are those of another participant.
    let theirs = keys.of("them").permissions;
    assert_refused(
        Security { permissions: theirs, ..keys.of("us") },
        &["Subject name is invalid", "a grant for the subject of the certificate"],
    );

    // First the permissions, and then the governance too, cover only domain 42.
    let everywhere = "<id_range><min>0</min><max>230</max></id_range>";
    keys.edit("us/permissions.xml", everywhere, "<id>42</id>");
    assert_refused(keys.of("us"), &["name this domain"]);
    keys.edit("governance.xml", everywhere, "<id>42</id>");
    assert_refused(keys.of("us"), &["domain 58"]);
    start(42, keys.of("us")).map(drop).expect("what domain 42 asks for");
}

/// Turns a `file:` URI into a `data:` URI with the file's text.
fn inline(uri: String) -> String {
    let path = uri.strip_prefix("file:").unwrap();
    format!("data:,{}", std::fs::read_to_string(path).unwrap())
}

#[test]
fn a_key_may_have_a_password_and_text_may_stand_in_the_property() {
    let keys = Keys::new(&["us"]);
    let encrypt = "ec -in us/key.pem -aes128 -passout pass:secret -out us/locked.pem";
    keys.openssl(&encrypt.split(' ').collect::<Vec<_>>());
    let with_locked_key =
        || Security { private_key: file(keys.folder("us/locked.pem")), ..keys.of("us") };

    for password in [None, Some("wrong".to_owned())] {
        assert_refused(
            Security { password, ..with_locked_key() },
            &["locked.pem", "the password does not open it", "dds.sec.auth.password"],
        );
    }

    let security = with_locked_key();
    let security = Security {
        identity_ca: inline(security.identity_ca),
        identity_certificate: inline(security.identity_certificate),
        private_key: inline(security.private_key),
        password: Some("secret".to_owned()),
        permissions_ca: inline(security.permissions_ca),
        governance: inline(security.governance),
        permissions: inline(security.permissions),
    };

    assert!(!format!("{security:?}").contains("secret"), "{security:?}");
    let bus = start(59, security).map_err(|error| error.to_string()).unwrap();
    bus.writer(&EndpointSpec::new("t", "T", false)).map(drop).unwrap();
}

#[test]
fn a_process_has_one_secured_participant_of_a_domain() {
    let keys = Keys::new(&["us"]);
    let first = start(57, keys.of("us")).map_err(|error| error.to_string()).unwrap();

    let error = start(57, keys.of("us")).map(drop).unwrap_err().to_string();
    assert_contains(&error, &["domain 57", "already", "another process"]);

    drop(first);
    start(57, keys.of("us")).map(drop).expect("the first one has gone");
}
