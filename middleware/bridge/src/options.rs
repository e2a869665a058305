//! The settings that every bridge has: its site, its DDS domain, its endpoints and its topics. This
//! file validates them, and turns them into zenoh's configuration.

use serde::{Deserialize, Serialize};
use tidewire_bus::origin::BRIDGE_PREFIX;

use crate::BridgeError;
use crate::filter::Filter;
use crate::tls::is_secured;

/// A site's name is part of file names, whose length is limited.
pub(crate) const MAX_SITE_BYTES: usize = 200;

/// How long a link may need for 64 KiB, in µs, before zenoh closes it. Only dedicated threads wait
/// for it.
const SEND_TIMEOUT_US: &str = "30000000";

/// Zenoh retries a connection after 0.2 s, and then ever more slowly, down to once in 4 s.
const RETRY: &str = "{ period_init_ms: 200, period_max_ms: 4000, period_increase_factor: 2 }";

/// How the bridge takes part in the zenoh network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// Talks to other bridges directly.
    #[default]
    Peer,
    /// Talks through a router (`zenohd`) only.
    Client,
}

/// Settings of a bridge node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BridgeOptions {
    /// This site's name: part of the zenoh key, unique among the joined sites.
    pub site: String,
    /// DDS domain id, 0 to 232.
    pub domain: u16,
    /// Peer, or client of a router.
    pub mode: Mode,
    /// Endpoints to listen on, e.g. `tcp/0.0.0.0:7447`. Empty: none, or a port on loopback with
    /// `scouting`.
    pub listen: Vec<String>,
    /// Endpoints of the other sites or of the router. Lost connections are retried for ever.
    pub connect: Vec<String>,
    /// Find other bridges by multicast (zenoh's 224.0.0.224:7446).
    pub scouting: bool,
    /// Topics that cross, in both directions: globs, `*` matches within a name and over `/`.
    pub allow: Vec<String>,
    /// Topics that never cross, though allowed.
    pub deny: Vec<String>,
    /// `FILE[::PROFILE]` or a shipped QoS profile for this side's readers and writers; else what
    /// the topics' writers offer.
    pub qos: Option<String>,
    /// Network interfaces to use in the domain, by name or address; empty: all.
    pub interfaces: Vec<String>,
    /// Addresses of hosts to look for the domain's participants on instead of by multicast.
    pub peers: Vec<String>,
    /// The limit on the history that a log in memory keeps for sites that join later, over all
    /// topics, in MiB: the last samples of TRANSIENT_LOCAL writers. Beyond it a topic's oldest are
    /// dropped.
    pub history_mib: u64,
    /// The participant's name, else the site's. Bridges recognise each other's samples by its
    /// prefix `tidewire-bridge:`.
    pub name: Option<String>,
}

impl Default for BridgeOptions {
    fn default() -> Self {
        Self {
            site: "site".into(),
            domain: 0,
            mode: Mode::Peer,
            listen: Vec::new(),
            connect: Vec::new(),
            scouting: false,
            allow: vec!["*".into()],
            deny: Vec::new(),
            qos: None,
            interfaces: Vec::new(),
            peers: Vec::new(),
            history_mib: 1024,
            name: None,
        }
    }
}

impl BridgeOptions {
    /// Compiles the topic patterns.
    ///
    /// # Errors
    /// A pattern that is no glob.
    pub fn filter(&self) -> Result<Filter, BridgeError> {
        Filter::new(&self.allow, &self.deny)
    }

    /// The name that other participants see. It has the prefix of bridges once, even if the user
    /// has written that.
    pub(crate) fn participant_name(&self) -> String {
        let name = self.name.as_deref().unwrap_or(&self.site);
        format!("{BRIDGE_PREFIX}{}", name.strip_prefix(BRIDGE_PREFIX).unwrap_or(name))
    }

    /// Validates the site's name and the endpoints.
    pub(crate) fn check(&self) -> Result<(), BridgeError> {
        if !is_site(&self.site) {
            return Err(BridgeError::Site(self.site.clone()));
        }
        for (option, endpoints) in [("listen", &self.listen), ("connect", &self.connect)] {
            if let Some(endpoint) = endpoints.iter().find(|endpoint| !is_endpoint(endpoint)) {
                return Err(BridgeError::Endpoint { option, endpoint: endpoint.clone() });
            }
        }
        Ok(())
    }

    /// Zenoh's configuration. An unreachable site never keeps the bridge from starting.
    pub(crate) fn zenoh(&self) -> Result<zenoh::Config, BridgeError> {
        let mode = match self.mode {
            Mode::Peer => "\"peer\"",
            Mode::Client => "\"client\"",
        };
        let json_list = |items: &[String]| serde_json::Value::from(items.to_vec()).to_string();
        let mut config = zenoh::Config::default();
        let mut set = |key: &'static str, value: String| {
            config.insert_json5(key, &value).map_err(|error| BridgeError::Config {
                key,
                value,
                detail: error.to_string(),
            })
        };

        set("mode", mode.into())?;

        let is_secure =
            self.listen.iter().chain(&self.connect).any(|endpoint| is_secured(endpoint));
        if self.listen.is_empty() && self.scouting && self.mode == Mode::Peer && !is_secure {
            // Bridges that find each other need a listener. Zenoh's default would be on every
            // interface.
            set("listen/endpoints", "[\"tcp/127.0.0.1:0\"]".into())?;
        } else {
            set("listen/endpoints", json_list(&self.listen))?;
        }

        // Only configured links exist, never one to an address that another site names.
        set("scouting/gossip/enabled", "false".into())?;
        set("connect/endpoints", json_list(&self.connect))?;
        set("connect/timeout_ms", "-1".into())?;
        set("connect/exit_on_failure", "false".into())?;
        set("connect/retry", RETRY.into())?;
        set("scouting/multicast/enabled", self.scouting.to_string())?;

        set(
            "transport/link/tx/queue/congestion_control/block/wait_before_close",
            SEND_TIMEOUT_US.into(),
        )?;
        // With zenoh's default of two batches, the sender and zenoh's thread wake each other
        // several times for one message.
        set("transport/link/tx/queue/size/data", "8".into())?;
        // These keep-alives are most of what an idle link costs. Zenoh's default is 4 in a lease.
        set("transport/link/tx/keep_alive", "3".into())?;
        Ok(config)
    }
}

/// Whether a name can stand in zenoh's keys and in the names of files.
pub fn is_site(name: &str) -> bool {
    (1..=MAX_SITE_BYTES).contains(&name.len()) && name.chars().all(is_site_character)
}

pub(crate) fn is_site_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '-' || character == '_'
}

/// Whether a text is `tcp/address:port`, or `tls/address:port` with certificates. No other
/// transport is built in.
fn is_endpoint(text: &str) -> bool {
    // Zenoh's own `?metadata` and `#configuration` may follow.
    let locator = text.split(['?', '#']).next().unwrap_or_default();
    let address = match locator.split_once('/') {
        Some(("tcp", address)) => address,
        Some(("tls", address)) if is_secured(text) => address,
        _ => return false,
    };

    let Some((host, port)) = address.rsplit_once(':') else { return false };
    !host.is_empty() && port.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bridges_know_each_other_by_name_whatever_they_are_called() {
        let name = |name: Option<&str>| {
            let name = name.map(str::to_owned);
            BridgeOptions { site: "plant".into(), name, ..BridgeOptions::default() }
                .participant_name()
        };
        assert_eq!(name(None), "tidewire-bridge:plant");
        assert_eq!(name(Some("crossing")), "tidewire-bridge:crossing");
        assert_eq!(name(Some("tidewire-bridge:crossing")), "tidewire-bridge:crossing");
    }
}
