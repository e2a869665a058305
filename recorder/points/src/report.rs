//! The report of a write: how many points were accepted, and why others were rejected.
//!
//! A [`PointError`] describes a rejected point of any format. Line protocol also yields a
//! [`Refusal`], which says the same in InfluxDB's wording. All rejections are counted, but only the
//! first few are described.

use std::fmt;

use serde::Serialize;
use tidewire_line::LineError;
use tidewire_table::{Kind, MAX_TAGS, TIME};

/// The text of a report describes at most this many rejections.
const MAX_REFUSALS: usize = 10;

/// A report keeps at most this many errors for a structured response.
const MAX_ERRORS: usize = 100;

/// An error quotes at most this much of a rejected line.
const MAX_QUOTED_BYTES: usize = 200;

/// How many points were accepted, and why others were rejected.
///
/// As text it has one error per line. Those of line protocol use the wording that InfluxDB's
/// clients match on.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// Points that became rows.
    pub taken: u64,
    /// Points that were rejected.
    pub refused: u64,
    /// The first 10 rejections, if the format is line protocol.
    pub refusals: Vec<Refusal>,
    /// The first 100 rejections, in any format.
    #[doc(alias = "errors")]
    pub mistakes: Vec<PointError>,
    /// Points whose values are all missing, NaN or infinite. They count as neither accepted nor
    /// rejected.
    pub left_out: u64,
}

/// The error of a point, and its position. It can be serialised for the client:
///
/// ```
/// use tidewire_points::{Format, Heads, Reader, Target};
/// use tidewire_table::Batch;
///
/// let (heads, batch) = (Heads::default(), Batch::new(Default::default()));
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

impl Report {
    /// Counts a rejected line of line protocol. `describe` is only called while there is room for
    /// details.
    pub(crate) fn refuse_line(&mut self, describe: impl FnOnce() -> Refusal) {
        self.refuse_line_with_error(|| {
            let refusal = describe();
            let error = refusal.to_point_error();
            (refusal, error)
        });
    }

    /// Counts a line with a syntax error, whose column is known.
    pub(crate) fn refuse_syntax(&mut self, line: u64, text: &[u8], syntax: LineError) {
        self.refuse_line_with_error(|| {
            let refusal = Refusal::unparsable(line, text, syntax.to_string());
            let column = Some(syntax.column as u64);
            let error = PointError { column, ..PointError::in_line(line, syntax.what) };
            (refusal, error)
        });
    }

    fn refuse_line_with_error(&mut self, describe: impl FnOnce() -> (Refusal, PointError)) {
        self.refused += 1;
        if self.mistakes.len() < MAX_ERRORS {
            let (refusal, error) = describe();
            self.mistakes.push(error);
            if self.refusals.len() < MAX_REFUSALS {
                self.refusals.push(refusal);
            }
        }
    }

    /// Counts a rejected point of another format than line protocol.
    pub(crate) fn refuse_point(&mut self, describe: impl FnOnce() -> PointError) {
        self.refuse_points(1, describe);
    }

    /// Counts points that are rejected with one error. An error counts as at least one point.
    pub(crate) fn refuse_points(&mut self, count: u64, describe: impl FnOnce() -> PointError) {
        self.refused += count.max(1);
        if self.mistakes.len() < MAX_ERRORS {
            self.mistakes.push(describe());
        }
    }
}

impl Refusal {
    pub(crate) fn unparsable(line: u64, text: &[u8], reason: String) -> Self {
        Self::Unparsable { line, text: quote(text), reason }
    }

    fn to_point_error(&self) -> PointError {
        match self {
            Self::Unparsable { line, reason, .. } => PointError::in_line(*line, reason),
            Self::Conflict { line, field, found, known, .. } => {
                let found = found.name();
                let known = known.name();
                let reason = format!("the field is of type {known}, and this is of type {found}");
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

/// The reason for rejecting a point that would expire at once.
pub const TOO_OLD: &str = "the point is older than its retention policy keeps";

impl PointError {
    pub(crate) fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), ..Self::default() }
    }

    fn in_line(line: u64, reason: impl Into<String>) -> Self {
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

/// The beginning of a rejected line, for display.
fn quote(line: &[u8]) -> String {
    let text = String::from_utf8_lossy(&line[..line.len().min(MAX_QUOTED_BYTES)]);
    let text: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    if line.len() > MAX_QUOTED_BYTES { text + "…" } else { text }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let messages: Vec<String> = if self.refusals.is_empty() {
            self.mistakes.iter().take(MAX_REFUSALS).map(PointError::to_string).collect()
        } else {
            self.refusals.iter().map(Refusal::to_string).collect()
        };
        f.write_str(&messages.join("\n"))?;
        match self.refused - messages.len() as u64 {
            0 => Ok(()),
            more if self.refusals.is_empty() => write!(f, "\nand {more} more points"),
            more => write!(f, "\nand {more} more lines"),
        }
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
