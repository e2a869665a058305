//! DDS Security of a participant: its identity, its trusted authorities, and its permissions.
//!
//! A profile's `<domain_participant_qos>` enables it with the properties of the built-in plugins
//! (DDS Security 1.1, 9.3.1 and 9.4.1). The DDS backend enforces it.
//!
//! ```
//! let library = tidewire_qos::Library::parse("mine.xml", r#"
//! <dds><qos_library name="Plant"><qos_profile name="Secure"><domain_participant_qos>
//!   <property><value>
//!     <element><name>dds.sec.auth.identity_ca</name><value>file:keys/identity_ca.cert.pem</value></element>
//!     <element><name>dds.sec.auth.identity_certificate</name><value>file:keys/cert.pem</value></element>
//!     <element><name>dds.sec.auth.private_key</name><value>file:keys/key.pem</value></element>
//!     <element><name>dds.sec.access.permissions_ca</name><value>file:keys/permissions_ca.cert.pem</value></element>
//!     <element><name>dds.sec.access.governance</name><value>file:keys/governance.p7s</value></element>
//!     <element><name>dds.sec.access.permissions</name><value>file:keys/permissions.p7s</value></element>
//!   </value></property>
//! </domain_participant_qos></qos_profile></qos_library></dds>"#)?;
//! let security = library.profile("Secure")?.security()?.expect("it has the properties");
//! assert_eq!(security, tidewire_qos::Security::in_folder("keys"));
//! # Ok::<(), tidewire_qos::QosError>(())
//! ```

use std::fmt;
use std::path::Path;

/// The credentials of a participant.
///
/// Every certificate, key and document is a URI: `file:PATH`, relative to the working directory, or
/// `data:,` and the text itself, which is PEM, or S/MIME for the two documents.
#[derive(Clone, PartialEq, Eq)]
pub struct Security {
    /// Certificate of the authority that signs the identities of the domain.
    pub identity_ca: String,
    /// This participant's certificate.
    pub identity_certificate: String,
    /// The private key of that certificate.
    pub private_key: String,
    /// What `private_key` is encrypted with, if it is.
    pub password: Option<String>,
    /// Certificate of the authority that signs the two documents below.
    pub permissions_ca: String,
    /// The signed document on what the domain protects, and how. All participants have the same.
    pub governance: String,
    /// The signed document on what this participant may join, publish and subscribe.
    pub permissions: String,
}

const IDENTITY_CA: &str = "dds.sec.auth.identity_ca";
const IDENTITY_CERTIFICATE: &str = "dds.sec.auth.identity_certificate";
const PRIVATE_KEY: &str = "dds.sec.auth.private_key";
pub(crate) const PASSWORD: &str = "dds.sec.auth.password";
const PERMISSIONS_CA: &str = "dds.sec.access.permissions_ca";
const GOVERNANCE: &str = "dds.sec.access.governance";
const PERMISSIONS: &str = "dds.sec.access.permissions";

/// The names of the supported properties. All but the password are required.
pub(crate) const PROPERTIES: [&str; 7] = [
    IDENTITY_CA,
    IDENTITY_CERTIFICATE,
    PRIVATE_KEY,
    PASSWORD,
    PERMISSIONS_CA,
    GOVERNANCE,
    PERMISSIONS,
];

/// A property as a profile sets it.
#[derive(Clone)]
pub(crate) struct SecurityProperty {
    pub name: String,
    pub value: String,
}

impl Security {
    /// The files of a folder as ROS 2 names them in an enclave, and `deploy/security.sh` makes
    /// them: `identity_ca.cert.pem`, `cert.pem`, `key.pem`, `permissions_ca.cert.pem`,
    /// `governance.p7s`, `permissions.p7s`.
    pub fn in_folder(folder: impl AsRef<Path>) -> Self {
        let file = |name: &str| format!("file:{}", folder.as_ref().join(name).display());
        Self {
            identity_ca: file("identity_ca.cert.pem"),
            identity_certificate: file("cert.pem"),
            private_key: file("key.pem"),
            password: None,
            permissions_ca: file("permissions_ca.cert.pem"),
            governance: file("governance.p7s"),
            permissions: file("permissions.p7s"),
        }
    }

    /// Name and value of each property, as PropertyQosPolicy has them.
    pub fn properties(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let required = [
            (IDENTITY_CA, self.identity_ca.as_str()),
            (IDENTITY_CERTIFICATE, self.identity_certificate.as_str()),
            (PRIVATE_KEY, self.private_key.as_str()),
            (PERMISSIONS_CA, self.permissions_ca.as_str()),
            (GOVERNANCE, self.governance.as_str()),
            (PERMISSIONS, self.permissions.as_str()),
        ];
        let password = self.password.as_deref().map(|password| (PASSWORD, password));
        required.into_iter().chain(password)
    }

    /// Builds it from a profile's properties: `None` if there are none, an error with the missing
    /// names if they are incomplete.
    pub(crate) fn from_properties(
        properties: &[SecurityProperty],
    ) -> Result<Option<Self>, Vec<&'static str>> {
        if properties.is_empty() {
            return Ok(None);
        }
        let value_of = |name: &str| {
            let property = properties.iter().find(|property| property.name == name)?;
            Some(property.value.clone())
        };

        let missing: Vec<_> = PROPERTIES
            .into_iter()
            .filter(|name| *name != PASSWORD && value_of(name).is_none())
            .collect();
        if !missing.is_empty() {
            return Err(missing);
        }

        let required = |name| value_of(name).unwrap_or_default();
        Ok(Some(Self {
            identity_ca: required(IDENTITY_CA),
            identity_certificate: required(IDENTITY_CERTIFICATE),
            private_key: required(PRIVATE_KEY),
            password: value_of(PASSWORD),
            permissions_ca: required(PERMISSIONS_CA),
            governance: required(GOVERNANCE),
            permissions: required(PERMISSIONS),
        }))
    }
}

/// Omits secrets: the password and inline keys.
impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut map = f.debug_map();
        for (name, value) in self.properties() {
            let shown = if value.starts_with("file:") { value } else { "(not shown)" };
            map.entry(&name, &shown);
        }
        map.finish()
    }
}
