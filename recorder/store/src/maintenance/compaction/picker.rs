//! Size-tiered selection of the files to compact.

use std::time::Duration;

use crate::base::DAY;
use crate::index::{Entry, Volumes};
use crate::rows::max_days;

/// When files are worth merging.
#[derive(Clone, Copy, Debug)]
pub struct MergeThreshold {
    /// The minimum number of files.
    count: usize,
    /// Only if the largest is no larger than all others together.
    similar_size: bool,
}

impl MergeThreshold {
    pub const BACKGROUND: Self = Self { count: 4, similar_size: true };
    /// Two files of similar size.
    pub const SIMILAR_PAIR: Self = Self { count: 2, similar_size: true };
    /// Any two files.
    pub const ANY_PAIR: Self = Self { count: 2, similar_size: false };
}

/// Merging more files at once saves no time.
const MAX_INPUT_FILES: usize = 32;

/// A file with this many rows is never compacted.
pub const MAX_FILE_ROWS: u64 = 1 << 25;

/// A file with up to this many rows may span many days.
const MAX_SPARSE_ROWS: u64 = 1 << 18;

/// A file that may be compacted.
pub struct Candidate {
    entry: Entry,
    /// Its volume, if it is in one.
    volume: Option<u64>,
    age: Option<Duration>,
    /// `None` if unknown: it may have any table.
    tables: Option<Vec<u32>>,
}

impl Candidate {
    pub fn new(
        volumes: &Volumes,
        entry: Entry,
        age: Option<Duration>,
        tables: Option<Vec<u32>>,
    ) -> Self {
        Self { volume: volumes.of_file(&entry).map(|volume| volume.id), entry, age, tables }
    }
}

/// The positions of the files that have to be opened to pick a compaction. Empty if the index alone shows that there is none.
pub fn shortlist(
    entries: &[Entry],
    volumes: &Volumes,
    limit: u64,
    threshold: MergeThreshold,
) -> Vec<usize> {
    let alike = |entry: &Entry| Candidate::new(volumes, *entry, None, Some(Vec::new()));
    let files: Vec<Candidate> = entries.iter().map(alike).collect();
    let Some(chosen) = pick(&files, limit, threshold) else { return Vec::new() };
    let first = chosen.iter().map(|at| entries[*at].min).min().unwrap_or(i64::MIN);
    let last = chosen.iter().map(|at| entries[*at].max).max().unwrap_or(i64::MAX);
    let near = |entry: &Entry| {
        entry.min <= last.saturating_add(DAY) && entry.max >= first.saturating_sub(DAY)
    };
    (0..entries.len()).filter(|at| near(&entries[*at])).collect()
}

/// The files that are not on a shortlist, which ascends. They are never picked, but [`pick`] has to know of them: a long file on the
/// list may have rows that one of them has overwritten, and merging it with newer files would bring those back.
pub fn bystanders(entries: &[Entry], shortlist: &[usize]) -> Vec<Candidate> {
    let others = (0..entries.len()).filter(|at| shortlist.binary_search(at).is_err());
    let bystander = |at: usize| Candidate {
        // A full file is no member of any compaction.
        entry: Entry { rows: MAX_FILE_ROWS, ..entries[at] },
        volume: None,
        age: None,
        tables: None,
    };
    others.map(bystander).collect()
}

/// Picks several files of similar size that are close in time, and returns their positions. A row is rewritten only when its file
/// grows severalfold, so write amplification is logarithmic.
pub fn pick(files: &[Candidate], limit: u64, threshold: MergeThreshold) -> Option<Vec<usize>> {
    let small = (0..files.len()).filter(|at| files[*at].entry.rows < MAX_FILE_ROWS);
    // Try neighbours by seq, and by time for backfill that arrives beside new data.
    let (mut by_seq, mut by_time): (Vec<usize>, Vec<usize>) = small.map(|at| (at, at)).unzip();
    let kind = |at: &usize| (files[*at].age, files[*at].volume);
    by_seq.sort_by_key(|at| (kind(at), files[*at].entry.seq, files[*at].entry.number));
    by_time.sort_by_key(|at| (kind(at), files[*at].entry.min, files[*at].entry.seq));
    let mut best: Option<(usize, u64, Vec<usize>)> = None;
    for order in [by_seq, by_time] {
        for from in 0..order.len() {
            let (age, volume) = kind(&order[from]);
            let (mut rows, mut bytes, mut largest) = (0, 0, 0);
            let (mut first, mut last) = (i64::MAX, i64::MIN);
            for to in from..order.len().min(from + MAX_INPUT_FILES) {
                let entry = &files[order[to]].entry;
                (first, last) = (first.min(entry.min), last.max(entry.max));
                (rows, bytes) = (rows + entry.rows, bytes + entry.bytes);
                largest = entry.bytes.max(largest);
                let days = (i128::from(last) - i128::from(first)) / i128::from(DAY);
                let short =
                    days < 1 || (rows <= MAX_SPARSE_ROWS && days < i128::from(max_days(age)));
                if kind(&order[to]) != (age, volume)
                    || rows > MAX_FILE_ROWS
                    || !short
                    || bytes > limit
                {
                    break;
                }
                let (count, members) = (to - from + 1, &order[from..=to]);
                let better = best.as_ref().is_none_or(|(best_count, best_bytes, _)| {
                    (count, std::cmp::Reverse(bytes))
                        > (*best_count, std::cmp::Reverse(*best_bytes))
                });
                let worth_it =
                    count >= threshold.count && (!threshold.similar_size || largest * 2 <= bytes);
                if worth_it && better && in_order(files, members) {
                    best = Some((count, bytes, members.to_vec()));
                }
            }
        }
    }
    let mut members = best?.2;
    members.sort_unstable();
    Some(members)
}

/// Whether merging keeps the order of overwrites. The result takes the newest seq of its inputs, so no other file may lie between
/// them by seq and overlap them in time.
fn in_order(files: &[Candidate], members: &[usize]) -> bool {
    let place = |file: &Candidate| (file.entry.seq, file.entry.number);
    let own = || members.iter().map(|at| &files[*at]);
    let newest = own().map(|file| file.entry.seq).max();
    let shares = |a: &Candidate, b: &Candidate| {
        let (ours, theirs) = (&a.entry, &b.entry);
        let together = ours.min <= theirs.max && ours.max >= theirs.min;
        let one = a.tables.as_ref().zip(b.tables.as_ref());
        together && one.is_none_or(|(a, b)| a.iter().any(|table| b.contains(table)))
    };
    let mut others = (0..).zip(files).filter(|(at, _)| !members.contains(at)).map(|(_, file)| file);
    others.all(|other| {
        Some(other.entry.seq) > newest
            || own().all(|file| place(file) > place(other) || !shares(file, other))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::Kind;

    fn file(number: u64, hours: std::ops::Range<i64>, rows: u64) -> Candidate {
        let hour = 3_600_000_000_000;
        let (min, max) = (hours.start * hour, hours.end * hour - 1);
        let entry =
            Entry { kind: Kind::Tables, number, seq: number, min, max, rows, bytes: rows * 3 };
        Candidate { entry, volume: None, age: None, tables: Some(vec![1]) }
    }

    #[test]
    fn small_neighbours_are_merged_until_a_day_is_one_file() {
        let mut files: Vec<Candidate> = Vec::new();
        let mut written = 0;
        for quarter in 0..96 {
            files.push(file(quarter as u64, quarter / 4..quarter / 4 + 1, 90_000));
            while let Some(chosen) = pick(&files, u64::MAX, MergeThreshold::BACKGROUND) {
                let rows = chosen.iter().map(|at| files[*at].entry.rows).sum();
                let min = chosen.iter().map(|at| files[*at].entry.min).min().unwrap();
                let max = chosen.iter().map(|at| files[*at].entry.max).max().unwrap();
                let seq = chosen.iter().map(|at| files[*at].entry.seq).max().unwrap();
                written += rows;
                chosen.iter().rev().for_each(|at| drop(files.remove(*at)));
                let number = 1000 + written;
                let entry =
                    Entry { kind: Kind::Tables, number, seq, min, max, rows, bytes: rows * 3 };
                files.push(Candidate { entry, volume: None, age: None, tables: Some(vec![1]) });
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
        let mut files: Vec<Candidate> = [long()].into_iter().chain(recent()).collect();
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
