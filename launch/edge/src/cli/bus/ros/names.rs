//! The option `--ros`, which translates between the names that ROS 2 users know and those on the
//! bus. Without it, all names stay as they are.
//!
//! ROS 2 puts `rt` before a topic's name and `dds_` into its type's: `/chatter` of
//! `std_msgs/msg/String` is `rt/chatter` of `std_msgs::msg::dds_::String_` on the bus.

use tidewire_bus::TopicInfo;
use tidewire_bus::select::is_ros_service;
use tidewire_qos::names::{dds_topic, ros_topic, ros_type};

/// Whether names are ROS 2's.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub struct Names {
    /// Use ROS 2 names (/chatter for rt/chatter), and its variables for domain, discovery, security and types
    #[arg(long)]
    pub ros: bool,
}

impl Names {
    /// The name on the bus of the topic that the user calls `name`.
    pub fn on_bus(self, name: &str) -> String {
        if !self.ros || ros_topic(name).is_some() || is_ros_service(name) {
            return name.to_owned();
        }
        dds_topic(&format!("/{}", name.trim_start_matches('/'))).unwrap_or_default()
    }

    /// The name that the user sees for a topic of the bus.
    pub fn topic(self, name: &str) -> String {
        match ros_topic(name) {
            Some(ros_name) if self.ros => ros_name.to_owned(),
            _ => name.to_owned(),
        }
    }

    /// The name that the user sees for a type of the bus.
    pub fn ty(self, name: &str) -> String {
        match ros_type(name) {
            Some(ros_name) if self.ros => ros_name,
            _ => name.to_owned(),
        }
    }

    /// The bus's name of a type that its IDL calls `name`.
    pub fn type_on_bus(self, name: &str) -> String {
        let parts: Vec<&str> = name.split("::").collect();
        match parts.as_slice() {
            [package, kind @ ("msg" | "srv" | "action"), name] if self.ros => {
                format!("{package}::{kind}::dds_::{name}_")
            }
            _ => name.to_owned(),
        }
    }

    /// Whether `topic list` shows the topic: ROS 2 hides what is not a topic of its own.
    pub fn lists(self, topic: &TopicInfo) -> bool {
        !self.ros || ros_topic(&topic.name).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_go_both_ways() {
        let ros = Names { ros: true };
        assert_eq!(ros.on_bus("/chatter"), "rt/chatter");
        assert_eq!(ros.on_bus("chatter"), "rt/chatter");
        assert_eq!(ros.on_bus("rt/chatter"), "rt/chatter");
        assert_eq!(ros.on_bus("rq/brakeRequest"), "rq/brakeRequest");
        assert_eq!(ros.topic("rt/arm/joint_states"), "/arm/joint_states");
        assert_eq!(ros.topic("ros_discovery_info"), "ros_discovery_info");
        assert_eq!(ros.ty("std_msgs::msg::dds_::String_"), "std_msgs/msg/String");
        assert_eq!(ros.ty("plant::Pump"), "plant::Pump");
        for name in ["std_msgs::msg::String", "std_msgs::msg::dds_::String_"] {
            assert_eq!(ros.type_on_bus(name), "std_msgs::msg::dds_::String_");
        }
        assert_eq!(ros.type_on_bus("plant::Pump"), "plant::Pump");
    }

    #[test]
    fn without_ros_names_stay() {
        let plain = Names::default();
        assert_eq!(plain.on_bus("/chatter"), "/chatter");
        assert_eq!(plain.topic("rt/chatter"), "rt/chatter");
        assert_eq!(plain.ty("std_msgs::msg::dds_::String_"), "std_msgs::msg::dds_::String_");
        assert_eq!(plain.type_on_bus("std_msgs::msg::String"), "std_msgs::msg::String");
    }
}
