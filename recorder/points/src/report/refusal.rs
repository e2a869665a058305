//! Why a line of line protocol was rejected, in InfluxDB's wording.
//!
//! InfluxDB's clients match on phrases such as `field type conflict`, so these must not change.

use std::fmt;

use tidewire_table::{Kind, MAX_TAGS, TIME};

use super::point_error::{PointError, TOO_OLD};

/// An error quotes at most this much of a rejected line.
const MAX_QUOTED_BYTES: usize = 200;

/// Why a line was rejected.
#[derive(Clone, Debug, PartialEq)]
pub enum Refusal {
    /// The line is not valid line protocol.
    Unparsable {
        /// The line number, from 1.
        line: u64,
        /// The beginning of the line.
        text: String,
        /// The position of the error, and what is expected there.
        reason: String,
    },
    /// A field has another type than before.
    Conflict {
        /// The line number, from 1.
        line: u64,
        measurement: String,
        field: String,
        /// The field's type in this line.
        found: Kind,
        /// The field's type in the table.
        known: Kind,
    },
    /// A tag or a field is called `time`, which is reserved for the timestamp.
    Name {
        /// The line number, from 1.
        line: u64,
        measurement: String,
        is_tag: bool,
    },
    /// The measurement would have too many different tags.
    Tags {
        /// The line number, from 1.
        line: u64,
        measurement: String,
    },
    /// The point is older than its retention period.
    TooOld {
        /// The line number, from 1.
        line: u64,
    },
}

impl Refusal {
    pub(crate) fn unparsable(line: u64, text: &[u8], reason: String) -> Self {
        Self::Unparsable { line, text: quote(text), reason }
    }

    /// Describes the same rejection in the form that all formats share.
    pub(super) fn to_point_error(&self) -> PointError {
        match self {
            Self::Unparsable { line, reason, .. } => PointError::in_line(*line, reason),
            Self::Conflict { line, field, found, known, .. } => {
                let example = example_in_line(*known);
                let found = found.name();
                let known = known.name();
                let reason = format!(
                    "the field is of type {known}, and this is of type {found}; write it like {example}"
                );
                PointError { member: Some(field.clone()), ..PointError::in_line(*line, reason) }
            }
            Self::Name { line, .. } => {
                let reason = "each point has a time of its own: give it another name";
                PointError { member: Some(TIME.to_owned()), ..PointError::in_line(*line, reason) }
            }
            Self::Tags { line, measurement } => {
                let reason = format!("at most {MAX_TAGS} different tags in \"{measurement}\"");
                PointError::in_line(*line, reason)
            }
            Self::TooOld { line } => PointError::in_line(*line, TOO_OLD),
        }
    }
}

/// How line protocol writes a value of a kind.
fn example_in_line(kind: Kind) -> &'static str {
    match kind {
        Kind::Float => "1.5 or 1",
        Kind::Integer => "1i",
        Kind::Unsigned => "1u",
        Kind::Boolean => "true",
        Kind::Text => "\"text\"",
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unparsable { line, text, reason } => {
                write!(f, "unable to parse '{text}': line {line}, {reason}")
            }
            Self::Conflict { line, measurement, field, found, known } => write!(
                f,
                "field type conflict: line {line}: input field \"{field}\" on measurement \
                 \"{measurement}\" is type {}, already exists as type {}",
                found.name(),
                known.name()
            ),
            Self::Name { line, measurement, is_tag } => {
                let (key, what) =
                    if *is_tag { ("tag key", "tag") } else { ("field name", "field") };
                write!(
                    f,
                    "invalid {key}: line {line}: input {what} \"{TIME}\" on measurement \"{measurement}\" is \
                     invalid, since each point has a time of its own: give it another name"
                )
            }
            Self::Tags { line, measurement } => write!(
                f,
                "max-tags limit exceeded: line {line}: measurement \"{measurement}\" would have more than \
                 {MAX_TAGS} different tags: send what differs from line to line as the value of a tag"
            ),
            Self::TooOld { line } => write!(
                f,
                "points beyond retention policy: line {line} is older than its retention policy \
                 keeps"
            ),
        }
    }
}

/// The beginning of a rejected line, for display.
fn quote(line: &[u8]) -> String {
    let text = String::from_utf8_lossy(&line[..line.len().min(MAX_QUOTED_BYTES)]);
    let text: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    if line.len() > MAX_QUOTED_BYTES { text + "…" } else { text }
}
