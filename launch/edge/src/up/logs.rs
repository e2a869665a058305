//! The log files of a run. Each node has one, to which all its processes append their output.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// The log of `name` in `folder`. That is a node's full name, or one such as `@controller` for a
/// process that the launcher itself needs.
pub fn path(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{}.log", name.replace('/', "-")))
}

/// The text of a log from the byte at `offset` on.
pub fn read_from(log: &Path, offset: u64) -> io::Result<String> {
    let mut file = File::open(log)?;
    file.seek(SeekFrom::Start(offset))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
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
