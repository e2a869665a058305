//! Connects to a broker, with the newest version of MQTT that it has.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::outgoing::Login;
use super::stream::{Stream, tls_config};
use super::{Client, ClientError};
use crate::IngressError;
use crate::mqtt::url::Url;
use crate::mqtt::{MqttOptions, Version};

/// A broker that closes this many connections in a row without an answer may lack MQTT 5.
const UNANSWERED_ATTEMPTS: u32 = 3;
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(300);

pub(in crate::mqtt) struct Connector {
    url: Url,
    tls: Option<Arc<rustls::ClientConfig>>,
    login: Login,
    /// The version that the options demand.
    demanded: Option<Version>,
    /// The version of the last connection.
    accepted: Option<Version>,
    max_payload: usize,
}

impl Connector {
    /// Reads the credentials. Until [`Self::resume_session`], its sessions end with their connections.
    pub fn new(url: &Url, mqtt: &MqttOptions, max_payload: usize) -> Result<Self, IngressError> {
        let tls = url.is_tls.then(|| tls_config(mqtt)).transpose();
        let tls = tls.map_err(IngressError::system(url, "cannot set up TLS"))?;
        let in_file = mqtt.password_file.as_deref().map(|file| {
            let what = format!("cannot read the password in {}", file.display());
            read_password(file).map_err(IngressError::system(url, what))
        });
        // With the very id of a persistent session, the broker would delete that session.
        let stem = mqtt.client_id.as_deref().unwrap_or("tidewire");
        let login = Login {
            client_id: format!("{stem}dry{:08x}", tidewire_bus::now_ns() as u32),
            username: url.username.clone().or(mqtt.username.clone()),
            password: url.password.clone().or(in_file.transpose()?).or(mqtt.password.clone()),
            is_persistent: false,
        };
        Ok(Self {
            url: url.clone(),
            tls,
            login,
            demanded: mqtt.mqtt_version,
            accepted: None,
            max_payload,
        })
    }

    pub fn client_id(&self) -> &str {
        &self.login.client_id
    }

    pub fn resume_session(&mut self, client_id: &str) {
        self.login.client_id = client_id.to_owned();
        self.login.is_persistent = true;
    }

    pub fn connect(&mut self, stopped: &dyn Fn() -> bool) -> Result<Client, ClientError> {
        if let Some(version) = self.demanded {
            return self.attempt(version, stopped);
        }
        let client = self.negotiate(stopped)?;
        if client.version == Version::V3 && self.accepted != Some(Version::V3) {
            tracing::warn!(
                "{}: the broker does not take MQTT 5, so 3.1.1 is used: see --mqtt-version",
                self.url
            );
        }
        self.accepted = Some(client.version);
        Ok(client)
    }

    /// Version 3.1.1 has weaker guarantees, so a passing failure must not select it.
    fn negotiate(&self, stopped: &dyn Fn() -> bool) -> Result<Client, ClientError> {
        for attempt in 0..UNANSWERED_ATTEMPTS {
            std::thread::sleep(ATTEMPT_INTERVAL * attempt);
            match self.attempt(Version::V5, stopped) {
                Err(ClientError::Version(_)) => break,
                Err(ClientError::Unanswered(_)) if self.accepted != Some(Version::V5) => {}
                result => return result,
            }
        }
        self.attempt(Version::V3, stopped)
    }

    fn attempt(&self, version: Version, stopped: &dyn Fn() -> bool) -> Result<Client, ClientError> {
        let stream = Stream::connect(&self.url, self.tls.as_ref())?;
        Client::new(stream, version, self.max_payload).log_in(&self.login, stopped)
    }
}

/// The first line of a file.
fn read_password(file: &Path) -> io::Result<String> {
    let text = tidewire_text::read(file, None).map_err(io::Error::other)?;
    Ok(text.lines().next().unwrap_or_default().to_owned())
}
