//! Chooses the fields that a detector watches.

use tidewire_idl::TypeHandle;
use tidewire_qos::names::ros_type;
use tidewire_stream::{Extractor, StreamError};

/// The time in a ROS 2 message is no measurement: a model would find every later one anomalous.
const ROS_STAMP_PREFIX: &str = "header.stamp.";

/// Reads the named fields, or else all numeric ones but the stamp of a ROS 2 header.
pub(crate) fn extractor(ty: &TypeHandle, named: &[String]) -> Result<Extractor, StreamError> {
    if !named.is_empty() {
        return Extractor::new(ty, Some(named));
    }
    let all = Extractor::new(ty, None)?;
    let mut measured = all.fields().to_vec();
    measured.retain(|field| !field.starts_with(ROS_STAMP_PREFIX));
    // A message with nothing but a stamp, such as a compressed image, can still fall silent.
    if ros_type(&ty.name).is_none() || measured.is_empty() {
        return Ok(all);
    }
    Extractor::new(ty, Some(&measured))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stamp_of_a_ros_message_is_watched_only_by_name() {
        let ty = tidewire_types::registry().get("sensor_msgs/msg/Temperature").unwrap();
        assert_eq!(extractor(&ty, &[]).unwrap().fields(), ["temperature", "variance"]);
        let named = ["header.stamp.sec".to_owned()];
        assert_eq!(extractor(&ty, &named).unwrap().fields(), named);
    }
}
