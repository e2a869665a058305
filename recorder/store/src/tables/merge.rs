//! The thread that joins small files, and lets go of what nobody wants any more.

use std::collections::HashSet;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_table::{Layer, Table, part};

use super::expire::Memo;
use super::flush::longest;
use super::index::{Entry, Kind};
use super::parts::{File, failed};
use super::write::TableState;
use crate::StoreError;
use crate::samples::{SampleFile, join};
use crate::store::state::Shared;
use crate::volumes::Volumes;

/// How often files and ages are looked at without a reason.
const TICK: Duration = Duration::from_secs(10);
/// Which files are worth writing their rows again.
#[derive(Clone, Copy, Debug)]
pub struct Worth {
    /// So many at least.
    count: usize,
    /// Only if the largest has no more than all others.
    alike: bool,
}

impl Worth {
    /// What is done in the background.
    const USUAL: Self = Self { count: 4, alike: true };
    /// As soon as two are about as large.
    pub const ALIKE: Self = Self { count: 2, alike: true };
    /// A small one beside a large one, too.
    pub const ANY: Self = Self { count: 2, alike: false };
}

/// More at a time take no less time in all.
const MOST: usize = 32;
/// Rows of a file that is never written again.
pub const FULL: u64 = 1 << 25;
/// Bytes of a file of samples that others are joined to: they are in memory for a moment.
const SAMPLES: u64 = 128 << 20;
/// Up to here a file may span many days.
const FEW: u64 = 1 << 18;
const DAY: i64 = 86_400_000_000_000;

pub struct Merger {
    shared: Arc<Shared>,
    /// Numbers of files that cannot be joined, since one of them is damaged.
    apart: HashSet<u64>,
    pub worth: Worth,
}

impl Merger {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self { shared, apart: HashSet::new(), worth: Worth::USUAL }
    }

    pub fn run(mut self) {
        let shared = self.shared.clone();
        let mut memo = Memo::default();
        while !self.ending() && shared.clock.is_none() {
            let work = shared.changing.lock();
            let merged = self.join().unwrap_or_else(|error| {
                tracing::error!(%error, "small files stay apart for now");
                false
            });
            if let Err(error) = shared.expire(&mut memo) {
                tracing::error!(%error, "old files stay for now");
            }
            drop(work);
            if !merged {
                let mut state = shared.state.lock();
                if !state.closing {
                    shared.merge.wait_for(&mut state, TICK);
                }
            }
        }
    }

    /// Joins files until none are worth it, and removes the expired ones.
    pub fn maintain(mut self) -> Result<(), StoreError> {
        let shared = self.shared.clone();
        let _work = shared.changing.lock();
        while self.join()? {}
        shared.expire(&mut Memo::default())
    }

    /// Joins some files of each kind, if any are worth it. The caller sees to it that nobody else changes files meanwhile.
    pub fn join(&mut self) -> Result<bool, StoreError> {
        let cut = self.cut()?;
        let merged = self.merge()?;
        Ok(self.merge_samples()? || merged || cut)
    }

    fn ending(&self) -> bool {
        self.shared.abandoned.load(Ordering::Acquire) || self.shared.state.lock().closing
    }

    /// What is known of a file. One that stays apart counts as full.
    fn entry(&self, volumes: &Volumes, entry: Entry) -> Entry {
        // One that reaches beyond its volume is cut first.
        let is_apart = self.apart.contains(&entry.number) || volumes.cut(&entry).is_some();
        let rows = if is_apart { FULL } else { entry.rows };
        Entry { rows, ..entry }
    }

    /// Leaves damaged files alone from now on: they are in nobody's way.
    fn keep_apart<T>(
        &mut self,
        files: impl Iterator<Item = u64>,
        result: Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if matches!(result, Err(StoreError::Damaged { .. })) {
            self.apart.extend(files);
        }
        result
    }

    /// Cuts a file that reaches beyond its volume, if there is one.
    fn cut(&mut self) -> Result<bool, StoreError> {
        let Some((entry, time)) = self.shared.next_cut(&self.apart) else { return Ok(false) };
        let cut = self.shared.cut_at(entry, time);
        self.keep_apart([entry.number].into_iter(), cut).map(|()| true)
    }

    /// Joins some files, if any are worth it.
    fn merge(&mut self) -> Result<bool, StoreError> {
        let shared = self.shared.clone();
        let TableState { parts, volumes, .. } = shared.state.lock().tables.clone();
        let own = |file: &Arc<File>| self.entry(&volumes, file.entry);
        let entries: Vec<Entry> = parts.files.iter().map(own).collect();
        let (mut near, mut files) = (Vec::new(), Vec::new());
        for at in worth_it(&entries, &volumes, u64::MAX, self.worth) {
            let file = parts.files[at].clone();
            let candidate = match file.open(&shared.registry, &shared.cache) {
                Ok(part) => {
                    let tables = part.tables().iter().map(|table| table.table().id).collect();
                    let age = shared.age_of(&file)?;
                    Candidate::new(&volumes, entries[at], age, Some(tables))
                }
                Err(_) => {
                    self.apart.insert(file.entry.number);
                    Candidate::new(&volumes, self.entry(&volumes, file.entry), None, None)
                }
            };
            files.push(candidate);
            near.push(file);
        }
        let Some(chosen) = choose(&files, u64::MAX, self.worth) else { return Ok(false) };
        let chosen: Vec<Arc<File>> = chosen.into_iter().map(|at| near[at].clone()).collect();
        let joined = shared.rewrite(&chosen, |_| None, &|| {
            self.ending() || shared.changes.load(Ordering::Acquire) > 0
        });
        self.keep_apart(chosen.iter().map(|file| file.entry.number), joined)
    }
}

impl Merger {
    /// The same for files of samples.
    fn merge_samples(&mut self) -> Result<bool, StoreError> {
        let shared = self.shared.clone();
        let listed = shared.index.lock().listing.parts.clone();
        let listed: Vec<Entry> =
            listed.into_iter().filter(|entry| entry.kind == Kind::Samples).collect();
        let volumes = shared.state.lock().tables.volumes.clone();
        let known: Vec<Entry> = listed.iter().map(|entry| self.entry(&volumes, *entry)).collect();
        let mut files = Vec::new();
        for at in worth_it(&known, &volumes, SAMPLES, self.worth) {
            match SampleFile::open(&shared.dir, listed[at], false) {
                Ok(file) => files.push(file),
                Err(_) => drop(self.apart.insert(listed[at].number)),
            }
        }
        let candidate = |file: &Arc<SampleFile>| {
            let (entry, age) = (self.entry(&volumes, file.entry), shared.age_of_samples(file));
            // Samples never take the place of others.
            Candidate::new(&volumes, entry, age, Some(Vec::new()))
        };
        let candidates: Vec<Candidate> = files.iter().map(candidate).collect();
        let Some(chosen) = choose(&candidates, SAMPLES, self.worth) else { return Ok(false) };
        let chosen: Vec<Arc<SampleFile>> = chosen.into_iter().map(|at| files[at].clone()).collect();
        let plan = |series: u32| shared.plan_of(series);
        let enough = shared.options.block_bytes;
        let interrupted = || self.ending() || shared.changes.load(Ordering::Acquire) > 0;
        let joined = join(&chosen, enough, plan, &interrupted);
        let joined = self.keep_apart(chosen.iter().map(|file| file.entry.number), joined)?;
        let Some(blocks) = joined else { return Ok(false) };
        let blocks: Vec<_> = blocks.iter().map(|(series, sealed)| (*series, sealed)).collect();
        let old: Vec<Entry> = chosen.iter().map(|file| file.entry).collect();
        let numbers: Vec<u64> = old.iter().map(|entry| entry.number).collect();
        let seq = old.iter().map(|entry| entry.seq).max().unwrap_or_default();
        let entries = shared.write_samples(seq, &numbers, &blocks)?;
        if shared.abandoned.load(Ordering::Acquire) {
            return Ok(false);
        }
        shared.publish(
            |listing| {
                listing.parts.retain(|entry| !old.contains(entry));
                listing.parts.extend(entries);
            },
            |_| {},
        )?;
        Ok(true)
    }
}

/// The rows of a table that a new file leaves out: all, or those of some series in a range of time.
pub enum Gone<'a> {
    All,
    Some(part::Without<'a>),
}

impl Shared {
    /// Puts one file in the place of several, less some rows. `false` if it was interrupted.
    pub fn rewrite<'a>(
        &self,
        files: &[Arc<File>],
        gone: impl Fn(&Table) -> Option<Gone<'a>>,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<bool, StoreError> {
        let seq = files.iter().map(|file| file.entry.seq).max().unwrap_or_default();
        let numbers = files.iter().map(|file| file.entry.number).collect();
        let all = i64::MIN..=i64::MAX;
        let Some(entry) = self.join_rows(files, &all, seq, numbers, gone, interrupted)? else {
            return Ok(false);
        };
        let old: Vec<Entry> = files.iter().map(|file| file.entry).collect();
        self.publish(
            |listing| {
                listing.parts.retain(|entry| !old.contains(entry));
                listing.parts.extend(entry);
            },
            |_| {},
        )?;
        Ok(true)
    }

    /// Writes a file that has what others have in a range of time, less some rows; it is not yet listed. There is none if no
    /// rows are left. `None` if it was interrupted.
    pub fn join_rows<'a>(
        &self,
        files: &[Arc<File>],
        times: &RangeInclusive<i64>,
        seq: u64,
        numbers: Vec<u64>,
        gone: impl Fn(&Table) -> Option<Gone<'a>>,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<Option<Option<Entry>>, StoreError> {
        let mut open = Vec::with_capacity(files.len());
        for file in files {
            open.push(file.open(&self.registry, &self.cache)?);
        }
        let mut tables: Vec<(Arc<Table>, Vec<Layer>)> = Vec::new();
        for own in open.iter().flat_map(|part| part.tables()) {
            let layer = Layer::Part(own.clone());
            match tables.iter_mut().find(|(table, _)| table.id == own.table().id) {
                Some((_, layers)) => layers.push(layer),
                None => tables.push((own.table().clone(), vec![layer])),
            }
        }
        tables.sort_by(|a, b| a.0.name.cmp(&b.0.name));
        let mut whole = true;
        let entry = self.write_part(seq, numbers, |writer, output| {
            for (table, layers) in tables {
                let without = match gone(&table) {
                    Some(Gone::All) => continue,
                    Some(Gone::Some(without)) => Some(without),
                    None => None,
                };
                let each = &mut |writer: &mut part::PartWriter| {
                    whole &= !interrupted();
                    if whole { output.drain(writer) } else { ControlFlow::Break(()) }
                };
                part::merge(writer, &table, layers, times, without.as_ref(), each)
                    .map_err(failed)?;
            }
            Ok(())
        })?;
        if !whole || self.abandoned.load(Ordering::Acquire) {
            // A file that is listed nowhere.
            if let Some(entry) = entry {
                File::new(&self.dir, entry).remove();
            }
            return Ok(None);
        }
        Ok(Some(entry))
    }

    /// How long the topics of a file are kept: as long as that one which is kept longest.
    pub fn age_of_samples(&self, file: &SampleFile) -> Option<Duration> {
        let keep = self.state.lock().tables.keep.clone();
        let series = file.directory.series.iter();
        let mut ages = series.map(|series| keep.age(&series.name));
        let first = ages.next().flatten();
        ages.fold(first, |longest, age| longest.zip(age).map(|(a, b)| a.max(b)))
    }

    /// How long the tables of a file are kept: as long as that one which is kept longest.
    pub fn age_of(&self, file: &File) -> Result<Option<Duration>, StoreError> {
        let keep = self.state.lock().tables.keep.clone();
        let part = file.open(&self.registry, &self.cache)?;
        let mut ages = part.tables().iter().map(|table| self.age(&keep, &table.table().name));
        let first = ages.next().flatten();
        Ok(ages.fold(first, |longest, age| longest.zip(age).map(|(a, b)| a.max(b))))
    }
}

/// A file that may be joined with others.
struct Candidate {
    entry: Entry,
    /// Its volume, if it is in one.
    volume: Option<u64>,
    age: Option<Duration>,
    /// `None` if nobody knows: it may have any.
    tables: Option<Vec<u32>>,
}

impl Candidate {
    fn new(
        volumes: &Volumes,
        entry: Entry,
        age: Option<Duration>,
        tables: Option<Vec<u32>>,
    ) -> Self {
        Self { volume: volumes.of_file(&entry).map(|volume| volume.id), entry, age, tables }
    }
}

/// The places of files that have to be looked into, since some of them may be joined; none if no
/// others than the index are needed to know that there is nothing to do.
fn worth_it(entries: &[Entry], volumes: &Volumes, limit: u64, worth: Worth) -> Vec<usize> {
    let alike = |entry: &Entry| Candidate::new(volumes, *entry, None, Some(Vec::new()));
    let files: Vec<Candidate> = entries.iter().map(alike).collect();
    let Some(chosen) = choose(&files, limit, worth) else { return Vec::new() };
    let first = chosen.iter().map(|at| entries[*at].min).min().unwrap_or(i64::MIN);
    let last = chosen.iter().map(|at| entries[*at].max).max().unwrap_or(i64::MAX);
    let near = |entry: &Entry| {
        entry.min <= last.saturating_add(DAY) && entry.max >= first.saturating_sub(DAY)
    };
    (0..entries.len()).filter(|at| near(&entries[*at])).collect()
}

/// Which files to join, by their places: several of about one size that lie close in time. A row is
/// written again only when its file grows several times over, so the work grows with the logarithm
/// of the rows.
fn choose(files: &[Candidate], limit: u64, worth: Worth) -> Option<Vec<usize>> {
    let small = (0..files.len()).filter(|at| files[*at].entry.rows < FULL);
    // Files that came one after the other; or, where old data comes beside new, those of one time.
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
            for to in from..order.len().min(from + MOST) {
                let entry = &files[order[to]].entry;
                (first, last) = (first.min(entry.min), last.max(entry.max));
                (rows, bytes) = (rows + entry.rows, bytes + entry.bytes);
                largest = entry.bytes.max(largest);
                let days = (i128::from(last) - i128::from(first)) / i128::from(DAY);
                let short = days < 1 || (rows <= FEW && days < i128::from(longest(age)));
                if kind(&order[to]) != (age, volume) || rows > FULL || !short || bytes > limit {
                    break;
                }
                let (count, members) = (to - from + 1, &order[from..=to]);
                let better = best.as_ref().is_none_or(|(most, least, _)| {
                    (count, std::cmp::Reverse(bytes)) > (*most, std::cmp::Reverse(*least))
                });
                let worth_it = count >= worth.count && (!worth.alike || largest * 2 <= bytes);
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

/// Whether files can become one: it counts as the newest of all with the seq of the newest of them, so none of the
/// others may lie between them in age and share times with them.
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

    fn file(number: u64, hours: std::ops::Range<i64>, rows: u64) -> Candidate {
        let hour = 3_600_000_000_000;
        let (min, max) = (hours.start * hour, hours.end * hour - 1);
        let entry =
            Entry { kind: Kind::Tables, number, seq: number, min, max, rows, bytes: rows * 3 };
        Candidate { entry, volume: None, age: None, tables: Some(vec![1]) }
    }

    #[test]
    fn small_neighbours_are_joined_until_a_day_is_one_file() {
        let mut files: Vec<Candidate> = Vec::new();
        let mut written = 0;
        for quarter in 0..96 {
            files.push(file(quarter as u64, quarter / 4..quarter / 4 + 1, 90_000));
            while let Some(chosen) = choose(&files, u64::MAX, Worth::USUAL) {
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
    fn a_newer_file_in_between_stays_newer() {
        let mut files: Vec<_> = (0..4).map(|number| file(number * 10, 0..1, 1000)).collect();
        assert_eq!(choose(&files, u64::MAX, Worth::USUAL), Some(vec![0, 1, 2, 3]));
        // Full, so that it is no member, and between them in age and time.
        files.push(file(15, 0..1, FULL));
        assert_eq!(choose(&files, u64::MAX, Worth::USUAL), None);
        // Written by the same flush, and with a higher number than the last member.
        files[4].entry.seq = files[3].entry.seq;
        files[4].entry.number = 31;
        assert_eq!(choose(&files, u64::MAX, Worth::USUAL), None);
        files[4].tables = None;
        assert_eq!(choose(&files, u64::MAX, Worth::USUAL), None);
        files[4].tables = Some(vec![2]);
        assert_eq!(choose(&files, u64::MAX, Worth::USUAL), Some(vec![0, 1, 2, 3]));
        files[4] = file(15, 5..6, FULL);
        assert_eq!(choose(&files, u64::MAX, Worth::USUAL), Some(vec![0, 1, 2, 3]));
        // Files far apart stay apart.
        let far: Vec<_> =
            (0..5).map(|i| file(i, i as i64 * 9000..i as i64 * 9000 + 1, 1000)).collect();
        assert_eq!(choose(&far, u64::MAX, Worth::USUAL), None);
    }
}
