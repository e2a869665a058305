//! `refused.txt`: lines that the server rejected permanently, with the reasons.
//!
//! Reasons are comments of line protocol, so the file can be corrected and sent again.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tidewire_line::{parse, shown};

use crate::response::{LineError, Refusal};

const NAME: &str = "refused.txt";
const OLD: &str = "refused.old.txt";
/// At this size the file is rotated.
const MAX_FILE_BYTES: u64 = 8 << 20;

/// Appends the rejected lines of a batch. Returns the error of the last one.
pub fn note(dir: &Path, destination: &str, batch: &[u8], refusal: &Refusal) -> io::Result<String> {
    let path = rotate(dir)?;
    let (mut out, mut last, mut listed) = (Vec::new(), String::new(), 0);
    let now = jiff::Timestamp::now();
    let lines: Vec<&[u8]> = tidewire_line::lines(batch).collect();
    let mut add = |line: &[u8], out: &mut Vec<u8>| {
        out.extend_from_slice(line);
        out.push(b'\n');
        listed += 1;
    };
    for LineError { line, reason } in &refusal.mistakes {
        last = shown(reason.as_str());
        writeln!(out, "# {now:.0} {destination}: {last}")?;
        if let Some(line) = line.and_then(|number| self::line(&lines, number)) {
            last += &format!(": {}", String::from_utf8_lossy(line));
            add(line, &mut out);
        }
    }
    let of_these = |line: &&&[u8]| {
        let line = std::str::from_utf8(line).ok().and_then(|line| parse(line).ok()).flatten();
        line.is_some_and(|line| refusal.measurements.iter().any(|name| *name == line.measurement))
    };
    match refusal.lines {
        None => lines.iter().for_each(|line| add(line, &mut out)),
        Some(_) if !refusal.measurements.is_empty() => {
            lines.iter().filter(of_these).for_each(|line| add(line, &mut out));
        }
        Some(_) => {}
    }
    if let Some(more) =
        refusal.lines.and_then(|lines| lines.checked_sub(listed)).filter(|it| *it > 0)
    {
        writeln!(
            out,
            "# {now:.0} {destination}: the server does not say which {more} others it refused"
        )?;
    }
    OpenOptions::new().create(true).append(true).open(path)?.write_all(&out)?;
    Ok(shown(last))
}

fn rotate(dir: &Path) -> io::Result<PathBuf> {
    let path = dir.join(NAME);
    if fs::metadata(&path).is_ok_and(|file| file.len() > MAX_FILE_BYTES) {
        fs::rename(&path, dir.join(OLD))?;
    }
    Ok(path)
}

/// The line that begins at a number, from 1. Line feeds in strings count.
fn line<'a>(lines: &[&'a [u8]], number: u64) -> Option<&'a [u8]> {
    let mut at = 1;
    lines.iter().copied().find(|line| {
        let here = at;
        at += 1 + line.iter().filter(|byte| **byte == b'\n').count() as u64;
        here == number
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_that_were_refused_stand_below_their_reasons() {
        let dir = tempfile::tempdir().unwrap();
        let batch = b"a f=1\nb f=\"two\nlines\"\nc f=\nd f=true\ne f=1\n";
        let line_error = |line, reason: &str| LineError { line: Some(line), reason: reason.into() };
        let mistakes =
            vec![line_error(4, "column 5: expected a value"), line_error(5, "`f`: wrong\ntype")];
        let some = Refusal { lines: Some(4), mistakes, ..Refusal::default() };
        assert_eq!(note(dir.path(), "db=x", batch, &some).unwrap(), "`f`: wrong\\ntype: d f=true");
        let text = fs::read_to_string(dir.path().join(NAME)).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!((lines.len(), lines[1], lines[3]), (5, "c f=", "d f=true"), "{text}");
        assert!(lines[0].starts_with("# 20") && lines[0].contains("Z db=x: column 5"), "{text}");
        assert!(lines[4].ends_with("which 2 others it refused"), "{text}");
        assert_eq!(parse(lines[0]), Ok(None), "a comment");

        let last = |refusal: &Refusal| {
            fs::remove_file(dir.path().join(NAME)).unwrap();
            note(dir.path(), "db=x", batch, refusal).unwrap();
            let text = fs::read_to_string(dir.path().join(NAME)).unwrap();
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
            note(dir.path(), "db=x", &batch, &all).unwrap();
        }
        let files = fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().metadata().unwrap());
        assert!(files.map(|file| file.len()).sum::<u64>() <= 4 * MAX_FILE_BYTES);
    }
}
