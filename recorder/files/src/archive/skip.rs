//! Tells the data in an archive or a workbook from what lies beside it, such as a readme or a
//! checksum. Some members are skipped by their names, and others after their import has failed.

use std::path::Path;

use tidewire_csv::CsvError;

use crate::ImportError;
use crate::content::{DetectedFile, FileContent};
use crate::file_name::extension;
use crate::rows::{Kind, RowsError, kind};

/// A member with one of these extensions is meant as data, so it is an error if it cannot be
/// imported.
const DATA_EXTENSIONS: [&str; 14] = [
    "csv", "tsv", "lp", "jsonl", "ndjson", "parquet", "arrow", "arrows", "feather", "xlsx", "mf4",
    "rrd", "mcap", "db3",
];

/// So many lines decide whether a text looks like a table.
const SAMPLE_LINES: usize = 500;

/// Whether a file manager, Excel or SQLite made a member for its own use.
pub fn is_litter(member: &str) -> bool {
    let base = member.rsplit('/').next().unwrap_or_default();
    member.split('/').any(|part| part == "__MACOSX")
        || ["._", "~$"].iter().any(|start| base.starts_with(start))
        || [".db3-wal", ".db3-shm", ".db3-journal"].iter().any(|end| base.ends_with(end))
        || matches!(base, ".DS_Store" | "Thumbs.db" | "desktop.ini")
}

/// Whether a member is documentation, which may well show sample rows.
pub fn is_documentation(member: &Path) -> bool {
    let base = member.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let stem = base.split('.').next().unwrap_or_default();
    let has_usual_name = matches!(stem, "readme" | "license" | "licence" | "changelog");
    extension(member) == "md" || (has_usual_name && !has_data_extension(member))
}

fn has_data_extension(member: &Path) -> bool {
    DATA_EXTENSIONS.contains(&extension(member).as_str())
}

/// What a reader has looked for in vain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MissingContent {
    /// A Parquet or Arrow file has only a schema.
    Rows,
    /// The beginning of a text has at most a header.
    DataLines,
    TimeColumn,
    JsonObjects,
}

impl MissingContent {
    /// Only the wording tells these cases apart. [`RowsError`] and [`CsvError`] are released as
    /// exhaustive enums, so a variant for each would break the programs that match on them.
    ///
    /// IMPORTANT: the phrases must match the messages of `rows` and `tidewire-csv`.
    fn from_error_text(error: &ImportError) -> Option<Self> {
        let ImportError::Rows(error) = error else { return None };
        // The path is left out, since a file may have any name.
        let (RowsError::File { what, .. } | RowsError::Text(CsvError::Place { what, .. })) = error
        else {
            return None;
        };
        match what.as_str() {
            "it has no rows" => Some(Self::Rows),
            "the file is empty" | "no rows below the header" => Some(Self::DataLines),
            _ if what.starts_with("no line of it is an object") => Some(Self::JsonObjects),
            // The reader of annotated CSV puts the line's number first.
            _ if what.contains("no column holds a time") => Some(Self::TimeColumn),
            _ => None,
        }
    }
}

/// Returns why a member or a sheet that failed with `error` is merely skipped, or `None` if it is
/// data and the error stands. For a sheet, `member` is `None`.
pub fn reason(
    error: &ImportError,
    member: Option<&Path>,
    detected: &DetectedFile,
) -> Option<&'static str> {
    if error.is_of_recording() {
        return None;
    }
    if matches!(error, ImportError::Nothing { .. }) {
        return Some("it has no data");
    }

    let missing = MissingContent::from_error_text(error);
    let is_empty_text = missing == Some(MissingContent::DataLines) && detected.head_is_whole_file();
    if missing == Some(MissingContent::Rows) || is_empty_text {
        return Some("it has no rows");
    }
    if member.is_some_and(has_data_extension) {
        return None;
    }
    let is_sheet = member.is_none();
    if missing == Some(MissingContent::TimeColumn)
        && (is_sheet || !looks_like_table(&detected.head))
    {
        return Some("no column holds a time; `--time` names one");
    }

    let is_other_content = match detected.content {
        FileContent::Unknown => true,
        FileContent::Rows(Kind::Csv) => !looks_like_table(&detected.head),
        FileContent::Rows(Kind::Json) => missing == Some(MissingContent::JsonObjects),
        _ => false,
    };
    is_other_content.then_some("it is not a table")
}

/// Whether at least half of the first lines have a digit and equally many cells.
fn looks_like_table(head: &[u8]) -> bool {
    let Some(text) = kind::decode_head(head) else { return false };
    let lines: Vec<&str> =
        text.lines().filter(|line| !line.trim().is_empty()).take(SAMPLE_LINES).collect();

    [',', ';', '\t', '|'].into_iter().any(|separator| {
        let mut separator_counts: Vec<usize> = lines
            .iter()
            .filter(|line| line.contains(|c: char| c.is_ascii_digit()))
            .map(|line| line.matches(separator).count())
            .filter(|count| *count > 0)
            .collect();
        separator_counts.sort_unstable();
        let mut equal_runs = separator_counts.chunk_by(|one, other| one == other);
        equal_runs.any(|run| run.len() * 2 >= lines.len())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_file_is_not_taken_for_its_error() {
        let empty = RowsError::file(Path::new("a.parquet"), "it has no rows");
        let damaged = RowsError::unreadable(Path::new("it has no rows.parquet"), "it is cut off");

        assert_eq!(MissingContent::from_error_text(&empty.into()), Some(MissingContent::Rows));
        assert_eq!(MissingContent::from_error_text(&damaged.into()), None);
    }
}
