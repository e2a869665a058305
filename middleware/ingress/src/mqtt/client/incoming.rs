//! Decodes the packets that a subscriber receives. Messages are not copied.

use std::time::Duration;

use bytes::BytesMut;
use {rumqttc_v4 as v4, rumqttc_v5 as v5};

use super::ClientError;
use crate::mqtt::Version;

/// The limit for a packet apart from its payload: the longest topic, and as much for properties.
const MAX_HEADER_BYTES: usize = 128 << 10;

const CONNACK: u8 = 2;
const PUBLISH: u8 = 3;
const PUBREL: u8 = 6;
const SUBACK: u8 = 9;
const UNSUBACK: u8 = 11;
const DISCONNECT: u8 = 14;

#[derive(Debug)]
pub(in crate::mqtt) struct Message<'a> {
    pub topic: &'a [u8],
    /// Its length instead, if it is too large.
    pub payload: Result<&'a [u8], usize>,
    /// 0 with QoS 0.
    pub packet_id: u16,
    /// Whether it has QoS 2, which a session can hold from the program that had it before.
    pub is_exactly_once: bool,
    pub is_duplicate: bool,
    pub is_retained: bool,
}

#[derive(Debug)]
pub(in crate::mqtt) enum Packet<'a> {
    Connected {
        has_session: bool,
        keep_alive: Option<Duration>,
        /// The seconds for which the broker keeps the session, if it limits them.
        session_expiry: Option<u32>,
    },
    Message(Message<'a>),
    /// The second step of a message with QoS 2, with its packet id.
    Released(u16),
    /// The packet id of a SUBSCRIBE, and for each filter the granted QoS or why it was refused.
    Subscribed(u16, Vec<Result<u8, String>>),
    Unsubscribed,
    /// The broker refuses or ends the connection.
    Closed(ClientError),
    Other,
}

/// The first packet and its length; `None` if it is incomplete. An oversized message needs only its beginning, so the length may
/// exceed that of `bytes`.
pub(in crate::mqtt) fn parse(
    bytes: &[u8],
    version: Version,
    max_payload: usize,
) -> Result<Option<(Packet<'_>, usize)>, ClientError> {
    let Some((&first, rest)) = bytes.split_first() else { return Ok(None) };
    let Some((length, rest)) = variable_integer(rest) else {
        return if rest.len() < 4 { Ok(None) } else { Err(malformed(&"its length")) };
    };
    let (kind, end) = (first >> 4, bytes.len() - rest.len() + length);
    let is_oversized = length > max_payload + MAX_HEADER_BYTES;
    if is_oversized && kind != PUBLISH {
        return Err(malformed(&"its length"));
    }
    let Some(body) = rest.get(..if is_oversized { MAX_HEADER_BYTES } else { length }) else {
        return Ok(None);
    };
    let packet = match kind {
        PUBLISH => {
            let message = message(first, body, length, version, max_payload);
            Packet::Message(message.ok_or_else(|| malformed(&"PUBLISH"))?)
        }
        // A broker without MQTT 5 refuses it in the format of 3.1.1.
        CONNACK if length == 2 => control_v4(&bytes[..end])?,
        CONNACK | SUBACK | DISCONNECT if version == Version::V5 => control_v5(&bytes[..end])?,
        SUBACK => control_v4(&bytes[..end])?,
        PUBREL => {
            let packet_id = body.first_chunk().ok_or_else(|| malformed(&"PUBREL"))?;
            Packet::Released(u16::from_be_bytes(*packet_id))
        }
        UNSUBACK => Packet::Unsubscribed,
        _ => Packet::Other,
    };
    Ok(Some((packet, end)))
}

fn malformed(what: &dyn std::fmt::Display) -> ClientError {
    ClientError::Unavailable(format!("the broker has sent a malformed packet: {what}"))
}

/// MQTT 5, 1.5.5.
fn variable_integer(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let (digits, rest) = bytes.split_at(bytes.iter().take(4).position(|byte| *byte < 0x80)? + 1);
    Some((digits.iter().rev().fold(0, |value, digit| value << 7 | usize::from(digit & 0x7f)), rest))
}

/// `body` is the packet after its fixed header, or the beginning of its `length` bytes.
fn message(
    first: u8,
    body: &[u8],
    length: usize,
    version: Version,
    max_payload: usize,
) -> Option<Message<'_>> {
    let (topic_length, rest) = body.split_first_chunk()?;
    let (topic, rest) = rest.split_at_checked(u16::from_be_bytes(*topic_length).into())?;
    let qos = first >> 1 & 3;
    let (packet_id, rest) = match qos {
        0 => (0, rest),
        1 | 2 => rest.split_first_chunk().map(|(id, rest)| (u16::from_be_bytes(*id), rest))?,
        _ => return None,
    };
    let (properties, rest) = match version {
        Version::V3 => (0, rest),
        Version::V5 => variable_integer(rest)?,
    };
    let size = (length - (body.len() - rest.len())).checked_sub(properties)?;
    let payload = rest.get(properties..).filter(|it| it.len() == size && size <= max_payload);
    let (is_duplicate, is_retained) = (first & 8 != 0, first & 1 != 0);
    Some(Message {
        topic,
        payload: payload.ok_or(size),
        packet_id,
        is_exactly_once: qos == 2,
        is_duplicate,
        is_retained,
    })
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

fn control_v4(bytes: &[u8]) -> Result<Packet<'static>, ClientError> {
    use v4::ConnectReturnCode as Code;
    let packet = v4::Packet::read(&mut BytesMut::from(bytes), usize::MAX);
    Ok(match packet.map_err(|error| malformed(&error))? {
        v4::Packet::ConnAck(ack) => match ack.code {
            Code::Success => Packet::Connected {
                has_session: ack.session_present,
                keep_alive: None,
                session_expiry: None,
            },
            Code::BadUserNamePassword | Code::NotAuthorized => Packet::Closed(wrong_credentials()),
            Code::BadClientId => Packet::Closed(wrong_client_id()),
            Code::RefusedProtocolVersion => Packet::Closed(wrong_version()),
            other => Packet::Closed(unavailable(&other)),
        },
        v4::Packet::SubAck(ack) => {
            let granted = ack.return_codes.into_iter().map(|code| match code {
                v4::SubscribeReasonCode::Success(qos) => Ok(qos as u8),
                other => Err(format!("{other:?}")),
            });
            Packet::Subscribed(ack.pkid, granted.collect())
        }
        _ => Packet::Other,
    })
}

fn control_v5(bytes: &[u8]) -> Result<Packet<'static>, ClientError> {
    use v5::ConnectReturnCode as Code;
    let packet = v5::Packet::read(&mut BytesMut::from(bytes), None);
    Ok(match packet.map_err(|error| malformed(&error))? {
        v5::Packet::ConnAck(ack) => match ack.code {
            Code::Success => {
                let session_expiry =
                    ack.properties.as_ref().and_then(|it| it.session_expiry_interval);
                let session_expiry = session_expiry.filter(|seconds| *seconds != u32::MAX);
                let seconds = ack.properties.and_then(|it| it.server_keep_alive);
                let keep_alive =
                    seconds.filter(|it| *it > 0).map(|it| Duration::from_secs(it.into()));
                Packet::Connected { has_session: ack.session_present, keep_alive, session_expiry }
            }
            Code::BadUserNamePassword | Code::NotAuthorized => Packet::Closed(wrong_credentials()),
            Code::ClientIdentifierNotValid => Packet::Closed(wrong_client_id()),
            Code::UnsupportedProtocolVersion => Packet::Closed(wrong_version()),
            other => Packet::Closed(unavailable(&other)),
        },
        v5::Packet::SubAck(ack) => {
            let granted = ack.return_codes.into_iter().map(|code| match code {
                v5::SubscribeReasonCode::Success(qos) => Ok(qos as u8),
                other => Err(format!("{other:?}")),
            });
            Packet::Subscribed(ack.pkid, granted.collect())
        }
        v5::Packet::Disconnect(packet)
            if packet.reason_code == v5::DisconnectReasonCode::NotAuthorized =>
        {
            Packet::Closed(ClientError::NotAuthorized)
        }
        v5::Packet::Disconnect(packet) => {
            Packet::Closed(ClientError::Unavailable(match packet.reason_code {
                v5::DisconnectReasonCode::SessionTakenOver => {
                    "another client has connected with the same id: give each its own (--client-id)"
                        .into()
                }
                other => format!("the broker has closed the connection: {other:?}"),
            }))
        }
        _ => Packet::Other,
    })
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
            (sent.pkid, sent.dup) = (258, true);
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
