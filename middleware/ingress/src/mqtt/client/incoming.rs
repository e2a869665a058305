//! Decodes the MQTT packets that a subscriber receives.
//!
//! PUBLISH is decoded here, so that messages are not copied and an oversized one can be skipped.
//! The rare control packets are left to rumqttc, whose `v4` is MQTT 3.1.1.

use std::time::Duration;

use bytes::BytesMut;
use {rumqttc_v4 as v4, rumqttc_v5 as v5};

use super::ClientError;
use super::outgoing::NEVER_EXPIRES;
use crate::mqtt::Version;

/// The limit for a packet apart from its payload: the longest topic, and as much for properties.
const MAX_HEADER_BYTES: usize = 128 << 10;

// The packet types, in the high four bits of the first byte.
const CONNACK: u8 = 2;
const PUBLISH: u8 = 3;
const PUBREL: u8 = 6;
const SUBACK: u8 = 9;
const UNSUBACK: u8 = 11;
const DISCONNECT: u8 = 14;

// The flags of a PUBLISH, in the low four bits.
const RETAIN_FLAG: u8 = 0b0001;
const QOS_BITS: u8 = 0b0110;
const DUP_FLAG: u8 = 0b1000;

/// The body of a CONNACK has this size only in 3.1.1, since version 5 adds properties.
const CONNACK_V3_BYTES: usize = 2;

const MAX_VARIABLE_INTEGER_BYTES: usize = 4;

/// MQTT never uses this packet id, so it stands for none.
pub(in crate::mqtt) const NO_PACKET_ID: u16 = 0;

/// A PUBLISH packet.
#[derive(Debug)]
pub(in crate::mqtt) struct Message<'a> {
    pub topic: &'a [u8],
    /// A payload that is too large is not read, and the error holds its size.
    pub payload: Result<&'a [u8], usize>,
    /// A message with QoS 0 has [`NO_PACKET_ID`].
    pub packet_id: u16,
    /// Whether it has QoS 2, which a session can hold from the program that had it before.
    pub is_exactly_once: bool,
    pub is_duplicate: bool,
    pub is_retained: bool,
}

impl Message<'_> {
    pub fn payload_size(&self) -> usize {
        match self.payload {
            Ok(payload) => payload.len(),
            Err(size) => size,
        }
    }
}

/// A packet from the broker, in the same form for both versions.
#[derive(Debug)]
pub(in crate::mqtt) enum Packet<'a> {
    Connected(SessionTerms),
    Message(Message<'a>),
    /// The second step of a message with QoS 2 (PUBREL).
    Released {
        packet_id: u16,
    },
    /// The answer to a SUBSCRIBE, with an outcome for each of its filters.
    Subscribed {
        packet_id: u16,
        outcomes: Vec<SubscribeOutcome>,
    },
    Unsubscribed,
    /// The broker refuses or ends the connection.
    Closed(ClientError),
    /// A packet that needs no reaction, such as the answer to a ping.
    Other,
}

/// What the broker says when it accepts a connection.
#[derive(Debug)]
pub(in crate::mqtt) struct SessionTerms {
    /// Whether the broker has resumed an earlier session.
    pub has_session: bool,
    /// The keep-alive interval, if the broker overrides ours.
    pub keep_alive: Option<Duration>,
    /// The seconds for which the broker keeps the session, if it limits them.
    pub session_expiry: Option<u32>,
}

#[derive(Debug)]
pub(in crate::mqtt) enum SubscribeOutcome {
    Granted { qos: u8 },
    Refused { reason: String },
}

/// Returns the first packet and its length, or `None` if it is incomplete. An oversized message
/// needs only its beginning, so the length may exceed that of `bytes`.
pub(in crate::mqtt) fn parse(
    bytes: &[u8],
    version: Version,
    max_payload: usize,
) -> Result<Option<(Packet<'_>, usize)>, ClientError> {
    // The fixed header is a byte with type and flags, and the length of the body.
    let Some((&first_byte, rest)) = bytes.split_first() else { return Ok(None) };
    let Some((body_length, rest)) = split_variable_integer(rest) else {
        let is_incomplete = rest.len() < MAX_VARIABLE_INTEGER_BYTES;
        return if is_incomplete { Ok(None) } else { Err(malformed(&"its length")) };
    };
    let packet_type = first_byte >> 4;
    let fixed_header_length = bytes.len() - rest.len();
    let length = fixed_header_length + body_length;

    let is_oversized = body_length > max_payload + MAX_HEADER_BYTES;
    if is_oversized && packet_type != PUBLISH {
        return Err(malformed(&"its length"));
    }
    let needed = if is_oversized { MAX_HEADER_BYTES } else { body_length };
    let Some(body) = rest.get(..needed) else { return Ok(None) };

    let packet = match packet_type {
        PUBLISH => {
            let message = parse_publish(first_byte, body, body_length, version, max_payload);
            Packet::Message(message.ok_or_else(|| malformed(&"PUBLISH"))?)
        }
        // A broker without MQTT 5 refuses it in the format of 3.1.1.
        CONNACK if body_length == CONNACK_V3_BYTES => parse_control_v4(&bytes[..length])?,
        CONNACK | SUBACK | DISCONNECT if version == Version::V5 => {
            parse_control_v5(&bytes[..length])?
        }
        SUBACK => parse_control_v4(&bytes[..length])?,
        PUBREL => {
            let (packet_id, _) = split_u16(body).ok_or_else(|| malformed(&"PUBREL"))?;
            Packet::Released { packet_id }
        }
        UNSUBACK => Packet::Unsubscribed,
        _ => Packet::Other,
    };
    Ok(Some((packet, length)))
}

fn split_u16(bytes: &[u8]) -> Option<(u16, &[u8])> {
    let (number, rest) = bytes.split_first_chunk()?;
    Some((u16::from_be_bytes(*number), rest))
}

/// Splits off a variable byte integer (MQTT 5, 1.5.5). Each byte has seven bits of the value, the
/// lowest first, and its high bit announces another byte.
fn split_variable_integer(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let mut value = 0;
    for (index, byte) in bytes.iter().take(MAX_VARIABLE_INTEGER_BYTES).enumerate() {
        value |= usize::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return Some((value, &bytes[index + 1..]));
        }
    }
    None
}

/// Returns `None` if the packet is malformed. For an oversized one, `body` is only the beginning of
/// its `body_length` bytes.
fn parse_publish(
    first_byte: u8,
    body: &[u8],
    body_length: usize,
    version: Version,
    max_payload: usize,
) -> Option<Message<'_>> {
    let (topic_length, rest) = split_u16(body)?;
    let (topic, rest) = rest.split_at_checked(topic_length.into())?;
    let qos = (first_byte & QOS_BITS) >> 1;
    let (packet_id, rest) = match qos {
        0 => (NO_PACKET_ID, rest),
        1 | 2 => split_u16(rest)?,
        _ => return None,
    };
    let (properties_length, rest) = match version {
        Version::V3 => (0, rest),
        Version::V5 => split_variable_integer(rest)?,
    };

    let payload_start = body.len() - rest.len() + properties_length;
    let payload_size = body_length.checked_sub(payload_start)?;
    let payload = match body.get(payload_start..body_length) {
        Some(payload) if payload_size <= max_payload => Ok(payload),
        _ => Err(payload_size),
    };

    Some(Message {
        topic,
        payload,
        packet_id,
        is_exactly_once: qos == 2,
        is_duplicate: first_byte & DUP_FLAG != 0,
        is_retained: first_byte & RETAIN_FLAG != 0,
    })
}

fn malformed(what: &dyn std::fmt::Display) -> ClientError {
    ClientError::Unavailable(format!("the broker has sent a malformed packet: {what}"))
}

fn wrong_credentials() -> ClientError {
    let text = "the broker has refused the login: check the user name and password (--username, --password-file)";
    ClientError::Refused(text.into())
}

fn wrong_client_id() -> ClientError {
    ClientError::Refused("the broker has refused the client id: give another (--client-id)".into())
}

fn wrong_version() -> ClientError {
    ClientError::Version("the broker lacks this version of MQTT: see --mqtt-version".into())
}

fn unavailable(code: &dyn std::fmt::Debug) -> ClientError {
    ClientError::Unavailable(format!("the broker has refused the connection: {code:?}"))
}

fn parse_control_v4(bytes: &[u8]) -> Result<Packet<'static>, ClientError> {
    let packet = v4::Packet::read(&mut BytesMut::from(bytes), usize::MAX);
    match packet.map_err(|error| malformed(&error))? {
        v4::Packet::ConnAck(ack) => Ok(from_connack_v4(ack)),
        v4::Packet::SubAck(ack) => {
            let outcomes = ack.return_codes.into_iter().map(|code| match code {
                v4::SubscribeReasonCode::Success(qos) => {
                    SubscribeOutcome::Granted { qos: qos as u8 }
                }
                other => SubscribeOutcome::Refused { reason: format!("{other:?}") },
            });
            Ok(Packet::Subscribed { packet_id: ack.pkid, outcomes: outcomes.collect() })
        }
        _ => Ok(Packet::Other),
    }
}

fn from_connack_v4(ack: v4::ConnAck) -> Packet<'static> {
    use v4::ConnectReturnCode as Code;
    match ack.code {
        Code::Success => Packet::Connected(SessionTerms {
            has_session: ack.session_present,
            keep_alive: None,
            session_expiry: None,
        }),
        Code::BadUserNamePassword | Code::NotAuthorized => Packet::Closed(wrong_credentials()),
        Code::BadClientId => Packet::Closed(wrong_client_id()),
        Code::RefusedProtocolVersion => Packet::Closed(wrong_version()),
        other => Packet::Closed(unavailable(&other)),
    }
}

fn parse_control_v5(bytes: &[u8]) -> Result<Packet<'static>, ClientError> {
    let packet = v5::Packet::read(&mut BytesMut::from(bytes), None);
    match packet.map_err(|error| malformed(&error))? {
        v5::Packet::ConnAck(ack) => Ok(from_connack_v5(ack)),
        v5::Packet::SubAck(ack) => {
            let outcomes = ack.return_codes.into_iter().map(|code| match code {
                v5::SubscribeReasonCode::Success(qos) => {
                    SubscribeOutcome::Granted { qos: qos as u8 }
                }
                other => SubscribeOutcome::Refused { reason: format!("{other:?}") },
            });
            Ok(Packet::Subscribed { packet_id: ack.pkid, outcomes: outcomes.collect() })
        }
        v5::Packet::Disconnect(packet) => Ok(Packet::Closed(disconnected(packet.reason_code))),
        _ => Ok(Packet::Other),
    }
}

fn from_connack_v5(ack: v5::ConnAck) -> Packet<'static> {
    use v5::ConnectReturnCode as Code;
    match ack.code {
        Code::Success => Packet::Connected(session_terms_v5(ack)),
        Code::BadUserNamePassword | Code::NotAuthorized => Packet::Closed(wrong_credentials()),
        Code::ClientIdentifierNotValid => Packet::Closed(wrong_client_id()),
        Code::UnsupportedProtocolVersion => Packet::Closed(wrong_version()),
        other => Packet::Closed(unavailable(&other)),
    }
}

fn session_terms_v5(ack: v5::ConnAck) -> SessionTerms {
    let has_session = ack.session_present;
    let Some(properties) = ack.properties else {
        return SessionTerms { has_session, keep_alive: None, session_expiry: None };
    };

    let keep_alive = match properties.server_keep_alive {
        // Zero would turn the pings off, and they are how a dead connection is noticed.
        None | Some(0) => None,
        Some(seconds) => Some(Duration::from_secs(seconds.into())),
    };
    let session_expiry =
        properties.session_expiry_interval.filter(|seconds| *seconds != NEVER_EXPIRES);
    SessionTerms { has_session, keep_alive, session_expiry }
}

fn disconnected(reason: v5::DisconnectReasonCode) -> ClientError {
    match reason {
        v5::DisconnectReasonCode::NotAuthorized => ClientError::NotAuthorized,
        v5::DisconnectReasonCode::SessionTakenOver => ClientError::Unavailable(
            "another client has connected with the same id: give each its own (--client-id)".into(),
        ),
        other => {
            ClientError::Unavailable(format!("the broker has closed the connection: {other:?}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_read_as_rumqttc_writes_them() {
        for size in [0, 10, 11, 300_000] {
            let properties = v5::PublishProperties {
                content_type: Some("application/json".into()),
                ..Default::default()
            };
            let mut sent =
                v5::Publish::new("a/b", v5::QoS::AtLeastOnce, vec![7; size], Some(properties));
            sent.pkid = 258;
            sent.dup = true;
            let mut bytes = BytesMut::new();
            sent.write(&mut bytes).unwrap();
            assert!(parse(&bytes[..12], Version::V5, 10).unwrap().is_none());
            let begun = &bytes[..bytes.len().min(200_000)];
            let Ok(Some((Packet::Message(read), length))) = parse(begun, Version::V5, 10) else {
                panic!("{size}");
            };
            assert_eq!((read.topic, read.packet_id, length), (&b"a/b"[..], 258, bytes.len()));
            assert_eq!(read.payload, if size <= 10 { Ok(&sent.payload[..]) } else { Err(size) });
            assert!(read.is_duplicate && !read.is_retained);
        }
    }

    #[test]
    fn an_old_broker_refuses_version_5_in_its_own_format() {
        let read = parse(&[0x20, 2, 0, 1], Version::V5, 0);
        assert!(matches!(read, Ok(Some((Packet::Closed(ClientError::Version(_)), 4)))), "{read:?}");
    }
}
