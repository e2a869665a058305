//! The log files of a run. Each node has one, to which all its processes append their output.

use std::path::{Path, PathBuf};

/// The log of `name` in `folder`. That is a node's full name, or one such as `@controller` for a
/// process that the launcher itself needs.
pub fn path(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{}.log", name.replace('/', "-")))
}

/// The last `count` lines of a log. One that cannot be read has none.
pub fn last_lines(log: &Path, count: usize) -> Vec<String> {
    let bytes = std::fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let skipped = text.lines().count().saturating_sub(count);
    text.lines().skip(skipped).map(str::to_owned).collect()
}

/// Formats lines of a log as a quotation that follows a message.
pub fn quote(lines: &[String]) -> String {
    lines.iter().map(|line| format!("\n    | {line}")).collect()
}
