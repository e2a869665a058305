//! `refused.txt`: lines that the server rejected permanently, with the reasons.
//!
//! Reasons are comments of line protocol, so the file can be corrected and sent again.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tidewire_line::shown;

use crate::lines::{count_line_feeds, parse_point};
use crate::response::{LineError, Refusal};

const FILE_NAME: &str = "refused.txt";
const ROTATED_FILE_NAME: &str = "refused.old.txt";
/// At this size the file is rotated.
const MAX_FILE_BYTES: u64 = 8 << 20;

/// Appends the rejected lines of a batch. Returns the error of the last one.
pub fn append(
    dir: &Path,
    destination: &str,
    batch: &[u8],
    refusal: &Refusal,
) -> io::Result<String> {
    let path = rotate_if_full(dir)?;
    let now = jiff::Timestamp::now();
    let heading = format!("# {now:.0} {destination}");
    let lines: Vec<&[u8]> = tidewire_line::lines(batch).collect();
    let mut entry = RefusalEntry::default();

    let mut last_error = String::new();
    for LineError { line: number, reason } in &refusal.errors {
        last_error = shown(reason.as_str());
        writeln!(entry.text, "{heading}: {last_error}")?;
        if let Some(line) = number.and_then(|number| line_by_number(&lines, number)) {
            last_error += &format!(": {}", String::from_utf8_lossy(line));
            entry.add_line(line);
        }
    }

    // The server names no single lines if it refuses the whole batch or whole measurements.
    let is_whole_batch = refusal.lines.is_none();
    for line in &lines {
        if is_whole_batch || belongs_to(line, &refusal.measurements) {
            entry.add_line(line);
        }
    }

    let unlisted = refusal.lines.unwrap_or(0).saturating_sub(entry.listed_lines);
    if unlisted > 0 {
        writeln!(
            entry.text,
            "{heading}: the server does not say which {unlisted} others it refused"
        )?;
    }

    OpenOptions::new().create(true).append(true).open(path)?.write_all(&entry.text)?;
    Ok(shown(last_error))
}

/// What the file gets for one batch.
#[derive(Default)]
struct RefusalEntry {
    text: Vec<u8>,
    listed_lines: u64,
}

impl RefusalEntry {
    fn add_line(&mut self, line: &[u8]) {
        self.text.extend_from_slice(line);
        self.text.push(b'\n');
        self.listed_lines += 1;
    }
}

fn belongs_to(line: &[u8], measurements: &[String]) -> bool {
    if measurements.is_empty() {
        return false;
    }
    parse_point(line)
        .is_some_and(|point| measurements.iter().any(|name| *name == point.measurement))
}

/// Returns the path to append to. Only one rotated file is kept.
fn rotate_if_full(dir: &Path) -> io::Result<PathBuf> {
    let path = dir.join(FILE_NAME);
    if fs::metadata(&path).is_ok_and(|file| file.len() > MAX_FILE_BYTES) {
        fs::rename(&path, dir.join(ROTATED_FILE_NAME))?;
    }
    Ok(path)
}

/// Finds a line by the server's numbering, which starts at 1 and also counts line feeds in strings.
fn line_by_number<'a>(lines: &[&'a [u8]], wanted: u64) -> Option<&'a [u8]> {
    let mut number = 1;
    for line in lines {
        if number == wanted {
            return Some(line);
        }
        number += 1 + count_line_feeds(line);
    }
    None
}

#[cfg(test)]
mod tests {
    use tidewire_line::parse;

    use super::*;

    #[test]
    fn the_lines_that_were_refused_stand_below_their_reasons() {
        let dir = tempfile::tempdir().unwrap();
        let batch = b"a f=1\nb f=\"two\nlines\"\nc f=\nd f=true\ne f=1\n";
        let line_error = |line, reason: &str| LineError { line: Some(line), reason: reason.into() };
        let errors =
            vec![line_error(4, "column 5: expected a value"), line_error(5, "`f`: wrong\ntype")];
        let some = Refusal { lines: Some(4), errors, ..Refusal::default() };
        assert_eq!(
            append(dir.path(), "db=x", batch, &some).unwrap(),
            "`f`: wrong\\ntype: d f=true"
        );
        let text = fs::read_to_string(dir.path().join(FILE_NAME)).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!((lines.len(), lines[1], lines[3]), (5, "c f=", "d f=true"), "{text}");
        assert!(lines[0].starts_with("# 20") && lines[0].contains("Z db=x: column 5"), "{text}");
        assert!(lines[4].ends_with("which 2 others it refused"), "{text}");
        assert_eq!(parse(lines[0]), Ok(None), "a comment");

        let last = |refusal: &Refusal| {
            fs::remove_file(dir.path().join(FILE_NAME)).unwrap();
            append(dir.path(), "db=x", batch, refusal).unwrap();
            let text = fs::read_to_string(dir.path().join(FILE_NAME)).unwrap();
            text.split_once('\n').unwrap().1.to_owned()
        };
        let all = Refusal::all("HTTP 413".into());
        assert_eq!(last(&all).as_bytes(), batch);
        let measurements = vec!["b".to_owned(), "e".to_owned()];
        let forbidden = Refusal { lines: Some(2), measurements, ..all };
        assert_eq!(last(&forbidden), "b f=\"two\nlines\"\ne f=1\n");
    }

    #[test]
    fn there_is_an_end_to_what_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let all = Refusal::all("no".into());
        let batch = vec![b'x'; MAX_FILE_BYTES as usize / 2];
        for _ in 0..9 {
            append(dir.path(), "db=x", &batch, &all).unwrap();
        }
        let files = fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().metadata().unwrap());
        assert!(files.map(|file| file.len()).sum::<u64>() <= 4 * MAX_FILE_BYTES);
    }
}
