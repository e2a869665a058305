//! A topic as MCAP and the protocol of Foxglove describe it.

use tidewire_qos::names::{is_ros, ros_topic, ros_type};

use super::TopicMeta;

/// The names and the definition of a topic, which are those of ROS 2 where it is one of its topics.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Schema {
    pub topic: String,
    pub name: String,
    /// `ros2msg` or `omgidl`; empty if the type is not known.
    pub encoding: &'static str,
    pub text: String,
}

impl TopicMeta {
    pub fn is_ros(&self) -> bool {
        is_ros(&self.name, &self.type_name)
    }

    /// Its schema for other programs.
    pub fn schema(&self) -> Schema {
        let (ros, ty) =
            (ros_topic(&self.name).zip(ros_type(&self.type_name)), self.descriptor.as_ref());
        let (encoding, text) = match (ros.as_ref().and_then(|_| ty?.to_ros()), ty) {
            (Some(text), _) => ("ros2msg", text),
            (None, Some(ty)) => ("omgidl", ty.to_idl()),
            (None, None) => ("", String::new()),
        };
        let (topic, name) = ros.unwrap_or_else(|| (&self.name, self.type_name.clone()));
        Schema { topic: topic.to_owned(), name, encoding, text }
    }
}
