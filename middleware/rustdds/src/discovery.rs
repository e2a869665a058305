//! Converts RustDDS's discovery events into the [`DdsEvent`]s that all backends of the bus share.
//!
//! RustDDS also reports the *built-in* endpoints, which carry discovery itself. Their events are
//! dropped here.

use std::sync::Arc;

use rustdds::{DomainParticipantStatusEvent as Status, EndpointDescription, GUID};
use tidewire_idl::Guid;
use tidewire_transport::dds::{DdsEvent, RemoteEndpoint, RemoteParticipant};

use crate::qos::{EndpointRole, from_policies};

/// The bits of an entity kind that mark it as built-in or vendor-specific (RTPS 2.5, 9.3.1.2).
const NOT_USER_DEFINED: u8 = 0xc0;

pub(crate) fn to_guid(guid: GUID) -> Guid {
    Guid(guid.to_bytes())
}

fn to_endpoint(description: EndpointDescription, role: EndpointRole) -> RemoteEndpoint {
    let mut qos = from_policies(&description.qos, role);
    // Partition, topic and group data are not read by RustDDS 0.15.1.
    qos.user_data = octets(&description.user_data);
    RemoteEndpoint {
        guid: to_guid(description.guid),
        topic: description.topic_name,
        type_name: description.type_name,
        type_hash: None,
        qos,
    }
}

/// Decodes an octet sequence that RustDDS passes on raw: length, bytes, and padding to a multiple
/// of four (RTPS 2.5, 9.4.2.11). The byte order is unknown, but only one makes the length fit. If
/// neither does, it is not an octet sequence.
fn octets(parameter: &[u8]) -> Vec<u8> {
    let Some((length_bytes, rest)) = parameter.split_first_chunk::<4>() else { return Vec::new() };
    for length in [u32::from_le_bytes(*length_bytes), u32::from_be_bytes(*length_bytes)] {
        if let Some((octets, padding)) = rest.split_at_checked(length as usize)
            && padding.len() < 4
        {
            return octets.to_vec();
        }
    }
    Vec::new()
}

/// Whether an endpoint belongs to DDS itself, and not to an application.
pub(crate) fn is_builtin(guid: &Guid) -> bool {
    let [.., entity_kind] = guid.0;
    entity_kind & NOT_USER_DEFINED != 0
}

/// Converts a status event, or returns `None` if it is of no interest outside RustDDS.
pub(crate) fn to_event(status: Status) -> Option<DdsEvent> {
    convert(status).filter(|event| !concerns_builtin(event))
}

fn concerns_builtin(event: &DdsEvent) -> bool {
    match event {
        DdsEvent::ReaderFound(endpoint) | DdsEvent::WriterFound(endpoint) => {
            is_builtin(&endpoint.guid)
        }
        DdsEvent::EndpointLost(guid) => is_builtin(guid),
        DdsEvent::Matched { local, .. } | DdsEvent::Incompatible { local, .. } => is_builtin(local),
        _ => false,
    }
}

fn convert(status: Status) -> Option<DdsEvent> {
    Some(match status {
        Status::ParticipantDiscovered { dpd: found } => {
            DdsEvent::ParticipantFound(RemoteParticipant {
                prefix: to_guid(found.guid).prefix(),
                name: found.entity_name.filter(|name| !name.is_empty()).map(Arc::from),
                vendor: found.vendor_id.vendor_id,
            })
        }
        Status::ParticipantLost { id, .. } => {
            let participant = GUID { prefix: id, ..GUID::GUID_UNKNOWN };
            DdsEvent::ParticipantLost(to_guid(participant).prefix())
        }
        Status::ReaderDetected { reader } => {
            DdsEvent::ReaderFound(to_endpoint(reader, EndpointRole::Reader))
        }
        Status::WriterDetected { writer } => {
            DdsEvent::WriterFound(to_endpoint(writer, EndpointRole::Writer))
        }
        Status::ReaderLost { guid: id, .. } | Status::WriterLost { guid: id, .. } => {
            DdsEvent::EndpointLost(to_guid(id))
        }
        Status::RemoteReaderMatched { local_writer: local, remote_reader: remote }
        | Status::RemoteWriterMatched { local_reader: local, remote_writer: remote } => {
            DdsEvent::Matched { local: to_guid(local), remote: to_guid(remote) }
        }
        Status::RemoteReaderQosIncompatible {
            local_writer: local,
            remote_reader: remote,
            requested_qos,
            offered_qos,
        }
        | Status::RemoteWriterQosIncompatible {
            local_reader: local,
            remote_writer: remote,
            requested_qos,
            offered_qos,
        } => DdsEvent::Incompatible {
            local: to_guid(local),
            remote: to_guid(remote),
            offered: Box::new(from_policies(&offered_qos, EndpointRole::Writer)),
            requested: Box::new(from_policies(&requested_qos, EndpointRole::Reader)),
        },
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::octets;

    #[test]
    fn octets_are_read_in_either_byte_order_without_their_padding() {
        assert_eq!(octets(b"\x05\0\0\0hello\0\0\0"), b"hello");
        assert_eq!(octets(b"\0\0\0\x04four"), b"four");
        for none in [&b""[..], b"\x01\0", b"\0\0\0\0", b"\x09\0\0\0short"] {
            assert_eq!(octets(none), b"");
        }
    }
}
