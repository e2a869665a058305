//! Recognises the files into which a recorder has split one recording.
//!
//! They are numbered, as in `drive_0.mcap` and `drive_1.mcap`. So are the files of different robots,
//! but those do not begin where the one before has ended.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use mcap::MAGIC;
use mcap::read::LinearReader;
use mcap::records::Record;

/// The footer ends with the position of the summary, another position and a checksum.
const FOOTER_TAIL_BYTES: i64 = 8 + 8 + 4 + MAGIC.len() as i64;

const MAX_SUMMARY_BYTES: u64 = 64 << 20;

/// Messages that wait in a recorder's queue let two files overlap a little.
const MAX_OVERLAP_NS: u64 = 1_000_000_000;

/// The first file of the recording that a file goes on with. `None` if it begins one.
pub fn first_file(path: &Path) -> Option<PathBuf> {
    let mut first = previous_file(path)?;
    let (earlier, later) = (log_times(&first)?, log_times(path)?);
    let duration = earlier.end().checked_sub(*earlier.start())?;
    let overlap = MAX_OVERLAP_NS.min(duration / 2);
    let seamless = earlier.end() - overlap..=earlier.end().saturating_add(duration);
    if duration == 0 || !seamless.contains(later.start()) {
        return None;
    }

    while let Some(previous) = previous_file(&first) {
        first = previous;
    }
    Some(first)
}

/// The file beside this one whose name has the number before.
fn previous_file(path: &Path) -> Option<PathBuf> {
    let (stem, extensions) = path.file_name()?.to_str()?.split_once('.')?;
    let name = stem.trim_end_matches(|character: char| character.is_ascii_digit());
    let digits = &stem[name.len()..];
    let number = digits.parse::<u32>().ok()?.checked_sub(1)?;
    // The number may be padded with zeros.
    let paths = [0, digits.len()]
        .map(|width| path.with_file_name(format!("{name}{number:0width$}.{extensions}")));
    paths.into_iter().find(|path| path.is_file())
}

/// The times of the first and the last message, if the file is MCAP with a summary.
fn log_times(path: &Path) -> Option<RangeInclusive<u64>> {
    let mut file = File::open(path).ok()?;
    file.seek(SeekFrom::End(-FOOTER_TAIL_BYTES)).ok()?;
    let mut tail = [0; FOOTER_TAIL_BYTES as usize];
    file.read_exact(&mut tail).ok()?;
    let summary_start = u64::from_le_bytes(*tail.first_chunk()?);
    if summary_start == 0 || !tail.ends_with(MAGIC) {
        return None;
    }

    file.seek(SeekFrom::Start(summary_start)).ok()?;
    let mut summary = Vec::new();
    file.take(MAX_SUMMARY_BYTES).read_to_end(&mut summary).ok()?;
    LinearReader::sans_magic(&summary).map_while(Result::ok).find_map(|record| match record {
        Record::Statistics(statistics) => {
            Some(statistics.message_start_time..=statistics.message_end_time)
        }
        _ => None,
    })
}
