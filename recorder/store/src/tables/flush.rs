//! The thread that writes rows from memory to files, once there are enough for good blocks.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tidewire_table::{DATABASE, Run, Table, TableName, combine_in_parts};

use super::index::{Entry, Known};
use super::write::TableState;
use super::{Keep, Memory, Packed};
use crate::StoreError;
use crate::rollups::Rollup;
use crate::store::state::{Refusal, Shared, State};

/// Pause between attempts while the disk refuses.
const RETRY: Duration = Duration::from_millis(200);
/// How often ages are looked at.
const TICK: Duration = Duration::from_millis(250);
/// Rows wait for others so many times longer than samples do.
const PATIENCE: u32 = 60;
/// Fewer bytes than this are no reason to write a file just because nothing else comes.
const LITTLE: usize = 1 << 20;
/// Journal bytes that may be held back for a few rows.
const JOURNAL: u64 = 256 << 20;

const DAY: i64 = 86_400_000_000_000;
/// Rows that make a file of their own worth it.
const MANY: usize = 1 << 18;
/// Rows that are put together at a time.
const PART: usize = 1 << 16;

/// A table and its rows in memory.
type Own<'a> = (Arc<Table>, Vec<&'a Run>);

pub struct Flusher {
    shared: Arc<Shared>,
}

impl Flusher {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    pub fn run(self) {
        while let Some((frozen, wanted)) = self.next() {
            let result = match &frozen {
                Some(memory) => self.flush(memory),
                None => Ok(()),
            };
            let mut state = self.shared.state.lock();
            match result {
                Ok(()) => {
                    state.part_refusal = None;
                    state.flush_done = state.flush_done.max(wanted);
                }
                Err(error) => {
                    let refusal = Refusal::of(&self.shared, &error);
                    if state.part_refusal.replace(refusal).is_none() {
                        tracing::error!(%error, "rows cannot be written to a file; they stay in the journal");
                    }
                    // The journal keeps them for the next opening.
                    if state.closing {
                        break;
                    }
                    self.shared.flush.wait_for(&mut state, RETRY);
                }
            }
            drop(state);
            self.shared.progress.notify_all();
        }
        self.shared.state.lock().flusher_done = true;
        self.shared.progress.notify_all();
        self.shared.commit.notify_one();
        self.shared.merge.notify_all();
    }

    /// Waits until there is something to write, and takes it out of the way of new rows. With it
    /// comes the last request that it fulfils.
    fn next(&self) -> Option<(Option<Arc<Memory>>, u64)> {
        let mut state = self.shared.state.lock();
        loop {
            if self.shared.abandoned.load(Ordering::Acquire) {
                return None;
            }
            let wanted = state.flush_wanted;
            if let Some(frozen) = &state.tables.frozen {
                // An attempt that failed: what came since waits for the next round.
                return Some((Some(frozen.clone()), state.flush_done));
            }
            let empty = state.tables.active.first_seq.is_none();
            if !empty && (state.closing || wanted > state.flush_done || self.due(&state)) {
                let frozen = std::mem::take(&mut state.tables.active);
                state.tables.frozen = Some(frozen.clone());
                return Some((Some(frozen), wanted));
            }
            if empty && wanted > state.flush_done {
                return Some((None, wanted));
            }
            if state.closing {
                return None;
            }
            self.shared.flush.wait_for(&mut state, TICK);
        }
    }

    fn due(&self, state: &State) -> bool {
        let options = &self.shared.options;
        let memory = &state.tables.active;
        // Where others make files of the same rows, theirs come first.
        let longer = if state.tables.waits { 2 } else { 1 };
        let old = |since: Option<Instant>, age: Duration| {
            since.is_some_and(|since| since.elapsed() >= age * longer)
        };
        memory.bytes >= state.tables.limits(options).0
            || old(memory.since, options.block_age * PATIENCE)
            || (memory.bytes >= LITTLE && old(memory.last, options.block_age))
            || state.journalled - memory.journalled >= JOURNAL * u64::from(longer)
    }

    /// Writes rows to files and lets go of them.
    fn flush(&self, memory: &Memory) -> Result<(), StoreError> {
        let shared = &*self.shared;
        let tables = shared.registry.tables();
        let TableState { keep, volumes, .. } = shared.state.lock().tables.clone();
        let mut entries: Vec<Entry> = Vec::new();
        // IMPORTANT: never ahead of the journal. Were the index to say that rows up to a seq are in
        // files, and a crash took that seq back, it would hide whatever is written under it next.
        shared.sync_to(memory.last_seq)?;
        let mut written = Ok(());
        // No file has anything of two volumes.
        let first = memory.first_seq.unwrap_or_default();
        let ends = volumes.seqs().filter(|end| (first..memory.last_seq).contains(end));
        let (mut from, mut ends) = (0, ends.collect::<Vec<_>>());
        let is_whole = ends.is_empty() && !memory.is_own;
        ends.push(memory.last_seq);
        for end in ends {
            // Tables that are kept equally long share files, since only whole files go.
            let mut classes: BTreeMap<Option<Duration>, Vec<Own<'_>>> = BTreeMap::new();
            for (id, runs) in &memory.runs {
                let table = tables[*id as usize].clone();
                let runs = runs.iter().filter(|(seq, _)| from < *seq && *seq <= end);
                let runs: Vec<&Run> = runs.map(|(_, run)| &**run).collect();
                if table.is_dropped() || runs.is_empty() {
                    continue;
                }
                let age = shared.age(&keep, &table.name);
                classes.entry(age).or_default().push((table, runs));
            }
            let times: Vec<i64> = volumes.ends(end).collect();
            written = written.and_then(|()| self.write(end, &times, classes, &mut entries));
            from = end;
        }
        if let Err(error) = written {
            shared.discard(&entries);
            return Err(error);
        }
        if shared.abandoned.load(Ordering::Acquire) {
            return Err(StoreError::Closed);
        }
        let number = shared.share.count.fetch_add(1, Ordering::Relaxed);
        let shown = shared.show(&entries).filter(|_| is_whole);
        let known: Vec<Known> = memory
            .runs
            .keys()
            .map(|id| &tables[*id as usize])
            .filter(|table| !table.is_dropped())
            .map(|table| Known::of(table))
            .collect();
        shared.publish(
            |listing| {
                listing.parts.extend(entries);
                listing.through = listing.through.max(memory.last_seq);
                listing.know(known);
            },
            |tables| tables.frozen = None,
        )?;
        shared.merge.notify_one();
        if let Some((tell, files)) = shown {
            tell(Packed { number, after: first.saturating_sub(1), last: memory.last_seq, files });
        }
        Ok(())
    }

    /// Writes files, one for each class and range of time. Those that were written before an error are in `entries`,
    /// too. No file has rows from both sides of one of `ends`.
    fn write(
        &self,
        seq: u64,
        ends: &[i64],
        classes: BTreeMap<Option<Duration>, Vec<Own<'_>>>,
        entries: &mut Vec<Entry>,
    ) -> Result<(), StoreError> {
        for (age, mut tables) in classes {
            tables.sort_by(|a, b| a.0.name.cmp(&b.0.name));
            for times in cut(windows(&tables, age), ends) {
                let entry = self.shared.write_part(seq, Vec::new(), |writer, output| {
                    for (table, runs) in &tables {
                        let fields = table.schema.read().field_of_columns();
                        let mut each = |run: &Run, order: &[u32]| {
                            writer.write_sorted(table, run, order);
                            output.drain(writer)
                        };
                        let sort = |series: &mut [u32]| table.series.read().sort(series);
                        let all = combine_in_parts(runs, &times, &fields, PART, sort, &mut each);
                        if all.is_break() {
                            break;
                        }
                    }
                    Ok(())
                })?;
                entries.extend(entry);
            }
        }
        Ok(())
    }
}

impl Shared {
    /// How long a table is kept: its retention policy goes before the rules.
    pub fn age(&self, keep: &Keep, name: &TableName) -> Option<Duration> {
        let catalog = self.state.lock().tables.catalog.clone();
        let policy =
            catalog.databases.get(&name.database).and_then(|d| d.policies.get(&name.policy));
        match policy {
            Some(policy) if policy.duration > 0 => {
                Some(Duration::from_nanos(policy.duration as u64))
            }
            // Their policy may have gone with the index, until they are looked after again.
            _ if Rollup::is_one(name) => None,
            _ => keep.age_by_any(&catalog.title(name), || {
                let TableName { database, policy, name } = name;
                let short =
                    if database == DATABASE { name.clone() } else { format!("{database}.{name}") };
                [short, format!("{database}.{policy}.{name}")]
            }),
        }
    }
}

/// Ranges of time that get a file each: of some days where there are many rows, of a year where there
/// are few, and never so long that one row keeps others much beyond their age.
fn windows(tables: &[Own<'_>], age: Option<Duration>) -> Vec<RangeInclusive<i64>> {
    let mut days: BTreeMap<i64, usize> = BTreeMap::new();
    for run in tables.iter().flat_map(|(_, runs)| runs) {
        for rows in run.times.chunk_by(|a, b| a.div_euclid(DAY) == b.div_euclid(DAY)) {
            *days.entry(rows[0].div_euclid(DAY)).or_default() += rows.len();
        }
    }
    let longest = longest(age);
    let mut windows: Vec<(i64, i64, usize)> = Vec::new();
    for (day, rows) in days {
        match windows.last_mut() {
            Some((first, last, own))
                if *own + rows <= MANY && day - *first < longest && day - *last <= 31 =>
            {
                (*last, *own) = (day, *own + rows);
            }
            // A day more or less is no reason for another file.
            Some((first, last, own))
                if day == *first + 1 && *last == *first && *own + rows <= 16 * MANY =>
            {
                (*last, *own) = (day, *own + rows);
            }
            _ => windows.push((day, day, rows)),
        }
    }
    let start = |day: i64| day.saturating_mul(DAY);
    let end = |day: i64| (day + 1).checked_mul(DAY).map_or(i64::MAX, |end| end - 1);
    windows.into_iter().map(|(first, last, _)| start(first)..=end(last)).collect()
}

/// Cuts ranges of time where others begin. `ends` ascend.
fn cut(windows: Vec<RangeInclusive<i64>>, ends: &[i64]) -> Vec<RangeInclusive<i64>> {
    let mut cut = Vec::with_capacity(windows.len());
    for window in windows {
        let mut start = *window.start();
        for end in ends {
            if start < *end && end <= window.end() {
                cut.push(start..=end - 1);
                start = *end;
            }
        }
        cut.push(start..=*window.end());
    }
    cut
}

/// Days that a file may span where rows are few.
pub fn longest(age: Option<Duration>) -> i64 {
    let days = |age: Duration| (age.as_secs() / 86_400 / 8) as i64;
    age.map_or(366, days).clamp(1, 366)
}

#[cfg(test)]
mod tests {
    use tidewire_table::{Batch, TableName, Value};

    use super::*;

    fn spans(rows: &[(i64, usize)], age: Option<u64>) -> Vec<(i64, i64)> {
        let mut batch = Batch::new(Arc::default());
        let own = batch.rows(&TableName::new("t"));
        let (series, column) = (own.series([]), own.column("v", Value::Boolean(true).kind()));
        for (day, count) in rows {
            for row in 0..*count as i64 {
                own.set(column, Value::Boolean(true));
                own.end(series, day * DAY + row);
            }
        }
        let runs = batch.into_runs();
        let tables = [(runs[0].0.clone(), vec![&runs[0].1])];
        let age = age.map(|days| Duration::from_secs(days * 86_400));
        let windows = windows(&tables, age).into_iter();
        windows.map(|times| (times.start().div_euclid(DAY), times.end().div_euclid(DAY))).collect()
    }

    #[test]
    fn files_end_where_volumes_do() {
        let cut = |ends: &[i64]| cut(vec![0..=9, 20..=29], ends);
        assert_eq!(cut(&[]), [0..=9, 20..=29]);
        assert_eq!(cut(&[0, 10, 15, 30]), [0..=9, 20..=29]);
        assert_eq!(cut(&[1, 9, 25]), [0..=0, 1..=8, 9..=9, 20..=24, 25..=29]);
    }

    #[test]
    fn few_rows_share_a_file_and_many_do_not() {
        let year: Vec<(i64, usize)> = (0..365).map(|day| (day, 48)).collect();
        assert_eq!(spans(&year, None), [(0, 364)]);
        assert_eq!(spans(&year, Some(80)).len(), 37);
        assert_eq!(spans(&[(-3, 5), (20_000, 5)], None), [(-3, -3), (20_000, 20_000)]);
        let dense: Vec<(i64, usize)> = (0..4).map(|day| (day, MANY)).collect();
        assert_eq!(spans(&dense, None), [(0, 1), (2, 3)]);
    }
}
