//! Encodes the packets that a subscriber sends.

use bytes::BytesMut;
use {rumqttc_v4 as v4, rumqttc_v5 as v5};

use super::{ClientError, Packet};
use crate::mqtt::Version;
use crate::mqtt::history::WINDOW;

pub(super) const KEEP_ALIVE_SECONDS: u16 = 30;

/// The same in both versions.
pub(super) const PINGREQ: [u8; 2] = [0xc0, 0];
pub(super) const DISCONNECT: [u8; 2] = [0xe0, 0];

const PUBACK: u8 = 0x40;
const PUBREC: u8 = 0x50;
const PUBCOMP: u8 = 0x70;

/// It has no `Debug`, since it holds credentials.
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
        Packet::Message(message) if message.packet_id != 0 => (PUBACK, message.packet_id),
        Packet::Released(packet_id) => (PUBCOMP, *packet_id),
        _ => return None,
    };
    let [high, low] = packet_id.to_be_bytes();
    Some([kind, 2, high, low])
}

/// A persistent session is asked never to expire.
pub(super) fn connect(version: Version, login: &Login) -> Result<BytesMut, ClientError> {
    let (keep_alive, client_id) = (KEEP_ALIVE_SECONDS, login.client_id.clone());
    let credentials = (login.username.clone(), login.password.clone().map(Into::into));
    if version == Version::V3 {
        let auth = match credentials {
            (None, None) => v4::ConnectAuth::None,
            (Some(username), None) => v4::ConnectAuth::Username { username },
            (username, Some(password)) => v4::ConnectAuth::UsernamePassword {
                username: username.unwrap_or_default(),
                password,
            },
        };
        let connect = v4::Connect {
            keep_alive,
            client_id,
            clean_session: !login.is_persistent,
            last_will: None,
            auth,
        };
        return encode_v4([v4::Packet::Connect(connect)]);
    }
    let auth = match credentials {
        (None, None) => v5::ConnectAuth::None,
        (Some(username), None) => v5::ConnectAuth::Username { username },
        (None, Some(password)) => v5::ConnectAuth::Password { password },
        (Some(username), Some(password)) => {
            v5::ConnectAuth::UsernamePassword { username, password }
        }
    };
    // No Maximum Packet Size: the broker would drop larger messages, and they would not be counted.
    let properties = Some(v5::ConnectProperties {
        session_expiry_interval: login.is_persistent.then_some(u32::MAX),
        receive_maximum: Some(WINDOW),
        ..v5::ConnectProperties::new()
    });
    let connect =
        v5::Connect { keep_alive, client_id, clean_start: !login.is_persistent, properties };
    encode_v5([v5::Packet::Connect(connect, None, auth)])
}

pub(super) fn subscribe(
    version: Version,
    pkid: u16,
    filter: &str,
) -> Result<BytesMut, ClientError> {
    let qos = v4::QoS::AtLeastOnce;
    if version == Version::V3 {
        let filters = vec![v4::SubscribeFilter::new(filter.to_owned(), qos)];
        return encode_v4([v4::Packet::Subscribe(v4::Subscribe { pkid, filters })]);
    }
    let filters = vec![v5::SubscribeFilter {
        retain_forward_rule: v5::RetainForwardRule::OnNewSubscribe,
        ..v5::SubscribeFilter::new(filter.to_owned(), qos)
    }];
    encode_v5([v5::Packet::Subscribe(v5::Subscribe { pkid, filters, properties: None })])
}

pub(super) fn unsubscribe(
    version: Version,
    pkid: u16,
    filter: &str,
) -> Result<BytesMut, ClientError> {
    let filters = vec![filter.to_owned()];
    match version {
        Version::V3 => {
            encode_v4([v4::Packet::Unsubscribe(v4::Unsubscribe { pkid, topics: filters })])
        }
        Version::V5 => encode_v5([v5::Packet::Unsubscribe(v5::Unsubscribe {
            pkid,
            filters,
            properties: None,
        })]),
    }
}

pub(super) fn publish(
    version: Version,
    topic: &str,
    payload: Vec<u8>,
) -> Result<BytesMut, ClientError> {
    let qos = v4::QoS::AtMostOnce;
    match version {
        Version::V3 => encode_v4([v4::Packet::Publish(v4::Publish::new(topic, qos, payload))]),
        Version::V5 => {
            encode_v5([v5::Packet::Publish(v5::Publish::new(topic, qos, payload, None))])
        }
    }
}

fn encode_v4(packets: impl IntoIterator<Item = v4::Packet>) -> Result<BytesMut, ClientError> {
    let mut out = BytesMut::new();
    for packet in packets {
        packet.write(&mut out, usize::MAX).map_err(|error| invalid(&error))?;
    }
    Ok(out)
}

fn encode_v5(packets: impl IntoIterator<Item = v5::Packet>) -> Result<BytesMut, ClientError> {
    let mut out = BytesMut::new();
    for packet in packets {
        packet.write(&mut out, None).map_err(|error| invalid(&error))?;
    }
    Ok(out)
}

fn invalid(error: &dyn std::error::Error) -> ClientError {
    ClientError::Refused(format!("MQTT does not allow this client id, user or filter: {error}"))
}
