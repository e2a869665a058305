//! The settings of MQTT endpoints, their validation, and the brokers and filters that they imply.

use std::path::PathBuf;

use serde::Deserialize;

use super::filter::covers;
use super::mapping::TopicMapping;
use super::url::BrokerUrl;
use crate::{IngressError, IngressOptions};

/// The smallest buffer: it must hold several segments.
const MIN_BUFFER_BYTES: u64 = 1 << 20;

const DEFAULT_BUFFER_BYTES: u64 = 1 << 30;

/// A version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum Version {
    #[serde(rename = "3.1.1")]
    V3,
    #[serde(rename = "5")]
    V5,
}

impl Version {
    /// Returns the version as the option `mqtt_version` spells it.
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
    /// The endpoints, as `mqtt://USER:PASSWORD@HOST:PORT/FILTER`. Those of one broker share a
    /// session.
    #[serde(skip)]
    pub urls: Vec<String>,
    /// How the levels of a topic become table, tags and field. The first that matches applies.
    pub patterns: Vec<String>,
    /// A file that says how the messages of each topic pattern become rows. Its entries come before
    /// `patterns`.
    pub mapping: Option<PathBuf>,
    /// JSON: the zone of times that state none, in place of UTC.
    pub zone: Option<String>,
    /// The format of all payloads. Without one, it is detected for each message.
    pub payload: Option<PayloadFormat>,
    /// JSON: the members that become tags.
    pub tag_members: Vec<String>,
    /// JSON: the member with the time, in place of the usual names.
    pub time_member: Option<String>,
    /// Sparkplug: never ask an edge node to repeat its births.
    pub no_rebirth: bool,
    /// The version to insist on. Without one, 5 is used, or 3.1.1 if the broker lacks it.
    pub mqtt_version: Option<Version>,
    /// The id of the session. Without one, it is generated once and kept in the buffer.
    pub client_id: Option<String>,
    /// The user for URLs that name none.
    pub username: Option<String>,
    /// A file whose first line is the password for URLs that have none.
    pub password_file: Option<PathBuf>,
    /// The password for URLs that have none, if there is no `password_file`.
    #[serde(skip)]
    pub password: Option<String>,
    /// The trusted authorities in PEM. Without the file, those of the system are trusted.
    #[serde(skip)]
    pub ca_file: Option<PathBuf>,
    /// The client's certificate in PEM.
    pub cert_file: Option<PathBuf>,
    /// The key of that certificate. Without this file, it is read from `cert_file`.
    pub key_file: Option<PathBuf>,
    /// The folder that holds each broker's buffer.
    #[serde(skip)]
    pub buffer: PathBuf,
    /// The size limit of each broker's buffer.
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
            buffer_bytes: DEFAULT_BUFFER_BYTES,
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
        options.check_without_requiring_endpoint()?;
        self.check_tls_files(&self.brokers()?)?;

        if self.client_id.as_ref().is_some_and(String::is_empty) {
            let remedy = "a persistent session needs one";
            return Err(IngressError::invalid_option("client_id", "empty", remedy));
        }
        if self.buffer_bytes < MIN_BUFFER_BYTES {
            let remedy = "give at least 1MiB";
            return Err(IngressError::invalid_option("buffer_size", self.buffer_bytes, remedy));
        }
        Ok(())
    }

    /// Refuses certificates and keys that would have no effect.
    fn check_tls_files(&self, brokers: &[BrokerUrl]) -> Result<(), IngressError> {
        let uses_tls = brokers.iter().any(|url| url.is_tls);
        for (option, file) in [("ca_file", &self.ca_file), ("cert_file", &self.cert_file)] {
            if !uses_tls && let Some(file) = file {
                let remedy = "write mqtts:// to use TLS";
                return Err(IngressError::invalid_option(option, file.display(), remedy));
            }
        }
        if self.cert_file.is_none()
            && let Some(file) = &self.key_file
        {
            let remedy = "give `cert_file` too";
            return Err(IngressError::invalid_option("key_file", file.display(), remedy));
        }
        Ok(())
    }

    /// Returns each broker once, with the filters of all its URLs.
    pub(super) fn brokers(&self) -> Result<Vec<BrokerUrl>, IngressError> {
        let default_filters = self.default_filters()?;
        let mut brokers = Vec::new();
        for text in &self.urls {
            let mut url = BrokerUrl::parse(text)?;
            let mut filters = std::mem::take(&mut url.filters);
            if filters.is_empty() {
                filters.clone_from(&default_filters);
            }

            let index = find_or_add_broker(&mut brokers, url)?;
            for filter in filters {
                add_filter(&mut brokers[index].filters, filter);
            }
        }
        Ok(brokers)
    }

    /// A URL without a filter subscribes to the topics of the mapping and the patterns, or else to
    /// everything.
    fn default_filters(&self) -> Result<Vec<String>, IngressError> {
        let mut filters = TopicMapping::load(self)?.filters();
        if filters.is_empty() {
            let is_sparkplug = self.payload == Some(PayloadFormat::Sparkplug);
            let everything = if is_sparkplug { "spBv1.0/#" } else { "#" };
            filters.push(everything.into());
        }
        Ok(filters)
    }
}

/// Returns the index of the broker with the host and port of `url`.
fn find_or_add_broker(brokers: &mut Vec<BrokerUrl>, url: BrokerUrl) -> Result<usize, IngressError> {
    let index = brokers.iter().position(|known| known.host == url.host && known.port == url.port);
    let Some(index) = index else {
        brokers.push(url);
        return Ok(brokers.len() - 1);
    };

    let known = &brokers[index];
    let names_other_user = url.username.is_some() && url.username != known.username;
    if url.is_tls != known.is_tls || names_other_user {
        let remedy = "a broker has one session: name it with one scheme and user";
        return Err(IngressError::invalid_option("listen", url, remedy));
    }
    Ok(index)
}

/// Adds a filter, and keeps none that another covers. A broker may deliver a message once for each
/// filter that matches.
fn add_filter(filters: &mut Vec<String>, new: String) {
    if filters.iter().any(|known| covers(known, &new)) {
        return;
    }
    filters.retain(|known| !covers(&new, known));
    filters.push(new);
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
