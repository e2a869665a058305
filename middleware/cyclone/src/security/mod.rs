//! DDS Security 1.1: validates a participant's credentials and passes them to Cyclone's plugins.
//!
//! The plugins (authentication DDS:Auth:PKI-DH, access control DDS:Access:Permissions, cryptography
//! DDS:Crypto:AES-GCM-GMAC) are linked in. They report only through Cyclone's log, so what they log
//! during a call becomes that call's error.

mod credentials;
mod log;

use cyclors::DDS_RETCODE_NOT_ALLOWED_BY_SECURITY;
use tidewire_qos::Security;
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::DdsError;

use crate::endpoint;
use crate::qos::CQos;
use crate::sys;

pub(crate) use log::{Refusal, capture, capturing};

/// Where Cyclone finds its plugins: names of what is linked in, not of files.
const PLUGINS: [(&str, &str); 9] = [
    ("dds.sec.auth.library.path", "dds_security_auth"),
    ("dds.sec.auth.library.init", "init_authentication"),
    ("dds.sec.auth.library.finalize", "finalize_authentication"),
    ("dds.sec.access.library.path", "dds_security_ac"),
    ("dds.sec.access.library.init", "init_access_control"),
    ("dds.sec.access.library.finalize", "finalize_access_control"),
    ("dds.sec.crypto.library.path", "dds_security_crypto"),
    ("dds.sec.crypto.library.init", "init_crypto"),
    ("dds.sec.crypto.library.finalize", "finalize_crypto"),
];

/// Why Cyclone DDS deletes a secured participant by itself.
pub(crate) const EXPIRED: &str =
    "the certificate or the permissions of this participant have expired: have them reissued";

pub(crate) struct Fault {
    pub reason: String,
    pub remedy: &'static str,
}

impl Fault {
    pub fn in_domain(self, domain: u16) -> DdsError {
        DdsError::Security { domain, reason: self.reason, remedy: self.remedy }
    }
}

/// Adds `security` to `qos`, after validating the credentials locally.
pub(crate) fn apply(mut qos: CQos, security: &Security) -> Result<CQos, Fault> {
    credentials::check(security)?;
    for (name, value) in PLUGINS.into_iter().chain(security.properties()) {
        // Not the original error, which shows the value: it may be a key.
        qos = qos.property(name, value).map_err(|_| Fault {
            reason: format!("the value of {name} has a NUL in it"),
            remedy: "remove it",
        })?;
    }
    Ok(qos)
}

/// The error for valid credentials that do not grant access to the domain.
pub(crate) fn access_denied(refusal: &Refusal) -> Fault {
    Fault {
        reason: refusal.reason(),
        remedy: "check that governance and permissions follow the schema and name this domain, and that the \
                 permissions have a grant for the subject of the certificate that is valid now",
    }
}

/// The error for a failed endpoint creation: missing permissions, or any other cause.
pub(crate) fn refused(spec: &EndpointSpec, writer: bool, refusal: &Refusal) -> DdsError {
    let reason = refusal.reason();
    if refusal.code != sys::reason(DDS_RETCODE_NOT_ALLOWED_BY_SECURITY) {
        return endpoint::fail(spec, writer, reason);
    }
    let (role, rule) = if writer { ("writer", "publish") } else { ("reader", "subscribe") };
    DdsError::Denied { role, topic: spec.topic.clone(), reason, rule }
}

/// Security that `CYCLONEDDS_URI` configures, where the bus does not see it.
pub(crate) fn elsewhere(uri: &str) -> Option<Fault> {
    let mentions = |text: &str| text.contains("<Security") || text.contains("<DDSSecurity");
    let in_file = |part: &str| {
        let path = part.trim().strip_prefix("file://").unwrap_or(part.trim());
        std::fs::read_to_string(path).is_ok_and(|text| mentions(&text))
    };
    (mentions(uri) || uri.split(',').any(in_file)).then(|| Fault {
        reason: "CYCLONEDDS_URI configures it, where shared memory would not know of it".to_owned(),
        remedy: "set it in the <domain_participant_qos> of a QoS profile instead",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_in_the_configuration_is_noticed() {
        assert!(elsewhere("<General/>").is_none());
        assert!(elsewhere("").is_none());
        assert!(elsewhere("<Domain><Security><Authentication/></Security></Domain>").is_some());
        let file = std::env::temp_dir().join(format!("tidewire-uri-{}.xml", std::process::id()));
        std::fs::write(&file, "<CycloneDDS><Domain><Security/></Domain></CycloneDDS>").unwrap();
        let found = elsewhere(&format!("<General/>,file://{}", file.display()));
        std::fs::remove_file(&file).unwrap();
        assert!(found.is_some());
    }
}
