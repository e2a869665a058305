//! A blocking MQTT client for a subscriber.
//!
//! It uses the packets of rumqttc, but not its event loop: that cannot skip an oversized message, which the broker would then
//! send again after each reconnect.

mod connector;
mod incoming;
mod outgoing;
mod stream;
mod subscriptions;

use std::io;
use std::time::{Duration, Instant};

pub(super) use connector::Connector;
pub(super) use incoming::{Message, Packet, parse};
pub(super) use subscriptions::Granted;

use super::Version;
use outgoing::Login;
use stream::Stream;
use subscriptions::Subscriptions;

/// How long a broker may take to answer CONNECT.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest wait before the caller may check whether to stop.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub(super) enum ClientError {
    /// It may succeed later.
    #[error("{0}")]
    Unavailable(String),
    /// A setting must change, here or in the broker.
    #[error("{0}")]
    Refused(String),
    /// The broker lacks the protocol version.
    #[error("{0}")]
    Version(String),
    /// An old broker may treat MQTT 5 so, but so does one that is starting.
    #[error(
        "no answer to CONNECT ({0}): check the port, and whether it needs mqtts://, a client certificate or --mqtt-version"
    )]
    Unanswered(String),
    #[error("the broker has closed the connection: check this user's access rights")]
    NotAuthorized,
}

impl From<io::Error> for ClientError {
    fn from(error: io::Error) -> Self {
        stream::explain(&error)
    }
}

pub(super) struct Client {
    stream: Stream,
    pub version: Version,
    /// Whether the broker has resumed the session.
    pub has_session: bool,
    /// The seconds for which the broker keeps the session, if it limits them.
    pub session_expiry: Option<u32>,
    subscriptions: Option<Subscriptions>,
    /// The answers to the packets that were received since the last [`Self::acknowledge`].
    acknowledgements: Vec<u8>,
    max_payload: usize,
    input: Vec<u8>,
    /// Bytes of an oversized message that are still to arrive.
    discard: usize,
    keep_alive: Duration,
    pinged: Instant,
    /// Since when a ping has been unanswered while reading.
    silent_since: Option<Instant>,
}

impl Client {
    fn new(stream: Stream, version: Version, max_payload: usize) -> Self {
        Self {
            stream,
            version,
            has_session: false,
            session_expiry: None,
            subscriptions: None,
            acknowledgements: Vec::new(),
            max_payload,
            input: Vec::new(),
            discard: 0,
            keep_alive: Duration::from_secs(outgoing::KEEP_ALIVE_SECONDS.into()),
            pinged: Instant::now(),
            silent_since: None,
        }
    }

    fn log_in(mut self, login: &Login, stopped: &dyn Fn() -> bool) -> Result<Self, ClientError> {
        self.stream.write(&outgoing::connect(self.version, login)?)?;
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        while Instant::now() < deadline && !stopped() {
            match self.stream.read(&mut self.input, POLL_INTERVAL).map_err(ClientError::from) {
                Err(ClientError::Unavailable(why)) => return Err(ClientError::Unanswered(why)),
                read => read?,
            };
            match parse(&self.input, self.version, 0) {
                Ok(None) => {}
                Ok(Some((
                    Packet::Connected { has_session, keep_alive, session_expiry },
                    length,
                ))) => {
                    self.input.drain(..length);
                    self.has_session = has_session;
                    self.session_expiry = session_expiry;
                    self.keep_alive = keep_alive.unwrap_or(self.keep_alive);
                    return Ok(self);
                }
                Ok(Some((Packet::Closed(error), _))) => return Err(error),
                Ok(Some(_)) | Err(_) => {
                    return Err(ClientError::Unanswered("what it sends is not MQTT".into()));
                }
            }
        }
        Err(ClientError::Unavailable(format!("no answer to CONNECT within {CONNECT_TIMEOUT:?}")))
    }

    /// Subscribes to `filters` with QoS 1, and ends the subscriptions to `former`.
    pub fn subscribe(&mut self, filters: &[String], former: &[String]) -> Result<(), ClientError> {
        let (subscriptions, packets) = Subscriptions::request(self.version, filters, former)?;
        self.subscriptions = Some(subscriptions);
        Ok(self.stream.write(&packets)?)
    }

    /// Returns the outcome of [`Self::subscribe`] once, when the broker has answered all of it.
    pub fn take_granted(&mut self) -> Result<Option<Granted>, ClientError> {
        let answered = self.subscriptions.take_if(|subscriptions| subscriptions.are_answered());
        answered.map(Subscriptions::granted).transpose()
    }

    /// Publishes with QoS 0.
    pub fn publish(&mut self, topic: &str, payload: Vec<u8>) -> Result<(), ClientError> {
        Ok(self.stream.write(&outgoing::publish(self.version, topic, payload)?)?)
    }

    pub fn owes_acknowledgements(&self) -> bool {
        !self.acknowledgements.is_empty()
    }

    /// Lets the broker forget all messages that have been received.
    pub fn acknowledge(&mut self) -> Result<(), ClientError> {
        Ok(self.stream.write(&std::mem::take(&mut self.acknowledgements))?)
    }

    /// Keeps the connection open, also while the caller does not read.
    pub fn keep_alive(&mut self) -> Result<(), ClientError> {
        if self.pinged.elapsed() >= self.keep_alive / 2 {
            self.pinged = Instant::now();
            self.silent_since.get_or_insert(self.pinged);
            self.stream.write(&outgoing::PINGREQ)?;
        }
        Ok(())
    }

    /// Waits up to [`POLL_INTERVAL`], and passes on the messages that have arrived until `take` returns false. It may fail
    /// after some.
    pub fn receive(
        &mut self,
        mut take: impl FnMut(&Message<'_>) -> bool,
    ) -> Result<(), ClientError> {
        let has_packet = matches!(parse(&self.input, self.version, self.max_payload), Ok(Some(_)));
        if has_packet || self.stream.read(&mut self.input, POLL_INTERVAL)? > 0 {
            self.silent_since = None;
        }
        let mut at = std::mem::take(&mut self.discard);
        let mut result = Ok(());
        while result.is_ok() && at < self.input.len() {
            match parse(&self.input[at..], self.version, self.max_payload) {
                Ok(None) => break,
                Ok(Some((Packet::Closed(error), _))) | Err(error) => result = Err(error),
                Ok(Some((packet, length))) => {
                    at += length;
                    self.acknowledgements
                        .extend(outgoing::acknowledgement(&packet).into_iter().flatten());
                    if let Some(subscriptions) = &mut self.subscriptions {
                        subscriptions.note(&packet);
                    }
                    if let Packet::Message(message) = packet
                        && !take(&message)
                    {
                        break;
                    }
                }
            }
        }
        self.discard = at.saturating_sub(self.input.len());
        self.input.drain(..at - self.discard);
        if self.silent_since.is_some_and(|since| since.elapsed() >= self.keep_alive) {
            let why = format!("the broker has not answered for {:?}", self.keep_alive);
            return Err(ClientError::Unavailable(why));
        }
        result.and_then(|()| self.keep_alive())
    }

    /// Leaves the session at the broker.
    pub fn disconnect(mut self) {
        if self.stream.write(&outgoing::DISCONNECT).is_ok() {
            self.stream.close();
        }
    }
}
