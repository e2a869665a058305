//! The rules for column names and the messages that the readers of several formats share.

use std::path::Path;

use tidewire_csv::Reading;

use super::sink::{Fact, FileColumn};
use super::{RowsError, Settings};

pub const ASSUMED_UTC: &str = "times without a zone are read as UTC; `--zone` sets another";
pub const POINT_WITHOUT_TIME: &str = "it has no time, so the next import would add it again";

/// Why a row is rejected whose cell does not fit an exact decimal.
#[derive(Debug, thiserror::Error)]
#[error("`{cell}` in column `{column}` is not a decimal of at most 38 digits")]
pub struct NotDecimal {
    pub cell: String,
    pub column: String,
}

/// Makes a valid name for a file's column: `time` is reserved for the timestamp, and a blank name
/// is replaced by the column's number.
pub fn column_name(name: &str, index: usize) -> String {
    let name = name.replace('\0', "");
    if name.trim().is_empty() {
        format!("column {}", index + 1)
    } else if name == "time" {
        "time_1".to_owned()
    } else {
        name
    }
}

/// Describes which columns became tags.
pub fn tags_fact<'c>(columns: impl IntoIterator<Item = &'c FileColumn>) -> Fact {
    let tags = columns.into_iter().filter(|column| column.is_tag);
    let names: Vec<String> = tags.map(|column| format!("`{}`", column.name)).collect();
    ("tags", if names.is_empty() { "none".to_owned() } else { names.join(", ") })
}

/// Selects the facts that say how times are read.
pub fn time_facts(facts: &[Fact]) -> impl Iterator<Item = &Fact> {
    facts.iter().filter(|(name, _)| matches!(*name, "time" | "zone"))
}

/// Whether the facts name another zone than UTC.
pub fn has_local_zone(facts: &[Fact]) -> bool {
    facts.iter().any(|(name, zone)| *name == "zone" && zone != "UTC")
}

/// Selects the CSV detection's guesses about times, for formats that borrow only that part of it.
pub fn time_guesses(reading: &Reading) -> impl Iterator<Item = String> {
    reading.guesses().iter().filter(|guess| guess.contains("time")).cloned()
}

/// Fails if `--tag` or `--exact` names a column that is not among the `present` ones.
pub fn check_named_columns(
    path: &Path,
    settings: &Settings,
    present: &[String],
) -> Result<(), RowsError> {
    for (option, names) in [("tag", &settings.tags), ("exact", &settings.exact)] {
        if let Some(missing) = names.iter().find(|name| !present.contains(name)) {
            return Err(missing_column(path, option, missing, present.iter().map(String::as_str)));
        }
    }
    Ok(())
}

/// Builds the error for an option that names a missing column.
pub fn missing_column<'n>(
    path: &Path,
    option: &str,
    name: &str,
    present: impl Iterator<Item = &'n str>,
) -> RowsError {
    let present = present.collect::<Vec<_>>().join("`, `");
    let what = format!("there is no column `{name}` for `--{option}`; there are `{present}`");
    RowsError::file(path, what)
}

/// Words the note on a column with numbers that a double does not keep.
pub fn rounding_note(number: &str, column: &str) -> String {
    format!(
        "`{number}` in column `{column}` has more digits than a double keeps, and is rounded; \
         `--exact '{column}'` stores exact decimals"
    )
}
