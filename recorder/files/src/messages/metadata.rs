//! Writes the `metadata.yaml` of an exported ROS 2 bag, from counts that the export collects.
//!
//! The file has version 8: the last one with QoS profiles as text, which every release reads.

use std::collections::HashMap;

use mcap::Channel;
use serde_json::json;

use super::channel::{QOS_KEY, TYPE_HASH_KEY};

/// The keys and values of a `topic_metadata`.
type TopicDescription = [(&'static str, String); 5];

struct TopicEntry {
    description: TopicDescription,
    messages: u64,
}

#[derive(Default)]
pub struct BagMetadata {
    entries: Vec<TopicEntry>,
    entry_indices: HashMap<TopicDescription, usize>,
    /// The earliest log time and the latest one.
    times: Option<(u64, u64)>,
}

impl BagMetadata {
    /// Returns the index of a channel's entry, which is added if it is new. A topic has one for
    /// each of its types, since `rosbags` skips a channel that matches none.
    pub fn entry_for(&mut self, channel: &Channel<'_>) -> usize {
        let type_name = channel.schema.as_ref().map(|schema| schema.name.clone());
        let declared = |key| channel.metadata.get(key).cloned().unwrap_or_default();
        let description = [
            ("name", channel.topic.clone()),
            ("type", type_name.unwrap_or_default()),
            ("serialization_format", channel.message_encoding.clone()),
            ("offered_qos_profiles", declared(QOS_KEY)),
            ("type_description_hash", declared(TYPE_HASH_KEY)),
        ];
        if let Some(index) = self.entry_indices.get(&description) {
            return *index;
        }

        let index = self.entries.len();
        self.entry_indices.insert(description.clone(), index);
        self.entries.push(TopicEntry { description, messages: 0 });
        index
    }

    pub fn count_message(&mut self, entry: usize, log_time: u64) {
        self.entries[entry].messages += 1;
        let (first, last) = self.times.unwrap_or((log_time, log_time));
        self.times = Some((first.min(log_time), last.max(log_time)));
    }

    /// Describes a bag whose only file is `file_name`.
    pub fn to_yaml(&self, file_name: &str) -> String {
        // Strings are quoted as in JSON, which is YAML, too.
        let file = json!(file_name);
        let (first, last) = self.times.unwrap_or_default();
        let duration = last - first;
        let messages: u64 = self.entries.iter().map(|entry| entry.messages).sum();
        let empty_list = if messages == 0 { " []" } else { "" };

        let mut yaml = format!(
            r#"rosbag2_bagfile_information:
  version: 8
  storage_identifier: mcap
  duration: {{nanoseconds: {duration}}}
  starting_time: {{nanoseconds_since_epoch: {first}}}
  message_count: {messages}
  compression_format: ""
  compression_mode: ""
  custom_data: {{}}
  ros_distro: ""
  relative_file_paths: [{file}]
  files:
    - path: {file}
      duration: {{nanoseconds: {duration}}}
      starting_time: {{nanoseconds_since_epoch: {first}}}
      message_count: {messages}
  topics_with_message_count:{empty_list}
"#
        );
        for TopicEntry { description, messages } in &self.entries {
            yaml += &format!("    - message_count: {messages}\n      topic_metadata:\n");
            for (key, value) in description {
                yaml += &format!("        {key}: {}\n", json!(value));
            }
        }
        yaml
    }
}
