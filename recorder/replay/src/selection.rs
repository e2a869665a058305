//! Decides which of the recorded topics and tables are played.
//!
//! The user *asks for* topics by name, by regular expression or by type, and for all by giving none
//! of these. An exclusion by name or type wins. The topics of ROS 2's services, which begin with
//! `rq/` or `rr/`, are *held back* unless they are named explicitly.

use std::collections::BTreeSet;

use regex::Regex;
use tidewire_bus::select::{is_ros_service, selects};
use tidewire_qos::names::{ROS_GRAPH, dds_topic, ros_topic, ros_type};
use tidewire_ros::names_type;

use crate::catalog::RecordedSource;
use crate::error::ReplayError;
use crate::options::{ReplayOptions, RunOptions, matches_any};

pub(crate) struct TopicSelection<'a> {
    options: &'a ReplayOptions,
    regex: Option<Regex>,
    types: &'a [String],
    excluded_types: &'a [String],
}

impl<'a> TopicSelection<'a> {
    pub fn new(
        options: &'a ReplayOptions,
        run_options: &'a RunOptions,
    ) -> Result<Self, ReplayError> {
        let regex =
            options.regex.as_deref().map(Regex::new).transpose().map_err(|error| {
                ReplayError::Option { option: "regex", what: error.to_string() }
            })?;
        Ok(Self {
            options,
            regex,
            types: &run_options.topic_types,
            excluded_types: &run_options.exclude_topic_types,
        })
    }

    /// Fails if the selection by type finds nothing. Warns of what may not be as the user meant it.
    pub fn check(&self, recorded: &[RecordedSource]) -> Result<(), ReplayError> {
        self.check_types(recorded)?;
        self.warn_of_unused_exclusions(recorded);
        self.warn_of_held_back_services(recorded);
        Ok(())
    }

    fn check_types(&self, recorded: &[RecordedSource]) -> Result<(), ReplayError> {
        if let Some(topic) = self.types.iter().find(|name| name.starts_with('/')) {
            let what = format!("`{topic}` is a topic, not a type: name topics before the types");
            return Err(ReplayError::Option { option: "topic_types", what });
        }

        if !self.types.is_empty()
            && !recorded.iter().any(|topic| names_type(self.types, topic.type_name()))
        {
            let what = format!(
                "no recorded topic has such a type; the recording has {}",
                type_names(recorded)
            );
            return Err(ReplayError::Option { option: "topic_types", what });
        }
        Ok(())
    }

    fn warn_of_unused_exclusions(&self, recorded: &[RecordedSource]) {
        for pattern in self.excluded_types {
            let patterns = std::slice::from_ref(pattern);
            if !recorded.iter().any(|topic| names_type(patterns, topic.type_name())) {
                tracing::warn!(
                    "the type {pattern:?} excludes nothing; the recording has {}",
                    type_names(recorded)
                );
            }
        }
    }

    fn warn_of_held_back_services(&self, recorded: &[RecordedSource]) {
        let count = recorded
            .iter()
            .filter(|topic| self.is_asked_for(topic) && self.is_held_back(&topic.name))
            .count();
        if count > 0 {
            tracing::warn!(
                "not played: {count} topic(s) of ROS 2 services and actions; to call those again, name them: 'rq/*'"
            );
        }
    }

    /// Whether a topic or table is played.
    pub fn includes(&self, topic: &RecordedSource) -> bool {
        // The graph's topic would bring back the recorded nodes.
        self.is_asked_for(topic) && !self.is_held_back(&topic.name) && topic.name != ROS_GRAPH
    }

    /// Whether the replay's time range extends to a source. Reviews of incidents are written long
    /// after the data, so the replay waits for them only if their table was asked for by name.
    pub fn sets_time_range(&self, source: &RecordedSource) -> bool {
        !source.holds_reviews() || self.options.topics.contains(&source.name)
    }

    fn is_asked_for(&self, topic: &RecordedSource) -> bool {
        if matches_any(&self.options.exclude, &topic.name)
            || names_type(self.excluded_types, topic.type_name())
        {
            return false;
        }

        let takes_all =
            self.options.topics.is_empty() && self.regex.is_none() && self.types.is_empty();
        takes_all
            || matches_any(&self.options.topics, &topic.name)
            || self.regex_finds(&topic.name)
            || names_type(self.types, topic.type_name())
    }

    fn regex_finds(&self, topic: &str) -> bool {
        let Some(regex) = &self.regex else { return false };
        regex.is_match(topic) || ros_topic(topic).is_some_and(|name| regex.is_match(name))
    }

    /// A replay of requests would call the robot's services again, so their topics must be named.
    fn is_held_back(&self, topic: &str) -> bool {
        if !is_ros_service(topic) {
            return false;
        }
        let is_named = self.regex.as_ref().is_some_and(|regex| names_service(regex, topic))
            || self.options.remap.iter().any(|remap| remap.from == topic)
            || self.options.topics.iter().any(|pattern| selects(pattern, topic));
        !is_named
    }
}

/// Whether `regex` is found in a topic of ROS 2's services because of its `rq/` or `rr/`.
fn names_service(regex: &Regex, topic: &str) -> bool {
    let prefix = &topic[.."rq/".len()];
    if !regex.as_str().contains(prefix) || !regex.is_match(topic) {
        return false;
    }

    // If the regex also finds an ordinary topic of the same name, the prefix was not the reason.
    let ros_name = &topic["rq".len()..];
    let finds_ordinary_topic =
        dds_topic(ros_name).is_some_and(|ordinary| regex.is_match(&ordinary));
    !finds_ordinary_topic
}

/// Lists the recorded types for a message, those of ROS 2 as it calls them.
fn type_names(recorded: &[RecordedSource]) -> String {
    let names = recorded.iter().map(RecordedSource::type_name);
    let names: BTreeSet<String> =
        names.map(|name| ros_type(name).unwrap_or_else(|| name.to_owned())).collect();
    Vec::from_iter(names).join(", ")
}
