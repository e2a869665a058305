//! A client of the service `~/get_type_description`, which nodes offer since Iron.

use std::error::Error;
use std::time::{Duration, Instant};

use serde_json::json;
use tidewire_bus::Participant;
use tidewire_idl::{TypeDescriptor, Value};
use tidewire_qos::names::ros_type;
use tidewire_types::ros::{from_description, type_hash};

use crate::service::{Client, Service};

/// The request and the response of `type_description_interfaces/srv/GetTypeDescription`. Only their
/// layout goes over the bus, so the names are shortened.
const IDL: &str = "
    @final struct Request { string type_name; string type_hash; boolean include_type_sources; };
    @final struct FieldType { uint8 type_id; uint64 capacity; uint64 string_capacity; string nested_type_name; };
    @final struct Field { string name; FieldType type; string default_value; };
    @final struct Individual { string type_name; sequence<Field> fields; };
    @final struct Description { Individual type_description; sequence<Individual> referenced_type_descriptions; };
    @final struct Source { string type_name; string encoding; string raw_file_contents; };
    @final struct Pair { string name; string value; };
    @final struct Response {
        boolean successful; string failure_reason; Description type_description; sequence<Source> sources; sequence<Pair> extra;
    };";

/// Asks a node, such as `/arm/driver`, for the type that one of its endpoints announces by name and
/// hash.
///
/// # Errors
/// The node does not respond in time, for example since it does not spin, or `is_cancelled` says
/// so.
pub fn describe(
    participant: &Participant,
    node: &str,
    (type_name, hash): (&str, &str),
    (timeout, is_cancelled): (Duration, &dyn Fn() -> bool),
) -> Result<TypeDescriptor, Box<dyn Error + Send + Sync>> {
    let name = format!("{node}/get_type_description");
    let service = Service::new(name, "type_description_interfaces", "GetTypeDescription", IDL)?;
    let client = Client::new(participant, service)?;

    let request =
        json!({"type_name": ros_type(type_name), "type_hash": hash, "include_type_sources": false});

    let began = Instant::now();
    let gives_up = || began.elapsed() >= timeout || is_cancelled();
    let described = client.ask(&request, |response| described_type(response, hash), gives_up)?;
    described.ok_or_else(|| format!("the node {node} did not describe it").into())
}

/// The type in a response, if it is the one that has this hash. Responses to other clients arrive
/// here, too.
fn described_type(response: &Value, hash: &str) -> Option<TypeDescriptor> {
    let ty = from_description(response.get("type_description")?)?;
    (type_hash(&ty)? == hash).then_some(ty)
}
