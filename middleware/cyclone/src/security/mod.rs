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

use crate::endpoint::{self, EndpointRole};
use crate::error::CycloneError;
use crate::qos::CQos;

pub(crate) use log::{FailedCall, capture, capturing};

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

/// What keeps a secured participant out of its domain, and what the user can do about it.
pub(crate) struct SecurityFault {
    pub reason: String,
    pub remedy: &'static str,
}

impl SecurityFault {
    pub fn in_domain(self, domain: u16) -> DdsError {
        DdsError::Security { domain, reason: self.reason, remedy: self.remedy }
    }
}

/// Adds `security` to `qos`, after validating the credentials locally.
pub(crate) fn apply(mut qos: CQos, security: &Security) -> Result<CQos, SecurityFault> {
    credentials::check(security)?;
    for (name, value) in PLUGINS.into_iter().chain(security.properties()) {
        // The original error is dropped because it shows the value, which may be a key.
        qos = qos.property(name, value).map_err(|_| SecurityFault {
            reason: format!("the value of {name} has a NUL in it"),
            remedy: "remove it",
        })?;
    }
    Ok(qos)
}

/// The error for valid credentials that do not grant access to the domain.
pub(crate) fn access_denied(failed_call: &FailedCall) -> SecurityFault {
    SecurityFault {
        reason: failed_call.reason(),
        remedy: "check that governance and permissions follow the schema and name this domain, and that the \
                 permissions have a grant for the subject of the certificate that is valid now",
    }
}

/// The error for a failed endpoint creation: missing permissions, or any other cause.
pub(crate) fn endpoint_error(
    spec: &EndpointSpec,
    role: EndpointRole,
    failed_call: &FailedCall,
) -> DdsError {
    let reason = failed_call.reason();
    if failed_call.error != CycloneError::Code(DDS_RETCODE_NOT_ALLOWED_BY_SECURITY) {
        return endpoint::creation_error(spec, role, reason);
    }
    let rule = match role {
        EndpointRole::Writer => "publish",
        EndpointRole::Reader => "subscribe",
    };
    DdsError::Denied { role: role.name(), topic: spec.topic.clone(), reason, rule }
}

/// Returns a fault if `CYCLONEDDS_URI` configures security. The bus would not know of it, and would
/// use shared memory. `uri` is a comma-separated list of XML fragments and files.
pub(crate) fn fault_in_user_config(uri: &str) -> Option<SecurityFault> {
    let configures_security = mentions_security(uri) || uri.split(',').any(file_mentions_security);
    if !configures_security {
        return None;
    }
    Some(SecurityFault {
        reason: "CYCLONEDDS_URI configures it, where shared memory would not know of it".to_owned(),
        remedy: "set it in the <domain_participant_qos> of a QoS profile instead",
    })
}

fn mentions_security(xml: &str) -> bool {
    xml.contains("<Security") || xml.contains("<DDSSecurity")
}

fn file_mentions_security(location: &str) -> bool {
    let location = location.trim();
    let path = location.strip_prefix("file://").unwrap_or(location);
    std::fs::read_to_string(path).is_ok_and(|xml| mentions_security(&xml))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_in_the_configuration_is_noticed() {
        assert!(fault_in_user_config("<General/>").is_none());
        assert!(fault_in_user_config("").is_none());
        assert!(
            fault_in_user_config("<Domain><Security><Authentication/></Security></Domain>")
                .is_some()
        );
        let file = std::env::temp_dir().join(format!("tidewire-uri-{}.xml", std::process::id()));
        std::fs::write(&file, "<CycloneDDS><Domain><Security/></Domain></CycloneDDS>").unwrap();
        let found = fault_in_user_config(&format!("<General/>,file://{}", file.display()));
        std::fs::remove_file(&file).unwrap();
        assert!(found.is_some());
    }
}
