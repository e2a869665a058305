//! Finds the zone of a table's local times, that is, of times that name none themselves.
//!
//! The first of these wins: `--zone`, the header of the time columns, a column of zones, a line
//! above the table. Without any, times count as UTC. The source is kept for the messages.

use jiff::tz::TimeZone;

use super::zones::{self, ZoneMention};
use crate::layout::Layout;
use crate::options::normal;
use crate::{CsvError, Options};

/// Where the zone of a table's local times comes from.
#[derive(Clone, Debug)]
pub(super) enum ZoneSource {
    /// The user has named the zone.
    Given(TimeZone),
    /// A text in the file speaks of the zone.
    Text {
        text: String,
        mention: ZoneMention,
    },
    /// A column has the zone of each row.
    Column {
        index: usize,
        name: String,
    },
    Unknown,
}

impl ZoneSource {
    pub fn find(
        layout: &Layout,
        time_cells: &[usize],
        options: &Options,
    ) -> Result<Self, CsvError> {
        if let Some(zone) = zones::zone(&options.zone)? {
            return Ok(Self::Given(zone));
        }
        let found = Self::in_header(layout, time_cells)
            .or_else(|| Self::in_column(layout))
            .or_else(|| layout.lines_above.iter().find_map(|line| Self::in_title(line)));
        Ok(found.unwrap_or(Self::Unknown))
    }

    fn in_header(layout: &Layout, time_cells: &[usize]) -> Option<Self> {
        let texts = time_cells
            .iter()
            .flat_map(|index| [layout.names.get(*index), layout.units.get(*index)]);
        texts.flatten().find_map(|text| {
            zones::mention(text).map(|mention| Self::Text { text: text.clone(), mention })
        })
    }

    fn in_column(layout: &Layout) -> Option<Self> {
        let index = (0..layout.names.len()).find(|index| holds_zones(layout, *index))?;
        let name = layout.label(index);
        if let Some(unknown) = layout.cells(index).find(|cell| zones::of_cell(cell).is_none()) {
            let text = format!("{name}: {unknown}");
            return Some(Self::Text { text, mention: ZoneMention::Unclear });
        }
        Some(Self::Column { index, name })
    }

    /// Reads a line such as `# Time zone: UTC-05:00`.
    fn in_title(line: &str) -> Option<Self> {
        let (key, value) = line.split_once([':', '=', ',', ';', '\t'])?;
        if !zones::is_label(key) {
            return None;
        }
        let value = value.trim_matches([' ', '"', ',', ';', '\t']);
        let mention = match zones::of_cell(value) {
            Some(zone) => ZoneMention::Zone(zone),
            None => zones::mention(value)?,
        };
        Some(Self::Text { text: value.to_owned(), mention })
    }

    /// The zone of all rows, unless each has its own.
    pub fn zone(&self) -> TimeZone {
        match self {
            Self::Given(zone) | Self::Text { mention: ZoneMention::Zone(zone), .. } => zone.clone(),
            _ => TimeZone::UTC,
        }
    }

    pub fn column(&self) -> Option<usize> {
        if let Self::Column { index, .. } = self { Some(*index) } else { None }
    }

    /// The zone, for the facts of an import.
    pub fn name(&self) -> String {
        match self {
            Self::Column { name, .. } => format!("that of column `{name}`"),
            _ => zone_name(&self.zone()),
        }
    }

    /// The message that refuses a table with local times, if the file is unclear about their zone.
    pub fn refusal(&self) -> Option<String> {
        let Self::Text { text, mention: ZoneMention::Unclear } = self else { return None };
        Some(format!(
            "`{text}` does not say clearly which zone the times are in; name it as in \
             `--zone America/Chicago`, `--zone +08:00` or `--zone UTC`"
        ))
    }

    /// What the user should know if the table has local times.
    pub fn note(&self) -> Option<String> {
        let what = match self {
            Self::Given(_) => return None,
            Self::Text { .. } if self.zone() == TimeZone::UTC => return None,
            Self::Text { text, .. } => format!("are in {}, as `{text}` says", self.name()),
            Self::Column { name, .. } => format!("take it from column `{name}`"),
            Self::Unknown => "count as UTC".to_owned(),
        };
        Some(format!("times without a zone {what}; `--zone` names another"))
    }
}

fn holds_zones(layout: &Layout, column: usize) -> bool {
    let Some(first) = layout.cells(column).next() else { return false };
    match normal(&layout.names[column]).as_str() {
        // These names also mean a part of a building, a sensor's offset, and a translation or
        // torque along z, so the first cell must confirm them.
        "zone" | "offset" => first.contains([':', '/']) && zones::of_cell(first).is_some(),
        "tz" => first.parse::<f64>().is_err() && zones::mention(first).is_some(),
        name => zones::is_label(name),
    }
}

fn zone_name(zone: &TimeZone) -> String {
    if let Some(name) = zone.iana_name() {
        return name.to_owned();
    }
    zone.to_fixed_offset().map_or_else(|_| "UTC".into(), |offset| offset.to_string())
}
