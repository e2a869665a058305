//! The `metadata.yaml` of a ROS 2 bag, in version 8: the last one with QoS profiles as text, which every release reads.

use std::fmt::Write;
use std::sync::Arc;

use serde_json::json;
use tidewire_qos::ros::profiles;
use tidewire_store::TopicMeta;

use super::export::hash_of;

/// The summary of an MCAP file.
pub struct Metadata {
    /// With the number of their messages.
    topics: Vec<(Option<Arc<TopicMeta>>, u64)>,
    /// The first log time and the last one.
    times: Option<(u64, u64)>,
}

impl Metadata {
    pub fn new(topics: &[Option<Arc<TopicMeta>>]) -> Self {
        Self { topics: topics.iter().map(|meta| (meta.clone(), 0)).collect(), times: None }
    }

    pub fn count(&mut self, topic: usize, log_time: u64) {
        self.topics[topic].1 += 1;
        let (first, last) = self.times.unwrap_or((log_time, log_time));
        self.times = Some((first.min(log_time), last.max(log_time)));
    }

    /// Strings are written as in JSON, which is YAML, too.
    pub fn to_yaml(&self, file: &str) -> String {
        let ((first, last), file) = (self.times.unwrap_or_default(), json!(file));
        let all: u64 = self.topics.iter().map(|(_, count)| count).sum();
        let totals = |indent: &str| {
            format!(
                "{indent}duration: {{nanoseconds: {}}}\n{indent}starting_time: {{nanoseconds_since_epoch: {first}}}\n{indent}message_count: {all}\n",
                last - first
            )
        };
        let mut text = format!(
            "rosbag2_bagfile_information:\n  version: 8\n  storage_identifier: mcap\n{}  compression_format: \"\"\n  \
             compression_mode: \"\"\n  custom_data: {{}}\n  ros_distro: \"\"\n  relative_file_paths: [{file}]\n  \
             files:\n    - path: {file}\n{}  topics_with_message_count:{}\n",
            totals("  "),
            totals("      "),
            if all == 0 { " []" } else { "" },
        );
        for (meta, count) in self.topics.iter().filter(|(_, count)| *count > 0) {
            let Some(meta) = meta else { continue };
            let (schema, offers) =
                (meta.schema(), meta.offers().all().iter().map(profiles).collect::<Vec<_>>());
            let _ = write!(text, "    - message_count: {count}\n      topic_metadata:\n");
            for (key, value) in [
                ("name", schema.topic),
                ("type", schema.name),
                ("serialization_format", "cdr".to_owned()),
                ("offered_qos_profiles", offers.join("\n")),
                ("type_description_hash", hash_of(meta).unwrap_or_default()),
            ] {
                let _ = writeln!(text, "        {key}: {}", json!(value));
            }
        }
        text
    }
}
