//! Where a rejected point is in its request, and what is wrong with it, for any format.

use std::fmt;

use serde::Serialize;

/// The reason for rejecting a point that would expire at once.
pub const TOO_OLD: &str = "the point is older than its retention policy keeps";

/// The error of a point, and its position. It can be serialised for the client:
///
/// ```
/// use tidewire_points::{Format, Heads, Reader, Target};
/// use tidewire_table::Batch;
///
/// let heads = Heads::default();
/// let batch = Batch::new(Default::default());
/// let mut reader = Reader::new(&Format::Json, &heads, batch, Target::default());
/// reader.read(br#"{"measurement": "tide", "fields": {"level": []}}"#, true);
/// let (_, report) = reader.end();
/// assert_eq!(
///     serde_json::to_string(&report.mistakes[0])?,
///     r#"{"line":1,"column":45,"member":"fields.level","reason":"expected a number, a string, true or false, found an array"}"#
/// );
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct PointError {
    /// The line, from 1, if the format has lines.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u64>,
    /// The character in the line, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub column: Option<u64>,
    /// The point's index in its array or message, from 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// The member of the point, or the column of the table, such as `fields.level`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// What is expected there, or the remedy.
    pub reason: String,
}

impl PointError {
    pub(crate) fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), ..Self::default() }
    }

    pub(super) fn in_line(line: u64, reason: impl Into<String>) -> Self {
        Self { line: Some(line), ..Self::new(reason) }
    }
}

impl fmt::Display for PointError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut location = Vec::new();
        location.extend(self.line.map(|line| format!("line {line}")));
        location.extend(self.column.map(|column| format!("column {column}")));
        location.extend(self.index.map(|index| format!("point {index}")));
        location.extend(self.member.as_ref().map(|member| format!("`{member}`")));
        if location.is_empty() {
            f.write_str(&self.reason)
        } else {
            write!(f, "{}: {}", location.join(", "), self.reason)
        }
    }
}
