//! Errors in loading rules.

use std::path::PathBuf;

use tidewire_yaml::Problem;

/// The error of [`crate::Rules::load`] and [`crate::Rules::parse`].
#[derive(Debug, thiserror::Error)]
pub enum RulesError {
    /// The file cannot be read.
    #[error("cannot read the rules {}: {source}; give the path of an existing YAML file", path.display())]
    Read {
        /// The path as the caller gave it.
        path: PathBuf,
        source: std::io::Error,
    },
    /// Every problem found in the file.
    #[error("{}", problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n\n"))]
    Invalid {
        /// Each problem has its position and a remedy.
        problems: Vec<Problem>,
    },
}
