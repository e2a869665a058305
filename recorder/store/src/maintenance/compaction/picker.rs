//! Size-tiered selection of the files to merge. It reads no files.
//!
//! The caller gets a [`shortlist`] from the index entries, opens those files for their tables and
//! retention, and lets [`pick`] decide. Files are removed and offloaded as a whole, so only those
//! of the same retention and volume are merged.
//!
//! If two files have a value for the same row, the one with the higher *seq* (journal number) wins,
//! then the one with the higher file number. No merge may change a winner.

use std::time::Duration;

use crate::base::DAY;
use crate::index::{Entry, Volumes};
use crate::rows::max_days;

/// When files are worth merging.
#[derive(Clone, Copy, Debug)]
pub struct MergeThreshold {
    /// The minimum number of files.
    count: usize,
    /// Whether the largest file must be no larger than all others together.
    similar_size: bool,
}

impl MergeThreshold {
    pub const BACKGROUND: Self = Self { count: 4, similar_size: true };
    /// Two files of similar size.
    pub const SIMILAR_PAIR: Self = Self { count: 2, similar_size: true };
    /// Any two files.
    pub const ANY_PAIR: Self = Self { count: 2, similar_size: false };

    fn is_met_by(self, merge: &MergeTotals) -> bool {
        let is_balanced = merge.largest_bytes * 2 <= merge.bytes;
        merge.files >= self.count && (is_balanced || !self.similar_size)
    }
}

/// Merging more files at once saves no time.
const MAX_INPUT_FILES: usize = 32;

/// A file with this many rows is never compacted.
pub const MAX_FILE_ROWS: u64 = 1 << 25;

/// A file with up to this many rows may span many days.
const MAX_SPARSE_ROWS: u64 = 1 << 18;

/// A file that may be compacted.
pub struct MergeCandidate {
    entry: Entry,
    /// The id of the file's volume, if it is in one.
    volume: Option<u64>,
    /// The longest retention of the file's data.
    max_age: Option<Duration>,
    /// The ids of the file's tables. With `None` it may have any table.
    tables: Option<Vec<u32>>,
}

impl MergeCandidate {
    pub fn new(
        volumes: &Volumes,
        entry: Entry,
        max_age: Option<Duration>,
        tables: Option<Vec<u32>>,
    ) -> Self {
        Self { volume: volumes.of_file(&entry).map(|volume| volume.id), entry, max_age, tables }
    }

    /// Only files of the same class are merged.
    fn class(&self) -> (Option<Duration>, Option<u64>) {
        (self.max_age, self.volume)
    }

    /// The file with the higher precedence overwrites the other.
    fn precedence(&self) -> (u64, u64) {
        (self.entry.seq, self.entry.number)
    }

    fn may_share_rows(&self, other: &Self) -> bool {
        if self.entry.min > other.entry.max || self.entry.max < other.entry.min {
            return false;
        }
        match (&self.tables, &other.tables) {
            (Some(ours), Some(theirs)) => ours.iter().any(|table| theirs.contains(table)),
            _ => true,
        }
    }
}

/// What the files of a possible merge add up to.
#[derive(Clone, Copy)]
struct MergeTotals {
    files: usize,
    rows: u64,
    bytes: u64,
    largest_bytes: u64,
    first_time: i64,
    last_time: i64,
}

impl MergeTotals {
    const EMPTY: Self = Self {
        files: 0,
        rows: 0,
        bytes: 0,
        largest_bytes: 0,
        first_time: i64::MAX,
        last_time: i64::MIN,
    };

    fn add(&mut self, entry: &Entry) {
        self.files += 1;
        self.rows += entry.rows;
        self.bytes += entry.bytes;
        self.largest_bytes = self.largest_bytes.max(entry.bytes);
        self.first_time = self.first_time.min(entry.min);
        self.last_time = self.last_time.max(entry.max);
    }

    /// A file spans less than a day, unless its data is sparse.
    fn fits_one_file(&self, max_bytes: u64, max_age: Option<Duration>) -> bool {
        let days = (i128::from(self.last_time) - i128::from(self.first_time)) / i128::from(DAY);
        let is_sparse = self.rows <= MAX_SPARSE_ROWS;
        let is_short = days < 1 || (is_sparse && days < i128::from(max_days(max_age)));
        is_short && self.rows <= MAX_FILE_ROWS && self.bytes <= max_bytes
    }

    /// A merge is better if it takes more files, or as many with less work.
    fn is_better_than(&self, other: &Self) -> bool {
        self.files > other.files || (self.files == other.files && self.bytes < other.bytes)
    }
}

/// The positions of the files that have to be opened to pick a compaction. Empty if the index alone
/// shows that there is none.
pub fn shortlist(
    entries: &[Entry],
    volumes: &Volumes,
    max_bytes: u64,
    threshold: MergeThreshold,
) -> Vec<usize> {
    // The first pick is optimistic: it assumes equal retention and no overwrites.
    let optimistic = |entry: &Entry| MergeCandidate::new(volumes, *entry, None, Some(Vec::new()));
    let files: Vec<MergeCandidate> = entries.iter().map(optimistic).collect();
    let Some(chosen) = pick(&files, max_bytes, threshold) else { return Vec::new() };

    let first = chosen.iter().map(|position| entries[*position].min).min().unwrap_or(i64::MIN);
    let last = chosen.iter().map(|position| entries[*position].max).max().unwrap_or(i64::MAX);
    let is_near = |entry: &Entry| {
        entry.min <= last.saturating_add(DAY) && entry.max >= first.saturating_sub(DAY)
    };
    (0..entries.len()).filter(|position| is_near(&entries[*position])).collect()
}

/// The files that are not on a shortlist, which ascends. They are never picked, but [`pick`] has to
/// know of them: a long file on the list may have rows that one of them has overwritten, and
/// merging it with newer files would bring those back.
pub fn bystanders(entries: &[Entry], shortlist: &[usize]) -> Vec<MergeCandidate> {
    let others = (0..entries.len()).filter(|position| shortlist.binary_search(position).is_err());
    let bystander = |position: usize| MergeCandidate {
        // A full file is no member of any compaction.
        entry: Entry { rows: MAX_FILE_ROWS, ..entries[position] },
        volume: None,
        max_age: None,
        tables: None,
    };
    others.map(bystander).collect()
}

/// Picks several files of similar size that are close in time, and returns their positions. A row
/// is rewritten only when its file grows severalfold, so write amplification is logarithmic.
pub fn pick(
    files: &[MergeCandidate],
    max_bytes: u64,
    threshold: MergeThreshold,
) -> Option<Vec<usize>> {
    // The members of a merge are neighbours by seq, or by time for backfill that arrives beside new
    // data.
    let mut by_seq: Vec<usize> =
        (0..files.len()).filter(|&i| files[i].entry.rows < MAX_FILE_ROWS).collect();
    let mut by_time = by_seq.clone();
    by_seq.sort_by_key(|&i| (files[i].class(), files[i].precedence()));
    by_time.sort_by_key(|&i| (files[i].class(), files[i].entry.min, files[i].entry.seq));

    let mut best_totals = MergeTotals::EMPTY;
    let mut best_members = None;
    for order in [&by_seq, &by_time] {
        for start in 0..order.len() {
            let first = &files[order[start]];
            let mut totals = MergeTotals::EMPTY;
            for end in start..order.len().min(start + MAX_INPUT_FILES) {
                let next = &files[order[end]];
                totals.add(&next.entry);
                if next.class() != first.class() || !totals.fits_one_file(max_bytes, first.max_age)
                {
                    break;
                }

                let members = &order[start..=end];
                if threshold.is_met_by(&totals)
                    && totals.is_better_than(&best_totals)
                    && keeps_overwrites(files, members)
                {
                    best_totals = totals;
                    best_members = Some(members);
                }
            }
        }
    }

    let mut members = best_members?.to_vec();
    members.sort_unstable();
    Some(members)
}

/// Whether merging keeps the order of overwrites. The result takes the newest seq of its inputs, so
/// no other file may lie between them by seq and overlap them in time.
fn keeps_overwrites(files: &[MergeCandidate], members: &[usize]) -> bool {
    let inputs = || members.iter().map(|position| &files[*position]);
    let merged_seq = inputs().map(|input| input.entry.seq).max().unwrap_or_default();
    for (position, other) in files.iter().enumerate() {
        if members.contains(&position) || other.entry.seq > merged_seq {
            continue;
        }
        // The result will overwrite `other`. That is wrong for rows in which `other` wins today.
        if inputs()
            .any(|input| input.precedence() <= other.precedence() && input.may_share_rows(other))
        {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::FileKind;

    fn file(number: u64, hours: std::ops::Range<i64>, rows: u64) -> MergeCandidate {
        let hour = 3_600_000_000_000;
        let (min, max) = (hours.start * hour, hours.end * hour - 1);
        let entry =
            Entry { kind: FileKind::Tables, number, seq: number, min, max, rows, bytes: rows * 3 };
        MergeCandidate { entry, volume: None, max_age: None, tables: Some(vec![1]) }
    }

    #[test]
    fn small_neighbours_are_merged_until_a_day_is_one_file() {
        let mut files: Vec<MergeCandidate> = Vec::new();
        let mut written = 0;
        for quarter in 0..96 {
            files.push(file(quarter as u64, quarter / 4..quarter / 4 + 1, 90_000));
            while let Some(chosen) = pick(&files, u64::MAX, MergeThreshold::BACKGROUND) {
                let rows = chosen.iter().map(|position| files[*position].entry.rows).sum();
                let min = chosen.iter().map(|position| files[*position].entry.min).min().unwrap();
                let max = chosen.iter().map(|position| files[*position].entry.max).max().unwrap();
                let seq = chosen.iter().map(|position| files[*position].entry.seq).max().unwrap();
                written += rows;
                chosen.iter().rev().for_each(|position| drop(files.remove(*position)));
                let number = 1000 + written;
                let entry =
                    Entry { kind: FileKind::Tables, number, seq, min, max, rows, bytes: rows * 3 };
                files.push(MergeCandidate {
                    entry,
                    volume: None,
                    max_age: None,
                    tables: Some(vec![1]),
                });
            }
            assert!(files.len() < 16, "{} files", files.len());
        }
        assert!(written < 5 * 96 * 90_000, "{written} rows were written again");
    }

    #[test]
    fn a_file_beyond_the_shortlist_stays_newer_than_a_long_one_on_it() {
        let long = || file(1, 0..1001, 1000);
        let correction = file(2, 0..1, 1_000_000);
        let recent = || (3..7).map(|number| file(number, 1000..1001, 1000));
        let all = [long(), correction].into_iter().chain(recent());
        let entries: Vec<Entry> = all.map(|file| file.entry).collect();
        let mut files: Vec<MergeCandidate> = [long()].into_iter().chain(recent()).collect();
        assert_eq!(pick(&files, u64::MAX, MergeThreshold::BACKGROUND), Some(vec![0, 1, 2, 3, 4]));

        files.extend(bystanders(&entries, &[0, 2, 3, 4, 5]));
        assert_eq!(pick(&files, u64::MAX, MergeThreshold::BACKGROUND), Some(vec![1, 2, 3, 4]));
    }

    #[test]
    fn a_newer_file_in_between_stays_newer() {
        let mut files: Vec<_> = (0..4).map(|number| file(number * 10, 0..1, 1000)).collect();
        assert_eq!(pick(&files, u64::MAX, MergeThreshold::BACKGROUND), Some(vec![0, 1, 2, 3]));
        // Full, so that it is no member, and between them in age and time.
        files.push(file(15, 0..1, MAX_FILE_ROWS));
        assert_eq!(pick(&files, u64::MAX, MergeThreshold::BACKGROUND), None);
        // Written by the same flush, and with a higher number than the last member.
        files[4].entry.seq = files[3].entry.seq;
        files[4].entry.number = 31;
        assert_eq!(pick(&files, u64::MAX, MergeThreshold::BACKGROUND), None);
        files[4].tables = None;
        assert_eq!(pick(&files, u64::MAX, MergeThreshold::BACKGROUND), None);
        files[4].tables = Some(vec![2]);
        assert_eq!(pick(&files, u64::MAX, MergeThreshold::BACKGROUND), Some(vec![0, 1, 2, 3]));
        files[4] = file(15, 5..6, MAX_FILE_ROWS);
        assert_eq!(pick(&files, u64::MAX, MergeThreshold::BACKGROUND), Some(vec![0, 1, 2, 3]));
        // Files far apart stay apart.
        let far: Vec<_> =
            (0..5).map(|i| file(i, i as i64 * 9000..i as i64 * 9000 + 1, 1000)).collect();
        assert_eq!(pick(&far, u64::MAX, MergeThreshold::BACKGROUND), None);
    }
}
