//! Encodes the MQTT packets that a subscriber sends, mostly through rumqttc. Its `v4` is MQTT
//! 3.1.1, and `pkid` is its name for a packet id.

use bytes::BytesMut;
use {rumqttc_v4 as v4, rumqttc_v5 as v5};

use super::{ClientError, NO_PACKET_ID, Packet};
use crate::mqtt::Version;
use crate::mqtt::history::RECEIVE_MAXIMUM;

/// The keep-alive interval that we propose. With MQTT 5 the broker may set another.
pub(super) const KEEP_ALIVE_SECONDS: u16 = 30;

/// The session expiry interval that MQTT 5 takes as unlimited.
pub(super) const NEVER_EXPIRES: u32 = u32::MAX;

// These whole packets are the same in both versions.
pub(super) const PINGREQ: [u8; 2] = [0xc0, 0];
pub(super) const DISCONNECT: [u8; 2] = [0xe0, 0];

// These are the first bytes of the acknowledgements: one for QoS 1, and two steps for QoS 2.
const PUBACK: u8 = 0x40;
const PUBREC: u8 = 0x50;
const PUBCOMP: u8 = 0x70;

/// The identity of a client. It has no `Debug`, since it holds credentials.
pub(in crate::mqtt) struct Login {
    pub client_id: String,
    pub username: Option<String>,
    pub password: Option<String>,
    /// Whether the session outlives the connection.
    pub is_persistent: bool,
}

/// The packet that answers one of the broker's, if that needs an answer.
pub(super) fn acknowledgement(packet: &Packet<'_>) -> Option<[u8; 4]> {
    let (kind, packet_id) = match packet {
        Packet::Message(message) if message.is_exactly_once => (PUBREC, message.packet_id),
        Packet::Message(message) if message.packet_id != NO_PACKET_ID => {
            (PUBACK, message.packet_id)
        }
        Packet::Released { packet_id } => (PUBCOMP, *packet_id),
        _ => return None,
    };
    let [high, low] = packet_id.to_be_bytes();
    let body_length = 2;
    Some([kind, body_length, high, low])
}

pub(super) fn connect(version: Version, login: &Login) -> Result<BytesMut, ClientError> {
    match version {
        Version::V3 => encode_v4(connect_v4(login)),
        Version::V5 => encode_v5(connect_v5(login)),
    }
}

fn connect_v4(login: &Login) -> v4::Packet {
    let auth = match (login.username.clone(), login.password.clone()) {
        (None, None) => v4::ConnectAuth::None,
        (Some(username), None) => v4::ConnectAuth::Username { username },
        // Version 3.1.1 allows no password without a user name, so that is sent empty.
        (username, Some(password)) => v4::ConnectAuth::UsernamePassword {
            username: username.unwrap_or_default(),
            password: password.into(),
        },
    };
    v4::Packet::Connect(v4::Connect {
        keep_alive: KEEP_ALIVE_SECONDS,
        client_id: login.client_id.clone(),
        clean_session: !login.is_persistent,
        last_will: None,
        auth,
    })
}

fn connect_v5(login: &Login) -> v5::Packet {
    let auth = match (login.username.clone(), login.password.clone()) {
        (None, None) => v5::ConnectAuth::None,
        (Some(username), None) => v5::ConnectAuth::Username { username },
        (None, Some(password)) => v5::ConnectAuth::Password { password: password.into() },
        (Some(username), Some(password)) => {
            v5::ConnectAuth::UsernamePassword { username, password: password.into() }
        }
    };

    // There is no Maximum Packet Size: the broker would drop larger messages, and they would not be
    // counted.
    let properties = v5::ConnectProperties {
        session_expiry_interval: login.is_persistent.then_some(NEVER_EXPIRES),
        receive_maximum: Some(RECEIVE_MAXIMUM),
        ..v5::ConnectProperties::new()
    };
    let connect = v5::Connect {
        keep_alive: KEEP_ALIVE_SECONDS,
        client_id: login.client_id.clone(),
        clean_start: !login.is_persistent,
        properties: Some(properties),
    };
    let last_will = None;
    v5::Packet::Connect(connect, last_will, auth)
}

pub(super) fn subscribe(
    version: Version,
    pkid: u16,
    filter: &str,
) -> Result<BytesMut, ClientError> {
    let qos = v4::QoS::AtLeastOnce;
    match version {
        Version::V3 => {
            let filters = vec![v4::SubscribeFilter::new(filter.to_owned(), qos)];
            encode_v4(v4::Packet::Subscribe(v4::Subscribe { pkid, filters }))
        }
        Version::V5 => {
            let filters = vec![v5::SubscribeFilter {
                // Each connection subscribes again, but a session needs retained messages only
                // once.
                retain_forward_rule: v5::RetainForwardRule::OnNewSubscribe,
                ..v5::SubscribeFilter::new(filter.to_owned(), qos)
            }];
            encode_v5(v5::Packet::Subscribe(v5::Subscribe { pkid, filters, properties: None }))
        }
    }
}

pub(super) fn unsubscribe(
    version: Version,
    pkid: u16,
    filter: &str,
) -> Result<BytesMut, ClientError> {
    let filters = vec![filter.to_owned()];
    match version {
        Version::V3 => {
            encode_v4(v4::Packet::Unsubscribe(v4::Unsubscribe { pkid, topics: filters }))
        }
        Version::V5 => {
            encode_v5(v5::Packet::Unsubscribe(v5::Unsubscribe { pkid, filters, properties: None }))
        }
    }
}

pub(super) fn publish(
    version: Version,
    topic: &str,
    payload: Vec<u8>,
) -> Result<BytesMut, ClientError> {
    let qos = v4::QoS::AtMostOnce;
    match version {
        Version::V3 => encode_v4(v4::Packet::Publish(v4::Publish::new(topic, qos, payload))),
        Version::V5 => encode_v5(v5::Packet::Publish(v5::Publish::new(topic, qos, payload, None))),
    }
}

fn encode_v4(packet: v4::Packet) -> Result<BytesMut, ClientError> {
    let mut out = BytesMut::new();
    packet.write(&mut out, usize::MAX).map_err(|error| invalid(&error))?;
    Ok(out)
}

fn encode_v5(packet: v5::Packet) -> Result<BytesMut, ClientError> {
    let mut out = BytesMut::new();
    packet.write(&mut out, None).map_err(|error| invalid(&error))?;
    Ok(out)
}

fn invalid(error: &dyn std::error::Error) -> ClientError {
    ClientError::Refused(format!("MQTT does not allow this client id, user or filter: {error}"))
}
