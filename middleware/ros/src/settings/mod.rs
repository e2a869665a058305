//! The environment variables that decide whom a ROS 2 node reaches. This is the only place that
//! reads them.
//!
//! The result is a *scope*: the hosts that discovery reaches, and the credentials to use. The
//! variables mean what they mean to `rcl` and the `rmw` implementations. Where Tidewire cannot do
//! what a node does, the result is an error or a narrower scope, and never a wider one.
//!
//! ```
//! use tidewire_bus::scope::DiscoveryRange;
//! use tidewire_ros::settings::{Choices, Settings};
//!
//! let settings = Settings::default().with([("ROS_AUTOMATIC_DISCOVERY_RANGE", "LOCALHOST")]);
//! let resolved = settings.resolve(Choices::default())?;
//! assert_eq!(resolved.scope.range, DiscoveryRange::Loopback);
//! # Ok::<(), tidewire_ros::settings::SettingsError>(())
//! ```

mod discovery;
mod domain;
mod error;
mod middleware;
mod security;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

use tidewire_bus::Backend;
use tidewire_bus::scope::{DiscoveryRange, Scope};

pub use error::SettingsError;

const DOMAIN_ID: &str = "ROS_DOMAIN_ID";
const DISCOVERY_RANGE: &str = "ROS_AUTOMATIC_DISCOVERY_RANGE";
const LOCALHOST_ONLY: &str = "ROS_LOCALHOST_ONLY";
const STATIC_PEERS: &str = "ROS_STATIC_PEERS";
const SECURITY_ENABLE: &str = "ROS_SECURITY_ENABLE";
const SECURITY_STRATEGY: &str = "ROS_SECURITY_STRATEGY";
const SECURITY_KEYSTORE: &str = "ROS_SECURITY_KEYSTORE";
const SECURITY_ENCLAVE: &str = "ROS_SECURITY_ENCLAVE_OVERRIDE";
const RMW_IMPLEMENTATION: &str = "RMW_IMPLEMENTATION";
const DISCOVERY_SERVER: &str = "ROS_DISCOVERY_SERVER";
const EASY_MODE: &str = "ROS2_EASY_MODE";
const FASTDDS_ENVIRONMENT: &str = "FASTDDS_ENVIRONMENT_FILE";
const FASTDDS_TRANSPORTS: &str = "FASTDDS_BUILTIN_TRANSPORTS";
const FASTDDS_PROFILES: &str = "FASTDDS_DEFAULT_PROFILES_FILE";
const FASTRTPS_PROFILES: &str = "FASTRTPS_DEFAULT_PROFILES_FILE";
const CYCLONEDDS_URI: &str = "CYCLONEDDS_URI";

/// All variables that are read.
pub const VARIABLES: [&str; 16] = [
    DOMAIN_ID,
    DISCOVERY_RANGE,
    LOCALHOST_ONLY,
    STATIC_PEERS,
    SECURITY_ENABLE,
    SECURITY_STRATEGY,
    SECURITY_KEYSTORE,
    SECURITY_ENCLAVE,
    RMW_IMPLEMENTATION,
    DISCOVERY_SERVER,
    EASY_MODE,
    FASTDDS_ENVIRONMENT,
    FASTDDS_TRANSPORTS,
    FASTDDS_PROFILES,
    FASTRTPS_PROFILES,
    CYCLONEDDS_URI,
];

/// The values of those [`VARIABLES`] that are set. As in ROS 2, an empty one is not set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings(BTreeMap<&'static str, String>);

/// What the user has chosen with options. It wins over the variables.
#[derive(Clone, Copy, Debug, Default)]
pub struct Choices {
    pub network: NamedNetwork,
    /// Whether a QoS profile has credentials.
    pub has_security: bool,
    pub backend: Backend,
    /// Whether the command publishes nothing that a robot would act on.
    pub only_listens: bool,
}

/// Where the interfaces and peers that the user has named lead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NamedNetwork {
    #[default]
    None,
    ThisHost,
    OtherHosts,
}

/// What participants must obey, and what their user should know of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolved {
    pub scope: Scope,
    pub warnings: Vec<String>,
}

impl Settings {
    /// Reads the environment.
    pub fn of_process() -> Self {
        let mut settings = Self::default();
        for name in VARIABLES {
            let value = std::env::var_os(name).unwrap_or_default();
            settings = settings.with([(name, &*value.to_string_lossy())]);
        }
        if !tidewire_bus::environment::is_cyclone_configured() {
            settings.0.remove(CYCLONEDDS_URI);
        }
        settings
    }

    /// Sets variables, and ignores those that are not among [`VARIABLES`].
    pub fn with<'a>(mut self, variables: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        for (name, value) in variables {
            let Some(name) = VARIABLES.into_iter().find(|known| *known == name) else { continue };
            if value.is_empty() {
                self.0.remove(name);
            } else {
                self.0.insert(name, value.to_owned());
            }
        }
        self
    }

    /// Whether no variable is set.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The domain, if one is set.
    ///
    /// # Errors
    /// It is not a number from 0 to 232.
    pub fn domain(&self) -> Result<Option<u16>, SettingsError> {
        self.get(DOMAIN_ID).map(domain::parse).transpose()
    }

    /// Finds the scope. It may read files and look up host names.
    ///
    /// # Errors
    /// A setting cannot be honoured, and `choices` do not replace it.
    pub fn resolve(&self, choices: Choices) -> Result<Resolved, SettingsError> {
        let mut warnings = Vec::new();
        let mut scope = match discovery::scope(self, choices, &mut warnings) {
            Ok(scope) => scope,
            Err(error) if choices.network == NamedNetwork::None => return Err(error),
            Err(error) => {
                warnings.push(format!("{error}; the named interfaces and peers apply"));
                // Another participant of the process may name none, so it gets the narrowest range.
                Scope { range: DiscoveryRange::Loopback, ..Scope::default() }
            }
        };

        // The credentials of a QoS profile replace those that the variables fail to give.
        scope.security = match security::credentials(self, &mut warnings) {
            Err(_) if choices.has_security => None,
            credentials => credentials?,
        };
        Ok(Resolved { scope, warnings })
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// `NAME=value`, for messages.
    fn assignment(&self, name: &str) -> String {
        format!("{name}={}", self.get(name).unwrap_or_default())
    }
}

/// Lists the assignments.
impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let set = VARIABLES.into_iter().filter(|name| self.0.contains_key(name));
        let assignments: Vec<String> = set.map(|name| self.assignment(name)).collect();
        f.write_str(&assignments.join(" "))
    }
}

impl Resolved {
    /// Says whom a participant reaches, such as `the local network and 10.0.0.7`.
    pub fn reach(&self) -> String {
        let mut text = String::from(match self.scope.range {
            DiscoveryRange::Loopback => "this host only",
            DiscoveryRange::OnlyPeers => "this host",
            DiscoveryRange::Localhost => {
                "this host and, for reading, hosts that have it as a static peer"
            }
            DiscoveryRange::Subnet => "the local network",
        });
        for peer in &self.scope.peers {
            text.push_str(&format!(" and {peer}"));
        }
        if self.scope.security.is_some() {
            text.push_str(", under DDS Security");
        }
        text
    }
}
