//! Errors in reading a launch file.

use std::path::PathBuf;

use tidewire_yaml::Problem;

/// Why [`crate::load`] or [`crate::parse`] refused a launch file.
#[derive(Debug, thiserror::Error)]
pub enum GraphError {
    /// The top file cannot be read. An unreadable include is a problem in [`Self::Invalid`].
    #[error("cannot read the launch file {}: {source}; give the path of an existing YAML file", path.display())]
    Read { path: PathBuf, source: std::io::Error },

    /// Every problem found in the file, the files it includes and the arguments given.
    #[error("{}", paragraphs(problems))]
    Invalid { problems: Vec<Problem> },
}

impl GraphError {
    /// Returns the problems that have a location in a file or an argument.
    pub fn problems(&self) -> &[Problem] {
        match self {
            Self::Read { .. } => &[],
            Self::Invalid { problems } => problems,
        }
    }
}

fn paragraphs(problems: &[Problem]) -> String {
    problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n\n")
}
