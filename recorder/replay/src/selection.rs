//! Which of the recorded topics are played.

use std::collections::BTreeSet;

use regex::Regex;
use tidewire_bus::select::{is_ros_service, selects};
use tidewire_idl::TypeSupport;
use tidewire_qos::names::{ROS_GRAPH, dds_topic, matches, ros_topic, ros_type};
use tidewire_ros::names_type;
use tidewire_types::line::Row;

use crate::catalog::{Origin, RecordedSource};
use crate::error::ReplayError;
use crate::options::{ReplayOptions, RunOptions};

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
        let regex = options.regex.as_deref().map(Regex::new).transpose();
        let regex = regex
            .map_err(|error| ReplayError::Option { option: "regex", what: error.to_string() })?;
        Ok(Self {
            options,
            regex,
            types: &run_options.topic_types,
            excluded_types: &run_options.exclude_topic_types,
        })
    }

    /// Fails if the selection by type finds nothing, and warns of an exclusion that does not, and of services that are held back.
    pub fn check(&self, recorded: &[RecordedSource]) -> Result<(), ReplayError> {
        if let Some(topic) = self.types.iter().find(|name| name.starts_with('/')) {
            let what = format!("`{topic}` is a topic, not a type: name topics before the types");
            return Err(ReplayError::Option { option: "topic_types", what });
        }
        if !self.types.is_empty()
            && !recorded.iter().any(|topic| names_type(self.types, type_name(topic)))
        {
            let what = format!(
                "no recorded topic has such a type; the recording has {}",
                type_names(recorded)
            );
            return Err(ReplayError::Option { option: "topic_types", what });
        }
        for pattern in self.excluded_types {
            let is_named = |topic| names_type(std::slice::from_ref(pattern), type_name(topic));
            if !recorded.iter().any(is_named) {
                tracing::warn!(
                    "the type {pattern:?} excludes nothing; the recording has {}",
                    type_names(recorded)
                );
            }
        }
        let services =
            recorded.iter().filter(|it| self.is_asked_for(it) && self.is_held_back(&it.name));
        if let count @ 1.. = services.count() {
            tracing::warn!(
                "not played: {count} topic(s) of ROS 2 services and actions; to call those again, name them: 'rq/*'"
            );
        }
        Ok(())
    }

    pub fn includes(&self, topic: &RecordedSource) -> bool {
        // The graph's topic would bring back the recorded nodes.
        self.is_asked_for(topic) && !self.is_held_back(&topic.name) && topic.name != ROS_GRAPH
    }

    /// Whether the replay's time range extends to a source. It waits for a late review only if that was asked for by name.
    pub fn sets_time_range(&self, source: &RecordedSource) -> bool {
        !source.holds_reviews() || self.options.topics.contains(&source.name)
    }

    fn is_asked_for(&self, topic: &RecordedSource) -> bool {
        let names =
            |patterns: &[String]| patterns.iter().any(|pattern| matches(pattern, &topic.name));
        if names(&self.options.exclude) || names_type(self.excluded_types, type_name(topic)) {
            return false;
        }
        let takes_all =
            self.options.topics.is_empty() && self.regex.is_none() && self.types.is_empty();
        takes_all
            || names(&self.options.topics)
            || self.regex_finds(&topic.name)
            || names_type(self.types, type_name(topic))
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
    let (prefix, ros_name) = (&topic[.."rq/".len()], &topic["rq".len()..]);
    regex.as_str().contains(prefix)
        && regex.is_match(topic)
        && !dds_topic(ros_name).is_some_and(|topic| regex.is_match(&topic))
}

fn type_name(topic: &RecordedSource) -> &str {
    match &topic.from[0].1 {
        Origin::Topic(summary) => &summary.meta.type_name,
        Origin::Table(_) => Row::TYPE_NAME,
    }
}

fn type_names(recorded: &[RecordedSource]) -> String {
    let names = recorded.iter().map(type_name);
    let names: BTreeSet<String> =
        names.map(|name| ros_type(name).unwrap_or_else(|| name.to_owned())).collect();
    Vec::from_iter(names).join(", ")
}
