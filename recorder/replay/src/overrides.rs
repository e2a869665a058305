//! QoS overrides by topic, in the file format of `ros2 bag play --qos-profile-overrides-path`.
//!
//! The file is a YAML map from topics to the policies that change, such as `/chatter: {depth: 10}`.
//! All other policies stay as they are. A *track* is a topic that the replay plays.

use std::path::{Path, PathBuf};

use tidewire_qos::Qos;
use tidewire_qos::names::is_called;
use tidewire_qos::ros::Changes;
use tidewire_yaml::{Content, Problem, Problems, Source, Unreadable};

use crate::track::Track;

/// Why a file of overrides cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OverridesError {
    #[error("{}: {source}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// Each problem names its position in the file.
    #[error("{}", one_per_line(.0))]
    Invalid(Vec<Problem>),
}

fn one_per_line(problems: &[Problem]) -> String {
    problems.iter().map(Problem::to_string).collect::<Vec<_>>().join("\n")
}

#[derive(Debug)]
struct TopicOverride {
    /// The topic as the file names it.
    topic: String,
    changes: Changes,
}

impl TopicOverride {
    /// The file may name a track as it was recorded or as it is played, also as ROS 2 calls it.
    fn applies_to(&self, track: &Track) -> bool {
        is_called(&track.recorded_name, &self.topic) || is_called(&track.topic, &self.topic)
    }
}

#[derive(Debug, Default)]
pub(crate) struct QosOverrides {
    entries: Vec<TopicOverride>,
}

impl QosOverrides {
    pub(crate) fn read(path: &Path) -> Result<Self, OverridesError> {
        let source = Source::read(path).map_err(|error| match error {
            Unreadable::System(source) => {
                OverridesError::Unreadable { path: path.to_owned(), source }
            }
            Unreadable::Text(problem) => OverridesError::Invalid(vec![*problem]),
        })?;
        let expected = Content::Settings("name a topic: `/chatter: {depth: 10}`");
        let root = tidewire_yaml::read(&source, expected).map_err(OverridesError::Invalid)?;

        // Reading goes on after a problem, so that the user sees all of them at once.
        let mut problems = Problems::default();
        let mut entries = Vec::new();
        if let Some(topics) = problems.map(&root, "a file of QoS overrides") {
            for (key, node) in topics.entries {
                let changes = Changes::read(&node, &mut problems);
                entries.push(TopicOverride { topic: key.text, changes });
            }
        }

        if !problems.is_empty() {
            return Err(OverridesError::Invalid(problems.into_vec()));
        }
        Ok(Self { entries })
    }

    /// The topics of the file that are not played.
    pub(crate) fn unused(&self, tracks: &[Track]) -> impl Iterator<Item = &str> {
        self.entries
            .iter()
            .filter(|entry| !tracks.iter().any(|track| entry.applies_to(track)))
            .map(|entry| entry.topic.as_str())
    }

    pub(crate) fn apply(&self, track: &Track, qos: &mut Qos) {
        for entry in self.entries.iter().filter(|entry| entry.applies_to(track)) {
            entry.changes.apply(qos);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn overrides(text: &str) -> Result<QosOverrides, String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("qos.yaml");
        std::fs::write(&path, text).unwrap();
        QosOverrides::read(&path).map_err(|error| error.to_string())
    }

    #[test]
    fn errors_name_their_position() {
        let error = overrides("/a:\n  durabilty: volatile\n  depth: many\n").unwrap_err();
        assert!(error.contains("qos.yaml:2:3") && error.contains("durability"), "{error}");
        assert!(error.contains("qos.yaml:3:") && error.contains("`many`"), "{error}");
        assert!(overrides("- a").unwrap_err().contains("a list"));
    }
}
