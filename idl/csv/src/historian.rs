//! Recognises two habits in the exports of process historians (PI, Wonderware, Ignition, WinCC).
//!
//! In the *long form*, each row has one value, and another column names its series (its "tag").
//! A *state* is a word such as `Shutdown` that stands in place of a number.
//!
//! All names in this file are written and compared without case and punctuation.

use crate::cell::{Appearance, appearance};
use crate::layout::Layout;
use crate::options::normal;

/// Names of the column that says which series a row is of.
const TAG_NAMES: [&str; 12] = [
    "tag",
    "tagname",
    "tagpath",
    "tagid",
    "varname",
    "variablename",
    "pointname",
    "pipoint",
    "pitag",
    "valueid",
    "itemid",
    "datapoint",
];
/// Other tables have these names, too, so they mark the series only beside a quality or numbers.
const COMMON_SERIES_NAMES: [&str; 8] =
    ["name", "datasource", "path", "item", "itemname", "variable", "attribute", "signal"];
/// Names of the column of values.
const VALUE_NAMES: [&str; 8] =
    ["value", "varvalue", "tagvalue", "realvalue", "floatvalue", "val", "wert", "messwert"];
/// Names of the column that says whether a value is good.
const QUALITY_NAMES: [&str; 8] = [
    "quality",
    "qualitycode",
    "opcquality",
    "dataquality",
    "validity",
    "status",
    "questionable",
    "good",
];

/// What PI writes in place of a number, without case and punctuation.
const STATES: [&str; 22] = [
    "badinput",
    "iotimeout",
    "shutdown",
    "ptcreated",
    "nodata",
    "commfail",
    "scanoff",
    "calcfailed",
    "configure",
    "intfshut",
    "overrange",
    "underrange",
    "notconnect",
    "arcoffline",
    "noresult",
    "outofserv",
    "baddata",
    "bad",
    "unitdown",
    "equipfail",
    "nosample",
    "scantimeout",
];

/// Longer cells are not compared with the states.
const MAX_STATE_BYTES: usize = 16;

/// Whether only historians give this name to the column of a row's series.
pub fn is_tag_name(name: &str) -> bool {
    TAG_NAMES.contains(&normal(name).as_str())
}

/// Whether historians, among others, give this name to the column of a row's series.
pub fn is_series_name(name: &str) -> bool {
    is_tag_name(name) || COMMON_SERIES_NAMES.contains(&normal(name).as_str())
}

/// Whether a name means just "value".
pub fn is_value_name(name: &str) -> bool {
    VALUE_NAMES.contains(&normal(name).as_str())
}

/// Whether a cell is one of the system states of a historian.
pub(crate) fn is_state(cell: &str) -> bool {
    let letters =
        cell.bytes().filter(u8::is_ascii_alphanumeric).map(|byte| byte.to_ascii_lowercase());
    cell.len() <= MAX_STATE_BYTES && STATES.iter().any(|state| letters.clone().eq(state.bytes()))
}

/// Where a row in long form has the name of its series and its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LongForm {
    pub series_cell: usize,
    pub value_cell: usize,
}

impl LongForm {
    /// Recognises the long form. `time_cells` are the indices of the time columns.
    pub fn find(layout: &Layout, time_cells: &[usize]) -> Option<Self> {
        if layout.names.iter().all(String::is_empty) {
            Self::find_by_order(layout, time_cells)
        } else {
            Self::find_by_names(layout, time_cells)
        }
    }

    /// Without a header, PI lists the tag, the time, the value and perhaps a quality.
    fn find_by_order(layout: &Layout, time_cells: &[usize]) -> Option<Self> {
        let form = Self { series_cell: 0, value_cell: 2 };
        let fits = time_cells == [1]
            && matches!(layout.names.len(), 3 | 4)
            && layout
                .cells(form.series_cell)
                .all(|cell| appearance(cell, &[]) == Appearance::Words)
            && has_numbers(layout, form.value_cell);
        fits.then_some(form)
    }

    fn find_by_names(layout: &Layout, time_cells: &[usize]) -> Option<Self> {
        let names: Vec<String> = layout.names.iter().map(|name| normal(name)).collect();
        // A name that comes earlier in its list wins.
        let find_any = |wanted: &[&str]| {
            wanted
                .iter()
                .filter_map(|wanted| names.iter().position(|name| name == wanted))
                .find(|index| !time_cells.contains(index))
        };

        let value_cell = find_any(&VALUE_NAMES)?;
        let series_cell = match find_any(&TAG_NAMES) {
            Some(index) => index,
            None => {
                let index = find_any(&COMMON_SERIES_NAMES)?;
                if find_any(&QUALITY_NAMES).is_none() && !has_numbers(layout, value_cell) {
                    return None;
                }
                index
            }
        };

        // Beside `Monat`, `Tag` is German for "day".
        if names[series_cell] == "tag" && names.iter().any(|name| name == "monat") {
            return None;
        }
        Some(Self { series_cell, value_cell })
    }
}

fn has_numbers(layout: &Layout, column: usize) -> bool {
    layout.cells(column).any(|cell| appearance(cell, &[]) == Appearance::Number)
}
