//! Connects to a broker, with the newest version of MQTT that it has.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::outgoing::Login;
use super::stream::BrokerStream;
use super::tls::tls_config;
use super::{Client, ClientError};
use crate::IngressError;
use crate::mqtt::url::BrokerUrl;
use crate::mqtt::{MqttOptions, Version};

/// A broker that closes this many connections in a row without an answer may lack MQTT 5.
const UNANSWERED_ATTEMPTS: u32 = 3;

/// Each of those attempts waits this much longer than the one before.
const ATTEMPT_DELAY_STEP: Duration = Duration::from_millis(300);

/// All that is needed to connect to one broker, again and again.
pub(in crate::mqtt) struct Connector {
    url: BrokerUrl,
    tls: Option<Arc<rustls::ClientConfig>>,
    login: Login,
    /// The version that the options demand.
    demanded_version: Option<Version>,
    /// The version of the last connection.
    last_version: Option<Version>,
    max_payload: usize,
}

impl Connector {
    /// Reads the certificates and the password. Until [`Self::resume_session`], each session ends
    /// with its connection, as a dry run needs it.
    pub fn new(
        url: &BrokerUrl,
        mqtt: &MqttOptions,
        max_payload: usize,
    ) -> Result<Self, IngressError> {
        let tls = if url.is_tls {
            Some(tls_config(mqtt).map_err(IngressError::system(url, "cannot set up TLS"))?)
        } else {
            None
        };
        let password_in_file = match &mqtt.password_file {
            Some(file) => Some(read_password(file, url)?),
            None => None,
        };

        let login = Login {
            client_id: dry_run_client_id(mqtt),
            username: url.username.clone().or(mqtt.username.clone()),
            password: url.password.clone().or(password_in_file).or(mqtt.password.clone()),
            is_persistent: false,
        };
        Ok(Self {
            url: url.clone(),
            tls,
            login,
            demanded_version: mqtt.mqtt_version,
            last_version: None,
            max_payload,
        })
    }

    pub fn client_id(&self) -> &str {
        &self.login.client_id
    }

    /// Makes all further connections use the persistent session with this id.
    pub fn resume_session(&mut self, client_id: &str) {
        self.login.client_id = client_id.to_owned();
        self.login.is_persistent = true;
    }

    /// Connects and logs in. A fall back to 3.1.1 is logged, unless the last connection had it too.
    pub fn connect(&mut self, stopped: &dyn Fn() -> bool) -> Result<Client, ClientError> {
        if let Some(version) = self.demanded_version {
            return self.connect_with(version, stopped);
        }

        let client = self.negotiate(stopped)?;
        if client.version == Version::V3 && self.last_version != Some(Version::V3) {
            tracing::warn!(
                "{}: the broker does not take MQTT 5, so 3.1.1 is used: see --mqtt-version",
                self.url
            );
        }
        self.last_version = Some(client.version);
        Ok(client)
    }

    /// Tries MQTT 5 and then 3.1.1. That has weaker guarantees, so a passing failure must not
    /// select it.
    fn negotiate(&self, stopped: &dyn Fn() -> bool) -> Result<Client, ClientError> {
        for attempt in 0..UNANSWERED_ATTEMPTS {
            std::thread::sleep(ATTEMPT_DELAY_STEP * attempt);
            match self.connect_with(Version::V5, stopped) {
                Err(ClientError::Version(_)) => break,
                // If the last connection had version 5, the silence has another cause.
                Err(ClientError::Unanswered(_)) if self.last_version != Some(Version::V5) => {}
                result => return result,
            }
        }
        self.connect_with(Version::V3, stopped)
    }

    fn connect_with(
        &self,
        version: Version,
        stopped: &dyn Fn() -> bool,
    ) -> Result<Client, ClientError> {
        let stream = BrokerStream::connect(&self.url, self.tls.as_ref())?;
        Client::new(stream, version, self.max_payload).log_in(&self.login, stopped)
    }
}

/// The id gets a suffix, since a temporary session with the id of a persistent one would delete it.
fn dry_run_client_id(mqtt: &MqttOptions) -> String {
    let stem = mqtt.client_id.as_deref().unwrap_or("tidewire");
    format!("{stem}dry{:08x}", tidewire_bus::now_ns() as u32)
}

/// Returns the first line of a file.
fn read_password(file: &Path, url: &BrokerUrl) -> Result<String, IngressError> {
    let what = format!("cannot read the password in {}", file.display());
    let text = tidewire_text::read(file, None)
        .map_err(io::Error::other)
        .map_err(IngressError::system(url, what))?;
    Ok(text.lines().next().unwrap_or_default().to_owned())
}
