//! A topic as MCAP and the protocol of Foxglove describe it.

use tidewire_qos::names::{is_ros, ros_topic, ros_type};

use super::TopicMeta;

/// The names and the type definition of a topic. A topic of ROS 2 has those that ROS 2 uses.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Schema {
    pub topic: String,
    /// The name of the type.
    pub name: String,
    /// `ros2msg` or `omgidl`; empty if the type is not known.
    pub encoding: &'static str,
    /// The definition of the type, in that encoding.
    pub text: String,
}

impl TopicMeta {
    /// Whether the names of the topic and its type are those of a ROS 2 topic.
    pub fn is_ros(&self) -> bool {
        is_ros(&self.name, &self.type_name)
    }

    /// Describes the topic for other programs.
    pub fn schema(&self) -> Schema {
        let ros_names = ros_topic(&self.name).zip(ros_type(&self.type_name));
        let (encoding, text) = self.type_definition(ros_names.is_some());
        let (topic, name) = ros_names.unwrap_or_else(|| (&self.name, self.type_name.clone()));
        Schema { topic: topic.to_owned(), name, encoding, text }
    }

    /// Returns [`Schema::encoding`] and [`Schema::text`]. IDL serves where ROS 2 has no definition.
    fn type_definition(&self, has_ros_names: bool) -> (&'static str, String) {
        let Some(descriptor) = &self.descriptor else { return ("", String::new()) };
        if has_ros_names && let Some(text) = descriptor.to_ros() {
            return ("ros2msg", text);
        }
        ("omgidl", descriptor.to_idl())
    }
}
