//! Types as users name them, to select topics.

use tidewire_qos::fnmatch::fnmatch;
use tidewire_qos::names::{dds_type, ros_type};

/// Whether one of the names or shell patterns means a type of the bus. For a type of ROS 2 they may have the form of ROS 2.
///
/// ```
/// use tidewire_ros::names_type;
///
/// let image = "sensor_msgs::msg::dds_::Image_";
/// for pattern in ["sensor_msgs/msg/Image", "sensor_msgs/Image", "sensor_msgs/*", "*/Image", image] {
///     assert!(names_type(&[pattern.to_owned()], image));
/// }
/// assert!(!names_type(&["sensor_msgs/msg/Imu".to_owned()], image));
/// ```
pub fn names_type(patterns: &[String], type_name: &str) -> bool {
    patterns.iter().any(|pattern| {
        fnmatch(pattern, type_name)
            || ros_type(type_name).is_some_and(|in_ros| fnmatch(pattern, &in_ros))
            || dds_type(pattern).is_some_and(|on_bus| fnmatch(&on_bus, type_name))
    })
}
