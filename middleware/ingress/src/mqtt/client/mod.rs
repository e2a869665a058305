//! A blocking MQTT client for a subscriber. A [`Connector`] creates one for each connection.
//! Messages are acknowledged only when the caller says so, which lets it store them first.
//!
//! It uses the packets of rumqttc, but not its event loop: that cannot skip an oversized message,
//! which the broker would then send again after each reconnect.

mod connector;
mod incoming;
mod outgoing;
mod stream;
mod subscriptions;
mod tls;

use std::io;
use std::time::{Duration, Instant};

pub(super) use connector::Connector;
pub(super) use incoming::{Message, NO_PACKET_ID, Packet, parse};
pub(super) use subscriptions::GrantedFilters;

use super::Version;
use outgoing::Login;
use stream::BrokerStream;
use subscriptions::PendingSubscriptions;

/// How long a broker may take to answer CONNECT.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest wait before the caller may check whether to stop.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub(super) enum ClientError {
    /// The failure may pass, so another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// A setting must change, here or in the broker.
    #[error("{0}")]
    Refused(String),
    /// The broker lacks the protocol version.
    #[error("{0}")]
    Version(String),
    /// CONNECT has got no valid answer. An old broker may react so to MQTT 5, but so does any
    /// broker that is starting.
    #[error(
        "no answer to CONNECT ({0}): check the port, and whether it needs mqtts://, a client certificate or --mqtt-version"
    )]
    Unanswered(String),
    /// The broker has ended an established connection for lack of rights.
    #[error("the broker has closed the connection: check this user's access rights")]
    NotAuthorized,
}

impl From<io::Error> for ClientError {
    fn from(error: io::Error) -> Self {
        if let Some(tls_error) = tls::as_tls_error(&error) {
            Self::Refused(format!("TLS failed ({error}): {}", tls::remedy(tls_error)))
        } else if error.kind() == io::ErrorKind::UnexpectedEof {
            Self::Unavailable("the broker has closed the connection".into())
        } else {
            Self::Unavailable(error.to_string())
        }
    }
}

/// One connection to a broker.
pub(super) struct Client {
    stream: BrokerStream,
    pub version: Version,
    /// Whether the broker has resumed the session.
    pub has_session: bool,
    /// The seconds for which the broker keeps the session, if it limits them.
    pub session_expiry: Option<u32>,
    /// The last request to subscribe, until its outcome has been taken.
    subscriptions: Option<PendingSubscriptions>,
    /// The answers to the packets that were received since the last [`Self::acknowledge`].
    acknowledgements: Vec<u8>,
    max_payload: usize,
    /// The bytes that have been read and not yet passed on.
    input: Vec<u8>,
    /// Bytes of an oversized message that are still to arrive.
    bytes_to_discard: usize,
    keep_alive: Duration,
    last_ping: Instant,
    /// The time since which a ping has been unanswered while reading.
    silent_since: Option<Instant>,
}

impl Client {
    fn new(stream: BrokerStream, version: Version, max_payload: usize) -> Self {
        Self {
            stream,
            version,
            has_session: false,
            session_expiry: None,
            subscriptions: None,
            acknowledgements: Vec::new(),
            max_payload,
            input: Vec::new(),
            bytes_to_discard: 0,
            keep_alive: Duration::from_secs(outgoing::KEEP_ALIVE_SECONDS.into()),
            last_ping: Instant::now(),
            silent_since: None,
        }
    }

    /// Sends CONNECT, and waits until the broker accepts it.
    fn log_in(mut self, login: &Login, stopped: &dyn Fn() -> bool) -> Result<Self, ClientError> {
        self.stream.write(&outgoing::connect(self.version, login)?)?;

        let deadline = Instant::now() + CONNECT_TIMEOUT;
        while Instant::now() < deadline && !stopped() {
            if let Err(error) = self.stream.read(&mut self.input, POLL_INTERVAL) {
                return Err(match ClientError::from(error) {
                    ClientError::Unavailable(reason) => ClientError::Unanswered(reason),
                    other => other,
                });
            }

            // The first packet must be the CONNACK, which has no payload.
            let max_payload = 0;
            match parse(&self.input, self.version, max_payload) {
                Ok(None) => {}
                Ok(Some((Packet::Connected(terms), length))) => {
                    // The queued messages of the session may follow at once, and stay in `input`.
                    self.input.drain(..length);
                    self.has_session = terms.has_session;
                    self.session_expiry = terms.session_expiry;
                    self.keep_alive = terms.keep_alive.unwrap_or(self.keep_alive);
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

    /// Subscribes to `filters` with QoS 1, and ends the subscriptions to `obsolete`.
    pub fn subscribe(
        &mut self,
        filters: &[String],
        obsolete: &[String],
    ) -> Result<(), ClientError> {
        let (subscriptions, packets) =
            PendingSubscriptions::request(self.version, filters, obsolete)?;
        self.subscriptions = Some(subscriptions);
        Ok(self.stream.write(&packets)?)
    }

    /// Returns the outcome of [`Self::subscribe`] once, when the broker has answered all of it.
    pub fn take_granted(&mut self) -> Result<Option<GrantedFilters>, ClientError> {
        let answered = self.subscriptions.take_if(|subscriptions| subscriptions.are_answered());
        answered.map(PendingSubscriptions::granted).transpose()
    }

    /// Publishes with QoS 0.
    pub fn publish(&mut self, topic: &str, payload: Vec<u8>) -> Result<(), ClientError> {
        let packet = outgoing::publish(self.version, topic, payload)?;
        Ok(self.stream.write(&packet)?)
    }

    pub fn owes_acknowledgements(&self) -> bool {
        !self.acknowledgements.is_empty()
    }

    /// Lets the broker forget all messages that have been received.
    pub fn acknowledge(&mut self) -> Result<(), ClientError> {
        let packets = std::mem::take(&mut self.acknowledgements);
        Ok(self.stream.write(&packets)?)
    }

    /// Sends a ping after half the keep-alive interval. A caller that pauses reading must call this
    /// itself, or the broker closes the connection.
    pub fn keep_alive(&mut self) -> Result<(), ClientError> {
        if self.last_ping.elapsed() >= self.keep_alive / 2 {
            self.last_ping = Instant::now();
            self.silent_since.get_or_insert(self.last_ping);
            self.stream.write(&outgoing::PINGREQ)?;
        }
        Ok(())
    }

    /// Waits up to [`POLL_INTERVAL`], and passes the messages that have arrived to `take`, which
    /// returns whether it wants more. An error may follow some messages.
    pub fn receive(&mut self, take: impl FnMut(&Message<'_>) -> bool) -> Result<(), ClientError> {
        // Nothing more is read while the last call has left whole packets.
        let has_packet = matches!(parse(&self.input, self.version, self.max_payload), Ok(Some(_)));
        if has_packet || self.stream.read(&mut self.input, POLL_INTERVAL)? > 0 {
            self.silent_since = None;
        }

        let result = self.handle_input(take);
        if self.silent_since.is_some_and(|since| since.elapsed() >= self.keep_alive) {
            let reason = format!("the broker has not answered for {:?}", self.keep_alive);
            return Err(ClientError::Unavailable(reason));
        }
        result?;
        self.keep_alive()
    }

    /// Handles and removes the whole packets in `input`, until `take` returns false.
    fn handle_input(
        &mut self,
        mut take: impl FnMut(&Message<'_>) -> bool,
    ) -> Result<(), ClientError> {
        let mut consumed = self.bytes_to_discard;
        let mut result = Ok(());
        while consumed < self.input.len() {
            let (packet, length) =
                match parse(&self.input[consumed..], self.version, self.max_payload) {
                    Ok(None) => break,
                    Ok(Some((Packet::Closed(error), _))) | Err(error) => {
                        result = Err(error);
                        break;
                    }
                    Ok(Some(parsed)) => parsed,
                };
            consumed += length;

            if let Some(acknowledgement) = outgoing::acknowledgement(&packet) {
                self.acknowledgements.extend(acknowledgement);
            }
            if let Some(subscriptions) = &mut self.subscriptions {
                subscriptions.note_answer(&packet);
            }
            if let Packet::Message(message) = packet
                && !take(&message)
            {
                break;
            }
        }

        // An oversized message may end beyond what has arrived.
        self.bytes_to_discard = consumed.saturating_sub(self.input.len());
        self.input.drain(..consumed - self.bytes_to_discard);
        result
    }

    /// Ends the connection cleanly. A persistent session stays at the broker.
    pub fn disconnect(mut self) {
        if self.stream.write(&outgoing::DISCONNECT).is_ok() {
            self.stream.close();
        }
    }
}
