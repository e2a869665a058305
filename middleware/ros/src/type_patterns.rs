//! Matches the type of a topic against the names and patterns that users give, to select topics.
//!
//! A type of ROS 2 has two names: `sensor_msgs/msg/Image` there, and
//! `sensor_msgs::msg::dds_::Image_` on the bus.

use tidewire_qos::fnmatch::fnmatch;
use tidewire_qos::names::{dds_type, ros_type};

/// Whether one of the names or shell patterns means a type of the bus. For a type of ROS 2 they may
/// have the form of ROS 2.
///
/// ```
/// use tidewire_ros::names_type;
///
/// let image = "sensor_msgs::msg::dds_::Image_";
/// for pattern in ["sensor_msgs/msg/Image", "sensor_msgs/Image", "sensor_msgs/*", "*/Image", "Image", image] {
///     assert!(names_type(&[pattern.to_owned()], image));
/// }
/// assert!(!names_type(&["sensor_msgs/msg/Imu".to_owned()], image));
/// ```
pub fn names_type(patterns: &[String], type_name: &str) -> bool {
    patterns.iter().any(|pattern| {
        fnmatch(pattern, type_name)
            || ros_type(type_name).is_some_and(|in_ros| fnmatch(pattern, &in_ros))
            || is_unqualified_name(pattern, type_name)
            || dds_type(pattern).is_some_and(|on_bus| fnmatch(&on_bus, type_name))
    })
}

/// Whether a pattern is the name of a type without its package or modules.
fn is_unqualified_name(pattern: &str, type_name: &str) -> bool {
    let name = ros_type(type_name).unwrap_or_else(|| type_name.to_owned());
    name.rsplit(['/', ':']).next() == Some(pattern)
}
