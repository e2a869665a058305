//! Chooses the fields that are watched, learned or forecast, and warns of those that are left out.
//!
//! The user may name the fields. Otherwise they are all *measurements*: the numbers that say
//! something about a machine.

use tidewire_bus::receipts::ARRIVAL_FIELD;
use tidewire_csv::{LABELS, is_bookkeeping};
use tidewire_idl::TypeHandle;
use tidewire_stream::{Extractor, StreamError};

/// What ROS 2 calls the two parts of a pose.
const PLACES: [&str; 2] = ["position", "translation"];
const TURNS: [&str; 2] = ["orientation", "rotation"];

/// Whether a number says something about a machine. Labels, time stamps, sequence numbers and ROS
/// 2's covariances do not.
pub fn is_measurement(field: &str) -> bool {
    let is_label = LABELS.iter().any(|label| label.eq_ignore_ascii_case(field));
    !is_label && !is_bookkeeping(field) && field != ARRIVAL_FIELD && !field.ends_with(".covariance")
}

/// Whether a field is part of a pose, by its name in ROS 2. A robot that works reaches new ones.
pub(crate) fn is_pose(field: &str) -> bool {
    let mut path = field.rsplit(['.', '[']);
    let is_element = path.next().is_some_and(|member| member.ends_with(']'));
    let is_of_part = path.next().is_some_and(|part| [PLACES, TURNS].as_flattened().contains(&part));
    (is_element && is_of_part) || is_place(field) || is_orientation(field)
}

/// Whether a field says where in space a machine is.
pub(crate) fn is_place(field: &str) -> bool {
    is_component_of(PLACES, field) || ["latitude", "longitude"].contains(&field)
}

/// Whether a field says how a machine is turned in space.
pub(crate) fn is_orientation(field: &str) -> bool {
    is_component_of(TURNS, field)
}

fn is_component_of(vectors: [&str; 2], field: &str) -> bool {
    let mut path = field.rsplit('.');
    path.next().is_some_and(|member| ["x", "y", "z", "w"].contains(&member))
        && path.next().is_some_and(|vector| vectors.contains(&vector))
}

/// Reads the named fields, or else all measurements, also those that only later samples have.
pub(crate) fn growing_extractor(
    ty: &TypeHandle,
    named: &[String],
) -> Result<Extractor, StreamError> {
    if named.is_empty() {
        Extractor::growing(ty, is_measurement)
    } else {
        Extractor::new(ty, Some(named))
    }
}

/// Reads the named fields, or else the measurements outside sequences.
pub(crate) fn fixed_extractor(ty: &TypeHandle, named: &[String]) -> Result<Extractor, StreamError> {
    if !named.is_empty() {
        return Extractor::new(ty, Some(named));
    }

    let numeric = Extractor::new(ty, None)?;
    let mut measured = numeric.fields().to_vec();
    measured.retain(|field| is_measurement(field));
    // A message with nothing but a stamp, such as a compressed image, can still fall silent.
    if measured.is_empty() {
        return Ok(numeric);
    }
    warn_left_out(&ty.name, numeric.fields().iter().filter(|field| !is_measurement(field)));
    Extractor::new(ty, Some(&measured))
}

/// Tells the user about the fields that a growing extractor leaves out, again whenever there are
/// more.
#[derive(Default)]
pub(crate) struct LeftOutNotice {
    /// The number of left-out fields at the last update.
    known_count: usize,
}

impl LeftOutNotice {
    pub fn update(&mut self, topic: &str, extractor: &Extractor) {
        if self.take_news(extractor) {
            warn_left_out(topic, extractor.left_out());
        }
    }

    /// Works like [`Self::update`] for the extractor of a model, whose fields were fixed in
    /// training.
    pub fn update_for_model(&mut self, topic: &str, extractor: &Extractor) {
        if !self.take_news(extractor) {
            return;
        }
        let left_out = extractor.left_out().map(String::as_str);
        let names: Vec<&str> = left_out.filter(|name| is_measurement(name)).collect();
        if !names.is_empty() {
            let names = names.join(", ");
            tracing::warn!(
                "{topic}: not in the model, and not watched unless --live or --topic names the table too: {names}"
            );
        }
    }

    /// Whether more fields are left out than at the last call.
    fn take_news(&mut self, extractor: &Extractor) -> bool {
        let count = extractor.left_out().len();
        let has_grown = count > self.known_count;
        self.known_count = count;
        has_grown
    }
}

pub(crate) fn warn_left_out<'a>(topic: &str, fields: impl IntoIterator<Item = &'a String>) {
    let names: Vec<&str> =
        fields.into_iter().map(String::as_str).filter(|name| *name != ARRIVAL_FIELD).collect();
    if !names.is_empty() {
        tracing::warn!("{topic}: left out unless --field names them: {}", names.join(", "));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joints_keep_their_fields_in_any_order_and_a_scan_is_left_out() {
        use tidewire_idl::{Encoding, Value, encode};

        let ty = tidewire_types::registry().get("sensor_msgs/msg/JointState").unwrap();
        let payload = |json| {
            encode(&ty, &Value::from_json(&ty, &json).unwrap(), Encoding::default()).unwrap()
        };
        let first = payload(serde_json::json!({"name": ["hip", "knee"], "effort": [1, 2]}));
        let second = payload(
            serde_json::json!({"name": ["toe", "knee", "hip"], "effort": [5, 4, 3], "position": vec![0; 99]}),
        );
        let mut numeric = growing_extractor(&ty, &[]).unwrap();
        assert_eq!(numeric.read(&first).unwrap().values, [1.0, 2.0]);
        assert_eq!(numeric.read(&second).unwrap().values, [3.0, 4.0, 5.0]);
        assert_eq!(numeric.fields(), ["effort[hip]", "effort[knee]", "effort[toe]"]);
        assert_eq!(
            Vec::from_iter(numeric.left_out()),
            ["header.stamp.nanosec", "header.stamp.sec", "position"]
        );

        let mut named = growing_extractor(&ty, &numeric.fields()[..2]).unwrap();
        assert_eq!(named.read(&second).unwrap().values, [3.0, 4.0]);
    }

    #[test]
    fn the_stamp_of_a_ros_message_is_watched_only_by_name() {
        let ty = tidewire_types::registry().get("sensor_msgs/msg/Temperature").unwrap();
        assert_eq!(fixed_extractor(&ty, &[]).unwrap().fields(), ["temperature", "variance"]);
        let named = ["header.stamp.sec".to_owned()];
        assert_eq!(fixed_extractor(&ty, &named).unwrap().fields(), named);
    }
}
