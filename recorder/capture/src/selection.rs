//! Selects topics by name and by type, and tells writers which ones the recorder is going to read.
//!
//! The recorder creates a reader only after it has discovered a writer, and so could miss the first
//! samples. It therefore announces itself as a *follower* of some patterns of names. The writer of
//! a new topic can then wait until the topic's followers read it.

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
    /// Followers announce names, not types. So each topic that its type rules out is announced as
    /// an exception: a follower that only excludes it. That is `None` if the announcement has
    /// failed.
    declined: HashMap<String, Option<TopicFollower>>,
}

impl TopicSelection {
    pub fn new(
        participant: &Participant,
        options: &CaptureOptions,
        types: Vec<String>,
        excluded_types: Vec<String>,
    ) -> Self {
        let patterns = followed_patterns(options, &types);
        let follower = match participant.follow_topics(&patterns, &options.exclude) {
            Ok(follower) => Some(follower),
            Err(error) => {
                // The recording goes on, since only the first samples of those writers may be
                // missed.
                tracing::warn!(%error, "writers of new topics do not wait for the recorder");
                None
            }
        };
        Self { types, excluded_types, _follower: follower, declined: HashMap::new() }
    }

    /// Makes the announcements with another participant.
    pub fn move_to(&mut self, participant: &Participant, options: &CaptureOptions) {
        *self = Self::new(participant, options, self.types.clone(), self.excluded_types.clone());
    }

    /// Whether a topic is to be recorded.
    pub fn includes(&self, options: &CaptureOptions, topic: &TopicInfo) -> bool {
        if names_type(&self.excluded_types, &topic.type_name) {
            return false;
        }
        if names_type(&self.types, &topic.type_name) && is_selectable_by_type(options, &topic.name)
        {
            return true;
        }

        // To `takes`, an empty list of names means all topics. Beside a list of types it means
        // none, except the triggers of snapshots.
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

        // The exceptions that are not carried over are dropped at the end, which withdraws them.
        let mut previous = std::mem::take(&mut self.declined);
        for topic in topics {
            let is_declined = !topic.writers.is_empty()
                && is_selectable_by_type(options, &topic.name)
                && !self.includes(options, topic);
            if !is_declined {
                continue;
            }

            let exception = match previous.remove(&topic.name) {
                Some(exception) => exception,
                None => participant.follow_topics(NO_TOPICS, &[&topic.name]).ok(),
            };
            self.declined.insert(topic.name.clone(), exception);
        }
    }
}

/// The patterns of all topics that the recorder may read. A type can select a topic of any name.
fn followed_patterns(options: &CaptureOptions, types: &[String]) -> Vec<String> {
    let mut patterns = options.topics.clone();
    if patterns.is_empty() || !types.is_empty() {
        patterns.push("*".to_owned());
    }
    if let Some(snapshot) = &options.snapshot {
        patterns.extend_from_slice(&snapshot.on);
    }
    patterns
}

/// Whether a type can select the topic. Like the pattern `*`, it never selects a service of ROS 2.
fn is_selectable_by_type(options: &CaptureOptions, topic: &str) -> bool {
    selects("*", topic) && !options.excludes(topic)
}
