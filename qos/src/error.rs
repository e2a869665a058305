//! Errors in QoS and profile files, with place and remedy.

use std::fmt;
use std::path::PathBuf;

use crate::validate::Inconsistency;

/// One thing wrong in a profile file, with the place a caret can point at.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Problem {
    /// The file's path, or the name the text was parsed under.
    pub file: String,
    /// The line number, from 1.
    pub line: u32,
    /// The position in the line, in characters from 1.
    pub column: u32,
    /// How many characters the caret underlines, at least 1.
    pub width: usize,
    /// The whole line, which is quoted above the caret.
    pub text: String,
    /// What is wrong.
    pub what: String,
    /// What to do about it.
    pub remedy: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, line, column, width, text, what, remedy } = self;
        let indent = " ".repeat(line.to_string().len());
        // Tabs stay tabs, so that the caret stands under its character at any tab width.
        let before = text.chars().take(*column as usize - 1);
        let padding: String = before.map(|c| if c == '\t' { '\t' } else { ' ' }).collect();
        let carets = "^".repeat((*width).max(1));

        writeln!(f, "{file}:{line}:{column}: {what}")?;
        writeln!(f, "{indent} |")?;
        writeln!(f, "{line} | {text}")?;
        writeln!(f, "{indent} | {padding}{carets}")?;
        write!(f, "{indent} = {remedy}")
    }
}

/// A place in a profile file: a [`Problem`] without its message. Definitions keep theirs, because
/// some problems only show when the text of the file is gone.
#[derive(Clone, Debug, Default)]
pub(crate) struct FilePlace {
    pub file: String,
    pub line: u32,
    pub column: u32,
    pub width: usize,
    pub text: String,
}

impl FilePlace {
    pub(crate) fn problem(&self, what: impl Into<String>, remedy: impl Into<String>) -> Problem {
        let Self { file, line, column, width, text } = self.clone();
        Problem { file, line, column, width, text, what: what.into(), remedy: remedy.into() }
    }
}

fn one_per_line<T: fmt::Display>(items: &[T]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

/// A QoS or profile is invalid or cannot be loaded. A `place` names the file that was searched.
#[derive(Debug, thiserror::Error)]
pub enum QosError {
    /// The file cannot be read.
    #[error(
        "cannot read the QoS profiles in {}: {source}; give --qos an existing DDS-XML file or the \
         name of a shipped profile ({})",
        path.display(),
        crate::shipped::names().join(", ")
    )]
    Read { path: PathBuf, source: std::io::Error },

    /// The document is not DDS-XML, or names what does not exist; every problem found is listed.
    #[error("{}", one_per_line(problems))]
    Document { problems: Vec<Problem> },

    /// There is no profile of this name.
    #[error("no QoS profile `{name}` in {place}; {remedy}")]
    UnknownProfile { name: String, place: String, remedy: String },

    /// Several libraries of one file have a profile of this name.
    #[error("{place} has several QoS profiles `{name}`; write one of {}", known.join(", "))]
    Ambiguous { name: String, place: String, known: Vec<String> },

    /// A file has several profiles, and not exactly one is marked `is_default_qos="true"`.
    #[error(
        "{place} has {} QoS profiles; name one as {place}::PROFILE: {}",
        known.len(),
        known.join(", ")
    )]
    ProfileNeeded { place: String, known: Vec<String> },

    /// A QoS whose policies contradict each other (DDS 1.4, 2.2.3: INCONSISTENT_POLICY).
    #[error("the QoS contradicts itself: {}", one_per_line(problems))]
    Inconsistent { problems: Vec<Inconsistency> },
}
