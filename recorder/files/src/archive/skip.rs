//! Tells the data in an archive or a workbook from what lies beside it, such as a readme or a
//! checksum. Some members are skipped by their names, and others after their import has failed.

use std::path::Path;

use crate::ImportError;
use crate::content::{DetectedFile, FileContent};
use crate::file_name::extension;
use crate::rows::{Kind, kind};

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

    // IMPORTANT: the public errors of `rows` and `tidewire-csv` have no variants for these cases,
    // so the phrases must match their messages.
    let message = error.to_string();
    let is_empty_text =
        message.contains("the file is empty") || message.contains("no rows below the header");
    if message.contains("it has no rows") || (is_empty_text && detected.head_is_whole_file()) {
        return Some("it has no rows");
    }
    if member.is_some_and(has_data_extension) {
        return None;
    }
    let is_sheet = member.is_none();
    if message.contains("no column holds a time") && (is_sheet || !looks_like_table(&detected.head))
    {
        return Some("no column holds a time; `--time` names one");
    }

    let is_other_content = match detected.content {
        FileContent::Unknown => true,
        FileContent::Rows(Kind::Csv) => !looks_like_table(&detected.head),
        FileContent::Rows(Kind::Json) => message.contains("no line of it is an object"),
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
