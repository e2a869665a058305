//! The settings of MQTT endpoints.

use std::path::PathBuf;

use serde::Deserialize;

use super::mapping::Mapping;
use super::pattern::covers;
use super::url::Url;
use crate::{IngressError, IngressOptions};

/// The smallest buffer: it must hold several segments.
const MIN_BUFFER_BYTES: u64 = 1 << 20;

/// A version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum Version {
    #[serde(rename = "3.1.1")]
    V3,
    #[serde(rename = "5")]
    V5,
}

impl Version {
    /// As the option is written.
    pub const fn name(self) -> &'static str {
        match self {
            Self::V3 => "3.1.1",
            Self::V5 => "5",
        }
    }
}

/// The format of payloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PayloadFormat {
    Json,
    /// A number, a boolean or text.
    Value,
    /// Line protocol.
    Line,
    /// Sparkplug B.
    Sparkplug,
}

/// Settings that all brokers of an ingress share. It has no `Debug`, since it holds credentials.
#[derive(Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MqttOptions {
    /// `mqtt://USER:PASSWORD@HOST:PORT/FILTER`. Those of one broker share a session.
    #[serde(skip)]
    pub urls: Vec<String>,
    /// How the levels of a topic become table, tags and field. The first that matches applies.
    pub patterns: Vec<String>,
    /// A file that says how the messages of each topic pattern become rows. Its entries come before `patterns`.
    pub mapping: Option<PathBuf>,
    /// JSON: the zone of times that state none, in place of UTC.
    pub zone: Option<String>,
    /// `None`: detected for each message.
    pub payload: Option<PayloadFormat>,
    /// JSON: the members that become tags.
    pub tag_members: Vec<String>,
    /// JSON: the member with the time, in place of the usual names.
    pub time_member: Option<String>,
    /// Sparkplug: never ask an edge node to repeat its births.
    pub no_rebirth: bool,
    /// `None`: 5, or 3.1.1 if the broker lacks it.
    pub mqtt_version: Option<Version>,
    /// `None`: generated once, and kept in the buffer.
    pub client_id: Option<String>,
    /// For URLs without one.
    pub username: Option<String>,
    /// For URLs without a password.
    pub password_file: Option<PathBuf>,
    /// For URLs without one, if there is no `password_file`.
    #[serde(skip)]
    pub password: Option<String>,
    /// Trusted authorities in PEM; `None`: those of the system.
    #[serde(skip)]
    pub ca_file: Option<PathBuf>,
    /// The client's certificate in PEM.
    pub cert_file: Option<PathBuf>,
    /// Its key; `None`: in `cert_file`.
    pub key_file: Option<PathBuf>,
    /// The folder that holds each broker's buffer.
    #[serde(skip)]
    pub buffer: PathBuf,
    /// The size limit of each.
    #[serde(skip)]
    pub buffer_bytes: u64,
    /// Whether a full buffer also drops rows that a recorder is expected for.
    #[serde(skip)]
    pub drop_oldest: bool,
}

impl Default for MqttOptions {
    fn default() -> Self {
        Self {
            urls: Vec::new(),
            patterns: Vec::new(),
            mapping: None,
            zone: None,
            payload: None,
            tag_members: Vec::new(),
            time_member: None,
            no_rebirth: false,
            mqtt_version: None,
            client_id: None,
            username: None,
            password_file: None,
            password: None,
            ca_file: None,
            cert_file: None,
            key_file: None,
            buffer: PathBuf::new(),
            buffer_bytes: 1 << 30,
            drop_oldest: false,
        }
    }
}

impl MqttOptions {
    /// Checks these and the other options of the ingress, without connecting.
    ///
    /// # Errors
    /// The first invalid option.
    pub fn check(&self, options: &IngressOptions) -> Result<(), IngressError> {
        if self.urls.is_empty() {
            return options.check();
        }
        options.check_values()?;
        let wrong = |option, value: String, remedy: &str| {
            Err(IngressError::Option { option, value, remedy: remedy.to_owned() })
        };
        let is_tls = self.brokers()?.iter().any(|url| url.is_tls);
        for (option, file) in [("ca_file", &self.ca_file), ("cert_file", &self.cert_file)] {
            if let Some(file) = file.as_ref().filter(|_| !is_tls) {
                return wrong(option, file.display().to_string(), "write mqtts:// to use TLS");
            }
        }
        if let Some(file) = self.key_file.as_ref().filter(|_| self.cert_file.is_none()) {
            return wrong("key_file", file.display().to_string(), "give `cert_file` too");
        }
        if self.client_id.as_ref().is_some_and(String::is_empty) {
            return wrong("client_id", "empty".into(), "a persistent session needs one");
        }
        if self.buffer_bytes < MIN_BUFFER_BYTES {
            return wrong("buffer_size", self.buffer_bytes.to_string(), "give at least 1MiB");
        }
        Ok(())
    }

    /// Each broker once, with all its filters. A URL without one subscribes to the patterns, or else to everything.
    pub(super) fn brokers(&self) -> Result<Vec<Url>, IngressError> {
        let mut implied = Mapping::load(self)?.filters();
        if implied.is_empty() {
            let is_sparkplug = self.payload == Some(PayloadFormat::Sparkplug);
            implied.push(if is_sparkplug { "spBv1.0/#" } else { "#" }.into());
        }
        let mut brokers: Vec<Url> = Vec::new();
        for text in &self.urls {
            let mut url = Url::parse(text)?;
            let mut filters = std::mem::take(&mut url.filters);
            if filters.is_empty() {
                filters.clone_from(&implied);
            }
            let is_same = |known: &Url| (&known.host, known.port) == (&url.host, url.port);
            let at = brokers.iter().position(is_same).unwrap_or(brokers.len());
            match brokers.get_mut(at) {
                None => brokers.push(url),
                Some(known)
                    if known.is_tls == url.is_tls
                        && (url.username.is_none() || url.username == known.username) => {}
                Some(_) => {
                    let remedy =
                        "a broker has one session: name it with one scheme and user".into();
                    let value = url.to_string();
                    return Err(IngressError::Option { option: "listen", value, remedy });
                }
            }
            // A broker may deliver a message once for each filter that matches.
            let known = &mut brokers[at].filters;
            for filter in filters {
                if !known.iter().any(|known| covers(known, &filter)) {
                    known.retain(|known| !covers(&filter, known));
                    known.push(filter);
                }
            }
        }
        Ok(brokers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_has_one_session_without_redundant_filters() {
        let filters = |urls: &[&str], patterns: &[&str]| {
            let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
            let options =
                MqttOptions { urls: owned(urls), patterns: owned(patterns), ..Default::default() };
            options.brokers().unwrap().iter().map(|url| url.filters.join(" ")).collect::<Vec<_>>()
        };
        assert_eq!(filters(&["mqtt://a"], &[]), ["#"]);
        assert_eq!(filters(&["mqtt://a"], &["p/{site}/x", "p/{site}/{field}", "q"]), ["p/+/+ q"]);
        let urls = ["mqtt://a/p/x", "mqtt://b/#", "mqtt://a:1883/p/#", "mqtt://b/$SYS/#"];
        assert_eq!(filters(&urls, &["z"]), ["p/#", "# $SYS/#"]);
    }
}
