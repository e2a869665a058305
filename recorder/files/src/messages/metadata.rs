//! The `metadata.yaml` of a ROS 2 bag, in version 8: the last one with QoS profiles as text, which every release reads.

use std::collections::HashMap;
use std::fmt::Write;

use mcap::Channel;
use serde_json::json;

use super::channel::{HASH, QOS};

/// The keys and values of a `topic_metadata`.
type Topic = [(&'static str, String); 5];

/// The summary of an MCAP file.
#[derive(Default)]
pub struct Metadata {
    /// With the number of their messages.
    entries: Vec<(Topic, u64)>,
    positions: HashMap<Topic, usize>,
    /// The first log time and the last one.
    times: Option<(u64, u64)>,
}

impl Metadata {
    /// The entry of a channel. A topic has one for each of its types, since `rosbags` skips a channel that matches none.
    pub fn entry(&mut self, channel: &Channel<'_>) -> usize {
        let type_name = channel.schema.as_ref().map(|schema| schema.name.clone());
        let topic = [
            ("name", channel.topic.clone()),
            ("type", type_name.unwrap_or_default()),
            ("serialization_format", channel.message_encoding.clone()),
            ("offered_qos_profiles", channel.metadata.get(QOS).cloned().unwrap_or_default()),
            ("type_description_hash", channel.metadata.get(HASH).cloned().unwrap_or_default()),
        ];
        *self.positions.entry(topic).or_insert_with_key(|topic| {
            self.entries.push((topic.clone(), 0));
            self.entries.len() - 1
        })
    }

    pub fn count(&mut self, entry: usize, log_time: u64) {
        self.entries[entry].1 += 1;
        let (first, last) = self.times.unwrap_or((log_time, log_time));
        self.times = Some((first.min(log_time), last.max(log_time)));
    }

    /// Strings are written as in JSON, which is YAML, too.
    pub fn to_yaml(&self, file: &str) -> String {
        let ((first, last), file) = (self.times.unwrap_or_default(), json!(file));
        let all: u64 = self.entries.iter().map(|(_, count)| count).sum();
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
        for (topic, count) in &self.entries {
            let _ = write!(text, "    - message_count: {count}\n      topic_metadata:\n");
            for (key, value) in topic {
                let _ = writeln!(text, "        {key}: {}", json!(value));
            }
        }
        text
    }
}
