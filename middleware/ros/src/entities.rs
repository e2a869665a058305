//! The message on `ros_discovery_info`, in which a participant lists its nodes and their endpoints.
//!
//! The message names each entity by a *GID*, which is its GUID padded with zeros. The length of a
//! GID has changed between releases of ROS 2, so the message has two layouts.

use std::sync::{Arc, LazyLock};

use serde_json::json;
use tidewire_bus::{Guid, RawTopic};
use tidewire_idl::{Encoding, TypeHandle, TypeRegistry, Value};
use tidewire_qos::names::ROS_GRAPH;
use tidewire_qos::{Durability, Qos};

const TYPE_NAME: &str = "rmw_dds_common::msg::dds_::ParticipantEntitiesInfo_";

/// The bundled definition of the message, which has the newer layout.
const IDL_FILE: &str = "rmw_dds_common.idl";

/// The entity id of a participant (RTPS 2.5, 9.3.1.3).
const PARTICIPANT_ENTITY_ID: [u8; 4] = [0, 0, 1, 0xc1];

/// The message's type in each layout, in the order of [`GidLayout::ALL`].
static MESSAGE_TYPES: LazyLock<Vec<TypeHandle>> =
    LazyLock::new(|| GidLayout::ALL.into_iter().filter_map(GidLayout::parse_type).collect());

#[derive(Clone, Copy)]
pub enum GidLayout {
    SinceIron,
    UntilHumble,
}

impl GidLayout {
    pub const ALL: [Self; 2] = [Self::SinceIron, Self::UntilHumble];

    fn gid_bytes(self) -> usize {
        match self {
            Self::SinceIron => 16,
            Self::UntilHumble => 24,
        }
    }

    fn parse_type(self) -> Option<TypeHandle> {
        let (_, idl) = tidewire_types::ROS2_IDL.iter().find(|(name, _)| *name == IDL_FILE)?;
        let idl = idl.replace("data[16]", &format!("data[{}]", self.gid_bytes()));

        let mut types = TypeRegistry::new();
        types.add_str(IDL_FILE, &idl).ok()?;
        types.get(TYPE_NAME)
    }

    fn encode_gid(self, guid: &[u8]) -> serde_json::Value {
        let mut data = guid.to_vec();
        data.resize(self.gid_bytes(), 0);
        json!({ "data": data })
    }
}

/// A node as a participant has listed it.
#[derive(Debug, PartialEq)]
pub struct ListedNode {
    /// The node's name with its namespace, such as `/arm/driver`.
    pub node: Arc<str>,
    pub participant: Guid,
    pub endpoints: Vec<Guid>,
}

/// The topic of these messages, and its QoS.
pub fn topic() -> (RawTopic, Qos) {
    let qos = Qos { durability: Durability::TransientLocal, ..Qos::reliable() };
    (RawTopic::new(ROS_GRAPH, TYPE_NAME, false), qos)
}

/// A node of our own, in the root namespace.
#[derive(Clone, Debug, Default)]
pub struct NodeEntry {
    /// The node's name, which has only letters, digits and `_`.
    pub name: String,
    pub writers: Vec<Guid>,
    pub readers: Vec<Guid>,
}

/// Encodes the message of the participant with this GUID prefix.
pub fn encode(layout: GidLayout, prefix: [u8; 12], nodes: &[NodeEntry]) -> Option<Vec<u8>> {
    let mut entries = Vec::new();
    for node in nodes {
        let writers: Vec<_> = node.writers.iter().map(|guid| layout.encode_gid(&guid.0)).collect();
        let readers: Vec<_> = node.readers.iter().map(|guid| layout.encode_gid(&guid.0)).collect();
        entries.push(json!({
            "node_namespace": "/",
            "node_name": node.name,
            "reader_gid_seq": readers,
            "writer_gid_seq": writers,
        }));
    }
    let participant = layout.encode_gid(&[&prefix[..], &PARTICIPANT_ENTITY_ID].concat());
    let message = json!({ "gid": participant, "node_entities_info_seq": entries });

    let ty = MESSAGE_TYPES.get(layout as usize)?;
    let value = Value::from_json(ty, &message).ok()?;
    tidewire_idl::encode(ty, &value, Encoding::XCDR1).ok()
}

/// The nodes in a message of either layout; `None` if it is malformed.
pub fn decode(payload: &[u8]) -> Option<Vec<ListedNode>> {
    // Trying both is safe, since the wrong layout never fits to the end of the payload.
    let message = MESSAGE_TYPES.iter().find_map(|ty| tidewire_idl::decode(ty, payload).ok())?;
    let participant = decode_gid(message.get("gid")?)?;
    let Value::Sequence(nodes) = message.get("node_entities_info_seq")? else { return None };
    nodes.iter().map(|entry| decode_node(participant, entry)).collect()
}

fn decode_node(participant: Guid, entry: &Value) -> Option<ListedNode> {
    let namespace = entry.get("node_namespace")?.as_str()?.trim_end_matches('/');
    let name = entry.get("node_name")?.as_str()?;

    let mut endpoints = decode_gids(entry.get("writer_gid_seq")?)?;
    endpoints.extend(decode_gids(entry.get("reader_gid_seq")?)?);
    Some(ListedNode { node: format!("{namespace}/{name}").into(), participant, endpoints })
}

fn decode_gids(value: &Value) -> Option<Vec<Guid>> {
    let Value::Sequence(gids) = value else { return None };
    gids.iter().map(decode_gid).collect()
}

fn decode_gid(value: &Value) -> Option<Guid> {
    let Value::Bytes(bytes) = value.get("data")? else { return None };
    bytes.first_chunk().copied().map(Guid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_lengths_of_a_gid_are_understood() {
        for layout in GidLayout::ALL {
            let talker =
                NodeEntry { name: "talker".into(), writers: vec![Guid([2; 16])], readers: vec![] };
            let nodes = decode(&encode(layout, [1; 12], &[talker]).unwrap()).unwrap();
            assert_eq!((&*nodes[0].node, nodes[0].participant.prefix()), ("/talker", [1; 12]));
            assert_eq!(nodes[0].endpoints, [Guid([2; 16])]);
        }
    }

    #[test]
    fn a_node_has_its_namespace_and_its_readers() {
        let gid = |n: u8| json!({ "data": vec![n; 16] });
        let message = json!({ "gid": gid(1), "node_entities_info_seq": [
            { "node_namespace": "/arm", "node_name": "driver", "reader_gid_seq": [gid(3)], "writer_gid_seq": [] },
        ]});
        let value = Value::from_json(&MESSAGE_TYPES[0], &message).unwrap();
        let nodes =
            decode(&tidewire_idl::encode(&MESSAGE_TYPES[0], &value, Encoding::XCDR1).unwrap())
                .unwrap();
        assert_eq!(
            (&*nodes[0].node, &nodes[0].endpoints[..]),
            ("/arm/driver", &[Guid([3; 16])][..])
        );
    }

    #[test]
    fn a_participant_without_nodes_is_no_error() {
        for length in GidLayout::ALL.map(GidLayout::gid_bytes) {
            let empty = [&[0, 1, 0, 0][..], &[7; 16], &vec![0; length - 12]].concat();
            assert_eq!(decode(&empty), Some(Vec::new()));
        }
        assert_eq!(decode(b"\0\x01\0\0short"), None);
    }
}
