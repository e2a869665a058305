//! The report of a write: accepted and rejected points.

use std::fmt;

use serde::Serialize;
use tidewire_table::{Kind, MAX_TAGS, TIME};

/// Refusals that are reported as text.
const MAX_REFUSALS: usize = 10;

/// Errors that are kept for a structured response.
const MAX_ERRORS: usize = 100;

/// Bytes of a rejected line that are quoted.
const MAX_QUOTED_BYTES: usize = 200;

/// How many points were accepted, and why others were rejected.
///
/// As text it has one error per line. Those of line protocol use the wording that InfluxDB's clients match on.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// Points that became rows.
    pub taken: u64,
    /// Points that did not.
    pub refused: u64,
    /// The first 10 of them, if they were line protocol.
    pub refusals: Vec<Refusal>,
    /// The first 100 of them in any format.
    #[doc(alias = "errors")]
    pub mistakes: Vec<PointError>,
    /// Prometheus samples without a number (NaN): neither accepted nor rejected.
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
    /// It is not valid line protocol.
    Unparsable {
        /// Its number, from 1.
        line: u64,
        /// How it begins.
        text: String,
        /// The position of the error, and what is expected there.
        reason: String,
    },
    /// A field has another type than before.
    Conflict {
        /// Its number, from 1.
        line: u64,
        measurement: String,
        field: String,
        /// What the line has.
        found: Kind,
        /// What the field had before.
        known: Kind,
    },
    /// A tag or a field is called `time`, which is reserved for the timestamp.
    Name {
        /// Its number, from 1.
        line: u64,
        measurement: String,
        is_tag: bool,
    },
    /// Its measurement would have too many different tags.
    Tags {
        /// Its number, from 1.
        line: u64,
        measurement: String,
    },
    /// It is older than its retention period.
    TooOld {
        /// Its number, from 1.
        line: u64,
    },
}

impl Report {
    /// Counts a rejected line of line protocol.
    pub(crate) fn refuse(&mut self, refusal: impl FnOnce() -> Refusal) {
        self.refused += 1;
        if self.mistakes.len() < MAX_ERRORS {
            let refusal = refusal();
            self.mistakes.push(refusal.point_error());
            if self.refusals.len() < MAX_REFUSALS {
                self.refusals.push(refusal);
            }
        }
    }

    /// Counts a rejected point of another format.
    pub(crate) fn point_error(&mut self, point_error: impl FnOnce() -> PointError) {
        self.refused += 1;
        if self.mistakes.len() < MAX_ERRORS {
            self.mistakes.push(point_error());
        }
    }
}

impl Refusal {
    fn point_error(&self) -> PointError {
        let (line, member, reason) = match self {
            Self::Unparsable { line, reason, .. } => {
                // The parser puts the position first: `column 12: expected a tag`.
                let positioned =
                    reason.strip_prefix("column ").and_then(|rest| rest.split_once(": "));
                let index =
                    positioned.and_then(|(column, what)| Some((column.parse().ok()?, what)));
                let (column, reason) = index.map_or((None, reason.as_str()), |(c, w)| (Some(c), w));
                return PointError { column, ..PointError::new(reason).line(*line) };
            }
            Self::Conflict { line, field, found, known, .. } => {
                let (found, known) = (found.name(), known.name());
                let reason = format!("the field is of type {known}, and this is of type {found}");
                (line, Some(field.clone()), reason)
            }
            Self::Name { line, .. } => {
                let reason = "each point has a time of its own: give it another name";
                (line, Some(TIME.to_owned()), reason.to_owned())
            }
            Self::Tags { line, measurement } => {
                (line, None, format!("at most {MAX_TAGS} different tags in \"{measurement}\""))
            }
            Self::TooOld { line } => (line, None, TOO_OLD.to_owned()),
        };
        PointError { member, ..PointError::new(reason).line(*line) }
    }
}

/// The reason for rejecting a point that would expire at once.
pub const TOO_OLD: &str = "the point is older than its retention policy keeps";

impl PointError {
    pub(crate) fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), ..Self::default() }
    }

    fn line(self, line: u64) -> Self {
        Self { line: Some(line), ..self }
    }
}

impl fmt::Display for PointError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut indices = Vec::new();
        indices.extend(self.line.map(|line| format!("line {line}")));
        indices.extend(self.column.map(|column| format!("column {column}")));
        indices.extend(self.index.map(|index| format!("point {index}")));
        indices.extend(self.member.as_ref().map(|member| format!("`{member}`")));
        match indices.is_empty() {
            true => f.write_str(&self.reason),
            false => write!(f, "{}: {}", indices.join(", "), self.reason),
        }
    }
}

/// The beginning of a rejected line, for display.
pub(crate) fn quote(line: &[u8]) -> String {
    let text = String::from_utf8_lossy(&line[..line.len().min(MAX_QUOTED_BYTES)]);
    let text: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    if line.len() > MAX_QUOTED_BYTES { text + "…" } else { text }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let positioned: Vec<String> = match self.refusals.is_empty() {
            true => self.mistakes.iter().take(MAX_REFUSALS).map(PointError::to_string).collect(),
            false => self.refusals.iter().map(Refusal::to_string).collect(),
        };
        f.write_str(&positioned.join("\n"))?;
        match self.refused - positioned.len() as u64 {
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
