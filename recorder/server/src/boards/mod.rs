//! Boards: groups of panels for the dashboard. Each is a small YAML text, written by hand or saved
//! from the dashboard.
//!
//! ```yaml
//! title: Pumps
//! last: 15m                # or `from:` and `to:` with dates
//! charts:
//!   - {table: vibration, fields: [x, y], tags: {point: plant/pump1}}
//!   - - {table: current, fields: amperes}      # two tables in one chart
//!     - {table: temperature, fields: celsius}
//! ```
//!
//! A *panel* is one item of `charts`. The types here are the parsed form, which the dashboard gets
//! as JSON. `parse` and `panel` read the text, which is kept in a [`folder`] of files, or [in the
//! recording](SavedBoards).

mod axes;
mod check;
pub mod folder;
mod panel;
mod parse;
mod saved;
mod values;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};
use sha2::{Digest, Sha256};
use tidewire_yaml::{Problem, Source};

use panel::Panel;

pub use parse::parse;
pub use saved::SavedBoards;

pub const MAX_BOARD_BYTES: usize = 256 << 10;

/// Checks a board file, and returns the number of its charts.
///
/// # Errors
/// The file cannot be read, or all its errors, each with its position and a remedy.
pub fn check_board(path: &Path) -> Result<usize, String> {
    folder::source(path).and_then(|source| check::check(&source)).map_err(|error| error.to_string())
}

/// Why a file or text is no board.
#[derive(Debug, thiserror::Error)]
pub enum BoardError {
    #[error("{} is too large for a board", .0.display())]
    TooLarge(PathBuf),
    #[error("{}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{}", describe(.0))]
    Invalid(Vec<Problem>),
}

fn describe(problems: &[Problem]) -> String {
    problems.iter().map(Problem::to_string).collect::<Vec<_>>().join("\n\n")
}

/// The contents of a board file.
#[derive(Debug, PartialEq)]
pub struct Board {
    title: String,
    time: BoardTime,
    compare: Option<Comparison>,
    /// The time zone in which the dashboard shows times.
    zone: Option<String>,
    variables: Vec<Variable>,
    panels: Vec<Panel>,
}

impl Board {
    /// Maps ROS 2 topic names to their names in the recording.
    pub fn resolve_ros_names(&mut self, has_topic: impl Fn(&str) -> bool) {
        let series = self.panels.iter_mut().flat_map(|panel| &mut panel.series);
        let variables = self.variables.iter_mut().map(|variable| &mut variable.table);
        for table in series.map(|series| &mut series.selection.table).chain(variables) {
            if let Some(topic) = tidewire_qos::names::dds_topic(table)
                && has_topic(&topic)
                && !has_topic(table)
            {
                *table = topic;
            }
        }
    }

    /// Removes the tables that a caller may not read, and SQL, which may name them. Returns whether
    /// any panel is left.
    pub fn retain_readable(&mut self, may_read: impl Fn(&str) -> bool) -> bool {
        self.variables.retain(|variable| may_read(&variable.table));
        self.panels.retain_mut(|panel| {
            panel.series.retain(|series| may_read(&series.selection.table));

            // A panel with SQL has no series, so this removes it too.
            panel.series.len() >= panel.kind.min_series()
        });
        !self.panels.is_empty()
    }

    /// The fields of each panel that has some.
    fn charts(&self) -> Vec<Vec<&FieldSelection>> {
        let charts =
            self.panels.iter().filter(|panel| panel.kind.has_fields() && panel.sql.is_none());
        charts.map(|panel| panel.series.iter().map(|series| &series.selection).collect()).collect()
    }
}

/// This is not derived, because the JSON also has `charts`, which is computed from the panels.
impl Serialize for Board {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let optional = usize::from(self.zone.is_some()) + usize::from(self.compare.is_some());
        let mut object = serializer.serialize_struct("Board", 5 + optional)?;
        object.serialize_field("title", &self.title)?;
        object.serialize_field("time", &self.time)?;
        object.serialize_field("charts", &self.charts())?;
        if let Some(compare) = &self.compare {
            object.serialize_field("compare", compare)?;
        }
        if let Some(zone) = &self.zone {
            object.serialize_field("zone", zone)?;
        }
        object.serialize_field("variables", &self.variables)?;
        object.serialize_field("panels", &self.panels)?;
        object.end()
    }
}

/// The time range that the board shows.
#[derive(Debug, PartialEq, Serialize)]
#[serde(untagged)]
enum BoardTime {
    /// Seconds up to now.
    Last(f64),
    /// Microseconds since the Unix epoch.
    Range { from: i64, to: i64 },
}

/// The earlier range that panels show beside the board's own.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Comparison {
    /// The range of the same length that ends where the board's begins.
    Previous,
    #[serde(untagged)]
    SecondsEarlier(f64),
}

/// A field of all series with these tags.
#[derive(Debug, PartialEq, Serialize)]
struct FieldSelection {
    table: String,
    field: String,
    tags: BTreeMap<String, String>,
}

/// A choice among the values of a tag. Panels use it as `$name`.
#[derive(Debug, PartialEq, Serialize)]
struct Variable {
    name: String,
    table: String,
    tag: String,
    /// `None` chooses all.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
}

/// A board with its name.
#[derive(Debug, Serialize)]
pub struct NamedBoard {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub board: Option<Board>,
    /// Why the file is not a valid board.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// This changes with the text. `If-Match` names it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

impl NamedBoard {
    pub fn read(name: &str, source: Result<Arc<Source>, BoardError>) -> Self {
        let version = source.as_deref().ok().map(version_of);
        let board = source.and_then(|source| parse(&source));
        let error = board.as_ref().err().map(BoardError::to_string);
        Self { name: name.to_owned(), board: board.ok(), error, version }
    }
}

pub fn version_of(source: &Source) -> String {
    tidewire_text::hex(&Sha256::digest(&source.text)[..8])
}
