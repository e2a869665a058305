//! Converts the names of topics and types between ROS 2 and the bus.
//!
//! ROS 2's `/scan` of `sensor_msgs/msg/LaserScan` is `rt/scan` of
//! `sensor_msgs::msg::dds_::LaserScan_` on the bus. Wherever users name a topic, both forms are
//! valid.
//!
//! ```
//! use tidewire_qos::names::{is_called, matches};
//!
//! assert!(is_called("rt/scan", "/scan") && !is_called("rt/scan", "scan"));
//! assert!(matches("/arm/*", "rt/arm/joints") && matches("rt/*", "rt/scan"));
//! ```

use crate::fnmatch::fnmatch;

/// The topic on which ROS 2 participants list their nodes.
pub const ROS_GRAPH: &str = "ros_discovery_info";

/// The topic with the simulated time of ROS 2.
pub const ROS_CLOCK: &str = "rt/clock";

/// What ROS 2 calls a topic of the bus, if it is one of its topics.
pub fn ros_topic(topic: &str) -> Option<&str> {
    topic.strip_prefix("rt").filter(|rest| rest.starts_with('/'))
}

/// What the bus calls a topic that is named as in ROS 2, with a leading `/`.
pub fn dds_topic(ros_name: &str) -> Option<String> {
    ros_name.starts_with('/').then(|| format!("rt{ros_name}"))
}

/// What ROS 2 calls a type of the bus, if it is one of its types.
pub fn ros_type(type_name: &str) -> Option<String> {
    let (head, name) = type_name.split_once("::dds_::")?;
    let (package, kind) = head.split_once("::")?;
    Some(format!("{package}/{kind}/{}", name.strip_suffix('_')?))
}

/// What the bus calls a type of ROS 2: `std_msgs/msg/String`, or `std_msgs/String`.
pub fn dds_type(ros_name: &str) -> Option<String> {
    match ros_name.split('/').collect::<Vec<_>>()[..] {
        [package, kind @ ("msg" | "srv" | "action"), name] => {
            Some(format!("{package}::{kind}::dds_::{name}_"))
        }
        [package, name] => Some(format!("{package}::msg::dds_::{name}_")),
        _ => None,
    }
}

/// Whether a topic and its type both have names of ROS 2.
pub fn is_ros(topic: &str, type_name: &str) -> bool {
    ros_topic(topic).is_some() && ros_type(type_name).is_some()
}

/// Whether a name means a topic of the bus.
pub fn is_called(topic: &str, name: &str) -> bool {
    topic == name || ros_topic(topic) == Some(name)
}

/// Whether a name or a shell pattern means a topic of the bus.
pub fn matches(pattern: &str, topic: &str) -> bool {
    if is_called(topic, pattern) || fnmatch(pattern, topic) {
        return true;
    }
    // Only a pattern that is written as in ROS 2 is tried on the ROS 2 name.
    pattern.starts_with('/') && ros_topic(topic).is_some_and(|ros_name| fnmatch(pattern, ros_name))
}

/// The topic that `name` refers to. An exact match wins.
pub fn find<'t>(mut topics: impl Iterator<Item = &'t str> + Clone, name: &str) -> Option<&'t str> {
    let exact = topics.clone().find(|topic| *topic == name);
    exact.or_else(|| topics.find(|topic| is_called(topic, name)))
}
