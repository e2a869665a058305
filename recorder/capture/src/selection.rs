//! Selects topics by name and by type, and tells writers which ones the recorder is going to read.

use std::collections::HashMap;

use tidewire_bus::select::selects;
use tidewire_bus::{Participant, TopicFollower, TopicInfo};
use tidewire_ros::names_type;

use crate::options::CaptureOptions;

const NO_TOPICS: &[&str] = &[];

pub(crate) struct TopicSelection {
    /// Names or patterns of types that are recorded beside the named topics.
    types: Vec<String>,
    excluded_types: Vec<String>,
    /// Makes writers of new topics wait for the recorder's reader.
    _follower: Option<TopicFollower>,
    /// Followers announce names, not types. So each topic that its type rules out is announced as an exception.
    declined: HashMap<String, Option<TopicFollower>>,
}

impl TopicSelection {
    pub fn new(
        participant: &Participant,
        options: &CaptureOptions,
        types: Vec<String>,
        excluded_types: Vec<String>,
    ) -> Self {
        let mut followed = options.topics.clone();
        if followed.is_empty() || !types.is_empty() {
            followed.push("*".to_owned());
        }
        followed.extend(options.snapshot.iter().flat_map(|snapshot| snapshot.on.clone()));
        let follower = participant.follow_topics(&followed, &options.exclude);
        if let Err(error) = &follower {
            // Only their first samples may be missed.
            tracing::warn!(%error, "writers of new topics do not wait for the recorder");
        }
        Self { types, excluded_types, _follower: follower.ok(), declined: HashMap::new() }
    }

    /// Whether a topic is to be recorded.
    pub fn includes(&self, options: &CaptureOptions, topic: &TopicInfo) -> bool {
        if names_type(&self.excluded_types, &topic.type_name) {
            return false;
        }
        if names_type(&self.types, &topic.type_name) && is_eligible(options, &topic.name) {
            return true;
        }
        // No names mean all topics, unless there are types.
        let has_only_types = options.topics.is_empty() && !self.types.is_empty();
        options.takes(&topic.name) && (!has_only_types || options.is_trigger(&topic.name))
    }

    /// Tells the writers of topics that are left out for their type not to wait for the recorder.
    pub fn decline_others(
        &mut self,
        participant: &Participant,
        options: &CaptureOptions,
        topics: &[TopicInfo],
    ) {
        if self.types.is_empty() && self.excluded_types.is_empty() {
            return;
        }
        let mut before = std::mem::take(&mut self.declined);
        for topic in topics {
            if topic.writers.is_empty()
                || !is_eligible(options, &topic.name)
                || self.includes(options, topic)
            {
                continue;
            }
            let exception = before.remove(&topic.name);
            let exception = exception
                .unwrap_or_else(|| participant.follow_topics(NO_TOPICS, &[&topic.name]).ok());
            self.declined.insert(topic.name.clone(), exception);
        }
    }
}

/// Whether a type can select the topic. Like the pattern `*`, it never selects a service of ROS 2.
fn is_eligible(options: &CaptureOptions, topic: &str) -> bool {
    selects("*", topic) && !options.excludes(topic)
}
