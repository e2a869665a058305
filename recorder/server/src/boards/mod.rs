//! Boards: groups of panels for the dashboard. Each is a small YAML text, written by hand or saved from the dashboard.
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
//! `parse` and `panel` read that text. It is kept in a [`folder`] of files, or [in the recording](SavedBoards).

mod axes;
mod check;
pub mod folder;
mod panel;
mod parse;
mod saved;
mod values;

use std::collections::BTreeMap;
use std::path::Path;

use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};

use panel::Panel;
pub use parse::parse;
pub use saved::SavedBoards;

pub const MAX_BOARD_BYTES: usize = 256 << 10;

/// Checks a board file, and returns the number of its charts.
///
/// # Errors
/// The file cannot be read, or all its errors, each with its position and a remedy.
pub fn check_board(path: &Path) -> Result<usize, String> {
    check::check(&folder::source(path)?)
}

/// The contents of a board file.
#[derive(Debug, PartialEq)]
pub struct Board {
    title: String,
    time: Time,
    compare: Option<Comparison>,
    zone: Option<String>,
    variables: Vec<Variable>,
    panels: Vec<Panel>,
}

impl Board {
    /// Maps ROS 2 topic names to their names in the recording.
    pub fn resolve(&mut self, has_topic: impl Fn(&str) -> bool) {
        let series = self.panels.iter_mut().flat_map(|panel| &mut panel.series);
        let variables = self.variables.iter_mut().map(|it| &mut it.table);
        for table in series.map(|it| &mut it.pick.table).chain(variables) {
            if let Some(topic) = tidewire_qos::names::dds_topic(table)
                && has_topic(&topic)
                && !has_topic(table)
            {
                *table = topic;
            }
        }
    }

    /// Removes the tables that a caller may not read, and SQL, which may name them. Returns whether any panel is left.
    pub fn narrow(&mut self, may_read: impl Fn(&str) -> bool) -> bool {
        self.variables.retain(|variable| may_read(&variable.table));
        self.panels.retain_mut(|panel| {
            panel.series.retain(|series| may_read(&series.pick.table));
            panel.series.len() >= panel.kind.min_series()
        });
        !self.panels.is_empty()
    }

    /// The fields of each panel that has some.
    fn charts(&self) -> Vec<Vec<&Pick>> {
        let charts = self.panels.iter().filter(|it| it.kind.has_fields() && it.sql.is_none());
        charts.map(|panel| panel.series.iter().map(|it| &it.pick).collect()).collect()
    }
}

impl Serialize for Board {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let optional = usize::from(self.zone.is_some()) + usize::from(self.compare.is_some());
        let mut all = serializer.serialize_struct("Board", 5 + optional)?;
        all.serialize_field("title", &self.title)?;
        all.serialize_field("time", &self.time)?;
        all.serialize_field("charts", &self.charts())?;
        if let Some(compare) = &self.compare {
            all.serialize_field("compare", compare)?;
        }
        if let Some(zone) = &self.zone {
            all.serialize_field("zone", zone)?;
        }
        all.serialize_field("variables", &self.variables)?;
        all.serialize_field("panels", &self.panels)?;
        all.end()
    }
}

#[derive(Debug, PartialEq, Serialize)]
#[serde(untagged)]
enum Time {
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
struct Pick {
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
pub struct Entry {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub board: Option<Board>,
    /// Why the file is not a valid board.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl Entry {
    pub fn new(name: &str, board: Result<Board, String>) -> Self {
        let error = board.as_ref().err().cloned();
        Self { name: name.to_owned(), board: board.ok(), error }
    }
}
