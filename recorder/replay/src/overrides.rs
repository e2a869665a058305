//! QoS overrides by topic, in the file format of `ros2 bag play --qos-profile-overrides-path`.

use std::path::Path;

use tidewire_qos::Qos;
use tidewire_qos::names::is_called;
use tidewire_qos::ros::Changes;
use tidewire_yaml::{Content, Problem, Problems, Source, Unreadable, read};

use crate::plan::Track;

/// Topics as the file names them, and what changes for each.
#[derive(Debug, Default)]
pub(crate) struct Overrides(Vec<(String, Changes)>);

impl Overrides {
    /// The error names the problem and its position.
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let all = |problems: Vec<Problem>| {
            problems.iter().map(Problem::to_string).collect::<Vec<_>>().join("\n")
        };
        let source = Source::read(path).map_err(|error| match error {
            Unreadable::System(error) => format!("{}: {error}", path.display()),
            Unreadable::Text(problem) => problem.to_string(),
        })?;
        let root = read(&source, Content::Settings("name a topic: `/chatter: {depth: 10}`"));
        let root = root.map_err(all)?;
        let mut problems = Problems::default();
        let topics = problems.map(&root, "a file of QoS overrides").map(|topics| topics.entries);
        let topics = topics.unwrap_or_default().into_iter();
        let read =
            topics.map(|(key, node)| (key.text, Changes::read(&node, &mut problems))).collect();
        if problems.is_empty() { Ok(Self(read)) } else { Err(all(problems.into_vec())) }
    }

    /// Topics of the file that are not played.
    pub(crate) fn unused(&self, tracks: &[Track]) -> impl Iterator<Item = &str> {
        let unused = |name: &&str| !tracks.iter().any(|track| names(name, track));
        self.0.iter().map(|(name, _)| name.as_str()).filter(unused)
    }

    pub(crate) fn apply(&self, track: &Track, qos: &mut Qos) {
        for (_, changes) in self.0.iter().filter(|(name, _)| names(name, track)) {
            changes.apply(qos);
        }
    }
}

/// Whether a name of the file is the track's: as recorded or as played, also as ROS 2 calls it.
fn names(name: &str, track: &Track) -> bool {
    [&track.recorded, &track.topic].iter().any(|topic| is_called(topic, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn overrides(text: &str) -> Result<Overrides, String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("qos.yaml");
        std::fs::write(&path, text).unwrap();
        Overrides::read(&path)
    }

    #[test]
    fn errors_name_their_position() {
        let error = overrides("/a:\n  durabilty: volatile\n  depth: many\n").unwrap_err();
        assert!(error.contains("qos.yaml:2:3") && error.contains("durability"), "{error}");
        assert!(error.contains("qos.yaml:3:") && error.contains("`many`"), "{error}");
        assert!(overrides("- a").unwrap_err().contains("a list"));
    }
}
