//! Exports of process historians (PI, Wonderware, Ignition, WinCC): the long form, and states among numbers.

use crate::cell::{Appearance, look};
use crate::layout::Layout;
use crate::options::normal;

/// Names of the column that says which series a row is of.
const SERIES: [&str; 12] = [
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
/// The same, but only beside a quality or numbers: other tables have them, too.
const COMMON_SERIES: [&str; 8] =
    ["name", "datasource", "path", "item", "itemname", "variable", "attribute", "signal"];
const VALUES: [&str; 8] =
    ["value", "varvalue", "tagvalue", "realvalue", "floatvalue", "val", "wert", "messwert"];
const QUALITIES: [&str; 8] = [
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

/// Whether only historians give this name to the column of a row's series.
pub fn is_tag_name(name: &str) -> bool {
    SERIES.contains(&normal(name).as_str())
}

/// Whether historians, among others, give this name to the column of a row's series.
pub fn is_series_name(name: &str) -> bool {
    is_tag_name(name) || COMMON_SERIES.contains(&normal(name).as_str())
}

/// Whether a name means just "value".
pub fn is_value_name(name: &str) -> bool {
    VALUES.contains(&normal(name).as_str())
}

/// Whether a cell is one of the system states of a historian.
pub(crate) fn is_state(cell: &str) -> bool {
    let letters =
        || cell.bytes().filter(u8::is_ascii_alphanumeric).map(|it| it.to_ascii_lowercase());
    cell.len() <= 16 && STATES.iter().any(|state| letters().eq(state.bytes()))
}

/// A table with a row for each value of each series: the indices of two of its cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LongForm {
    pub series: usize,
    pub value: usize,
}

impl LongForm {
    /// Recognises it by the names of the columns, or without a header by their order. `time` are those of the time.
    pub fn find(layout: &Layout, time: &[usize]) -> Option<Self> {
        let looks = |at: usize| layout.cells(at).map(|cell| look(cell, &[]));
        let has_numbers = |at: usize| looks(at).any(|look| look == Appearance::Number);
        if layout.names.iter().all(String::is_empty) {
            // Tag, time, value and perhaps a quality, as PI lists them.
            let is_long = time == [1]
                && matches!(layout.names.len(), 3 | 4)
                && looks(0).all(|look| look == Appearance::Words)
                && has_numbers(2);
            return is_long.then_some(Self { series: 0, value: 2 });
        }
        let names: Vec<String> = layout.names.iter().map(|name| normal(name)).collect();
        let find = |wanted: &[&str]| {
            let at = |wanted: &&str| names.iter().position(|name| name == wanted);
            wanted.iter().filter_map(at).find(|at| !time.contains(at))
        };
        let value = find(&VALUES)?;
        let is_measured = |_: &usize| find(&QUALITIES).is_some() || has_numbers(value);
        let series = find(&SERIES).or_else(|| find(&COMMON_SERIES).filter(is_measured));
        // German for "day".
        let is_day = |at: &usize| names[*at] == "tag" && names.iter().any(|name| name == "monat");
        Some(Self { series: series.filter(|at| !is_day(at))?, value })
    }
}
