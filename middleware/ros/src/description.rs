//! A client of the service `~/get_type_description`, which nodes offer since Iron.

use std::error::Error;
use std::time::{Duration, Instant};

use serde_json::json;
use tidewire_bus::{Participant, RawTopic, now_ns};
use tidewire_idl::{Encoding, TypeDescriptor, TypeRegistry, Value};
use tidewire_qos::Qos;
use tidewire_qos::names::ros_type;
use tidewire_types::ros::{from_description, type_hash};

/// A response is lost if the node has not discovered our reader yet, so the request is repeated.
const RETRY: Duration = Duration::from_millis(250);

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

/// Asks a node, such as `/arm/driver`, for the type that one of its endpoints announces by name and hash.
///
/// # Errors
/// The node does not respond in time, for example since it does not spin, or `is_cancelled` says so.
pub fn describe(
    participant: &Participant,
    node: &str,
    (type_name, hash): (&str, &str),
    (timeout, is_cancelled): (Duration, &dyn Fn() -> bool),
) -> Result<TypeDescriptor, Box<dyn Error + Send + Sync>> {
    let mut types = TypeRegistry::new();
    types.add_str("get_type_description.idl", IDL)?;
    let (request, response) =
        types.get("Request").zip(types.get("Response")).ok_or("the service is not defined")?;
    let topic = |prefix, suffix, kind| {
        let ty = format!("type_description_interfaces::srv::dds_::GetTypeDescription_{kind}_");
        RawTopic::new(format!("{prefix}{node}/get_type_description{suffix}"), ty, false)
    };
    let reader = participant.raw_reader(&topic("rr", "Reply", "Response"), &Qos::reliable())?;
    let writer = participant.raw_writer(&topic("rq", "Request", "Request"), &Qos::reliable())?;
    let fields =
        json!({"type_name": ros_type(type_name), "type_hash": hash, "include_type_sources": false});
    let request =
        tidewire_idl::encode(&request, &Value::from_json(&request, &fields)?, Encoding::XCDR1)?;
    let (began, mut sent) = (Instant::now(), None::<Instant>);
    while began.elapsed() < timeout && !is_cancelled() {
        if writer.matched_readers() > 0 && sent.is_none_or(|sent| sent.elapsed() >= RETRY) {
            writer.write(&request, now_ns(), None)?;
            sent = Some(Instant::now());
        }
        // Other clients' responses arrive, too.
        while let Some(sample) = reader.take()? {
            let value = tidewire_idl::decode(&response, &sample.payload).ok();
            let ty = value.and_then(|value| from_description(value.get("type_description")?));
            if let Some(ty) = ty.filter(|ty| type_hash(ty).as_deref() == Some(hash)) {
                return Ok(ty);
            }
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    Err(format!("the node {node} did not describe it").into())
}
