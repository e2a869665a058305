//! The message on `ros_discovery_info`, in which a participant lists its nodes and their endpoints.

use std::sync::{Arc, LazyLock};

use serde_json::json;
use tidewire_bus::{Guid, RawTopic};
use tidewire_idl::{Encoding, TypeHandle, TypeRegistry, Value};
use tidewire_qos::names::ROS_GRAPH;
use tidewire_qos::{Durability, Qos};

const TYPE: &str = "rmw_dds_common::msg::dds_::ParticipantEntitiesInfo_";

/// Bytes of a GID: since Iron, and until Humble.
pub const GID_BYTES: [usize; 2] = [16, 24];

/// The type for each of them.
pub static FORMS: LazyLock<Vec<TypeHandle>> = LazyLock::new(|| {
    let text = tidewire_types::ROS2_IDL.iter().find(|(name, _)| *name == "rmw_dds_common.idl");
    let text = text.map_or("", |(_, text)| text);
    let of = |length| {
        let mut types = TypeRegistry::new();
        types
            .add_str("rmw_dds_common.idl", &text.replace("data[16]", &format!("data[{length}]")))
            .ok()?;
        types.get(TYPE)
    };
    GID_BYTES.into_iter().filter_map(of).collect()
});

#[derive(Debug, PartialEq)]
pub struct Entities {
    /// With its namespace: `/arm/driver`.
    pub node: Arc<str>,
    pub participant: Guid,
    pub endpoints: Vec<Guid>,
}

pub fn topic() -> (RawTopic, Qos) {
    (
        RawTopic::new(ROS_GRAPH, TYPE, false),
        Qos { durability: Durability::TransientLocal, ..Qos::reliable() },
    )
}

/// A node of our own, in the root namespace.
#[derive(Clone, Debug, Default)]
pub struct NodeEntry {
    /// It has letters, digits and `_`.
    pub name: String,
    pub writers: Vec<Guid>,
    pub readers: Vec<Guid>,
}

/// A participant with its nodes. `form` is an index of [`FORMS`].
pub fn encode(form: usize, prefix: [u8; 12], nodes: &[NodeEntry]) -> Option<Vec<u8>> {
    let gid = |guid: &[u8]| json!({ "data": ([guid, &[0; 8]].concat()[..GID_BYTES[form]]) });
    let mut entries = Vec::new();
    for node in nodes {
        let writers: Vec<_> = node.writers.iter().map(|writer| gid(&writer.0)).collect();
        let readers: Vec<_> = node.readers.iter().map(|reader| gid(&reader.0)).collect();
        entries.push(json!({
            "node_namespace": "/", "node_name": node.name, "reader_gid_seq": readers, "writer_gid_seq": writers,
        }));
    }
    // The entity id of a participant (RTPS 2.5, 9.3.1.3).
    let participant = gid(&[&prefix[..], &[0, 0, 1, 0xc1]].concat());
    let message = json!({ "gid": participant, "node_entities_info_seq": entries });
    let ty = FORMS.get(form)?;
    tidewire_idl::encode(ty, &Value::from_json(ty, &message).ok()?, Encoding::XCDR1).ok()
}

/// The wrong form never fits to the end.
pub fn decode(payload: &[u8]) -> Option<Vec<Entities>> {
    let value = FORMS.iter().find_map(|form| tidewire_idl::decode(form, payload).ok())?;
    let participant = gid(value.get("gid")?)?;
    let Value::Sequence(nodes) = value.get("node_entities_info_seq")? else { return None };
    nodes.iter().map(|entry| node(participant, entry)).collect()
}

fn node(participant: Guid, entry: &Value) -> Option<Entities> {
    let space = entry.get("node_namespace")?.as_str()?.trim_end_matches('/');
    let node = format!("{space}/{}", entry.get("node_name")?.as_str()?).into();
    let gids = |member: &str| match entry.get(member)? {
        Value::Sequence(gids) => gids.iter().map(gid).collect::<Option<Vec<_>>>(),
        _ => None,
    };
    let endpoints = [gids("writer_gid_seq")?, gids("reader_gid_seq")?].concat();
    Some(Entities { node, participant, endpoints })
}

fn gid(value: &Value) -> Option<Guid> {
    let Value::Bytes(bytes) = value.get("data")? else { return None };
    Some(Guid(bytes.get(..16)?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_lengths_of_a_gid_are_understood() {
        for form in 0..GID_BYTES.len() {
            let talker =
                NodeEntry { name: "talker".into(), writers: vec![Guid([2; 16])], readers: vec![] };
            let nodes = decode(&encode(form, [1; 12], &[talker]).unwrap()).unwrap();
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
        let value = Value::from_json(&FORMS[0], &message).unwrap();
        let nodes =
            decode(&tidewire_idl::encode(&FORMS[0], &value, Encoding::XCDR1).unwrap()).unwrap();
        assert_eq!(
            (&*nodes[0].node, &nodes[0].endpoints[..]),
            ("/arm/driver", &[Guid([3; 16])][..])
        );
    }

    #[test]
    fn a_participant_without_nodes_is_no_error() {
        for length in GID_BYTES {
            let empty = [&[0, 1, 0, 0][..], &[7; 16], &vec![0; length - 12]].concat();
            assert_eq!(decode(&empty), Some(Vec::new()));
        }
        assert_eq!(decode(b"\0\x01\0\0short"), None);
    }
}
