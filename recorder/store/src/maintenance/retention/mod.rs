//! Retention: removes the oldest data by age, by the size of the recording and by free space.

mod dates;
mod latched;
mod plan;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tidewire_table::TableName;
use tidewire_table::part::Without;

use super::compaction::rewrite::OmittedRows;
use crate::base::{DAY, StoreError, Work, disk_bytes, format_utc};
use crate::catalog::{Free, Named, Retention, cutoff};
use crate::engine::Shared;
use crate::index::lmdb::read::read;
use crate::index::{Entry, Kind, Rollup};
use crate::rollups::expiry::Expiring;
use crate::rows::RowFile;
use crate::samples::{Block, SampleFile, Sealed};
use crate::v1::{ShardKey, path};
use dates::{FileDates, KnownDates};
use plan::plan_removals;

/// For this long, removed files that are still open count as free space.
const PENDING_SPACE_TIMEOUT: Duration = Duration::from_secs(300);

const LATCHED_INTERVAL: i64 = DAY / 24;

/// The reason that is logged when a size limit removes data.
const NO_SPACE: &str = "the oldest data, removed to free space";

/// What retention remembers between runs.
#[derive(Default)]
pub struct RetentionMemo {
    pending: Option<PendingSpace>,
    dates: KnownDates,
    /// Damaged files, which cannot be rewritten.
    damaged: HashSet<u64>,
    /// Files with only latched samples, and when to check again whether later samples have replaced those.
    latched: HashMap<u64, i64>,
    /// The topics in each period of format 1. Its shards never change.
    topics: HashMap<i64, Vec<String>>,
}

/// Space that removed files free once their last reader closes them.
struct PendingSpace {
    since: Instant,
    /// The free space then, if nothing is written.
    free: u64,
    /// The size of the remaining files.
    bytes: u64,
}

/// A file or folder that retention may remove or trim.
struct Candidate {
    /// It has only rollups, which are meant to outlive their rows.
    is_rollup: bool,
    min: i64,
    max: i64,
    dates: FileDates,
    bytes: u64,
    age: Option<Duration>,
    /// Enough of it has expired to justify rewriting the rest.
    due: bool,
    what: Target,
}

enum Target {
    File(Entry),
    /// The shards of one period of format 1, with their topics.
    Folder(PathBuf, Vec<String>),
}

impl Candidate {
    fn seq(&self) -> u64 {
        match &self.what {
            Target::File(entry) => entry.seq,
            Target::Folder(..) => 0,
        }
    }

    fn number(&self) -> Option<u64> {
        match &self.what {
            Target::File(entry) => Some(entry.number),
            Target::Folder(..) => None,
        }
    }
}

enum Action {
    Remove,
    /// Removes everything dated before this time, and whatever exceeds the retention of its table or topic.
    Trim(i64),
}

impl Shared {
    /// Applies the retention limits and logs what is removed.
    pub fn expire(&self, memo: &mut RetentionMemo) -> Result<(), StoreError> {
        let expiry_time = self.expiry_time();
        let retention = self.retention();
        let all = self.old(&retention, expiry_time, memo)?;
        let pending = &mut memo.pending;
        let bytes: u64 = all.iter().map(|old| old.bytes).sum();
        let free = self.options.files.free_bytes(&self.dir).ok();
        *pending = pending.take().filter(|pending| pending.since.elapsed() < PENDING_SPACE_TIMEOUT);
        // Files that were just removed free their space only once their last reader closes them.
        let soon = pending
            .as_ref()
            .map(|pending| pending.free.saturating_sub(bytes.saturating_sub(pending.bytes)));
        let soon = free.max(soon);
        let excess = self.excess_bytes(&retention, bytes, soon);
        let mut gone = 0;
        self.mark_expired_offloaded()?;
        let now = self.now();
        let mut actions = plan_removals(all, now, expiry_time, excess);
        // Remove in write order, so that no overwritten row reappears.
        actions.sort_by_key(|(old, ..)| old.seq());
        memo.latched.retain(|_, until| now < *until);
        for (old, action, why) in actions {
            let (bytes, number) = (old.bytes, old.number());
            if number.is_some_and(|number| memo.latched.contains_key(&number)) {
                continue;
            }
            let latched = self.latched_of(&old, &action);
            let kept: u64 = latched.iter().map(|(_, block)| u64::from(block.header.count)).sum();
            if let Target::File(entry) = old.what
                && kept > 0
                && kept == entry.rows
            {
                memo.latched.insert(entry.number, now.saturating_add(LATCHED_INTERVAL));
                continue;
            }
            let rows = self.expiring(&retention, &old, &action, expiry_time);
            let must = why == NO_SPACE;
            if !must && self.must_stay(&rows, expiry_time) || !self.mark_expiring(&rows, must)? {
                continue;
            }
            if why == NO_SPACE && !old.is_rollup && old.min <= now {
                let to = if let Action::Trim(before) = action {
                    before
                } else {
                    old.max.saturating_add(1)
                };
                self.evicted_before.fetch_max(to.min(now), Ordering::AcqRel);
            }
            match self.remove(old, (&action, &latched), why, expiry_time) {
                Ok(()) => gone += if matches!(action, Action::Remove) { bytes } else { 0 },
                // Continue with the other files.
                Err(error) => {
                    tracing::error!(%error, "expired rows could not be removed");
                    memo.damaged.extend(number);
                }
            }
        }
        if let Some(free) = soon.filter(|_| gone > 0) {
            let (since, bytes) = (Instant::now(), bytes.saturating_sub(gone));
            *pending = Some(PendingSpace { since, free: free + gone, bytes });
        }
        Ok(())
    }

    /// The data that an action removes. Empty for an unreadable file.
    fn expiring(
        &self,
        retention: &Retention,
        old: &Candidate,
        action: &Action,
        now: i64,
    ) -> Vec<Expiring> {
        let before = |age| match action {
            Action::Remove => i64::MAX,
            Action::Trim(before) => cutoff(age, now).max(*before),
        };
        let rows = |table, is_topic, times| Expiring { table, is_topic, times, seq: old.seq() };
        let mut all: Vec<Expiring> = match &old.what {
            Target::Folder(_, topics) => {
                let times = old.min..old.max.saturating_add(1);
                topics.iter().map(|it| rows(TableName::new(&**it), true, times.clone())).collect()
            }
            Target::File(entry) if entry.kind == Kind::Samples => {
                let Ok(file) = SampleFile::open(&self.dir, *entry, false) else {
                    return Vec::new();
                };
                let of_series = |series: &Named| {
                    let before = before(retention.age(&series.name));
                    let blocks = file.directory.of(series.id).map(|at| &file.directory.blocks[at]);
                    let times = blocks
                        .filter(|it| it.last_date() < before)
                        .map(|it| (it.header.min_time, it.header.max_time));
                    let (first, last) = times.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))?;
                    Some(rows(TableName::new(&*series.name), true, first..last.saturating_add(1)))
                };
                file.directory.series.iter().filter_map(of_series).collect()
            }
            Target::File(entry) => {
                let file = self.row_files().into_iter().find(|file| file.entry == *entry);
                let part = file.and_then(|file| file.open(&self.registry(), &self.cache).ok());
                let tables = part.iter().flat_map(|part| part.tables()).filter_map(|own| {
                    let ((first, last), name) = (own.times()?, &own.table().name);
                    let end =
                        before(self.table_max_age(retention, name)).min(last.saturating_add(1));
                    Some(rows(name.clone(), false, first..end))
                });
                tables.collect()
            }
        };
        all.retain(|rows| !rows.times.is_empty());
        all
    }

    /// Whether rows have to stay although their times are past their retention.
    pub(crate) fn must_stay(&self, all: &[Expiring], now: i64) -> bool {
        self.has_late_rows(all, now) || self.hides_older(all, now)
    }

    /// Whether some rows may have overwritten others that would outlast them.
    fn hides_older(&self, all: &[Expiring], now: i64) -> bool {
        let (tables, retention) = (self.tables(), self.retention());
        all.iter().filter(|rows| !rows.is_topic).any(|Expiring { table, times, seq, .. }| {
            let overlaps = |(first, last): (i64, i64)| first < times.end && last >= times.start;
            let id = self.registry().find(table).map(|table| table.id);
            let has = |file: &Arc<RowFile>| match (file.open(&self.registry(), &self.cache), id) {
                (Ok(part), Some(id)) => part.of_table(id).filter_map(|it| it.times()).any(overlaps),
                _ => false,
            };
            let kept_from = cutoff(self.table_max_age(&retention, table), now);
            let mut away = tables.volumes.away().filter(|(volume, _)| volume.seq < *seq);
            tables
                .parts
                .within(times.start, times.end - 1)
                .filter(|it| it.entry.seq < *seq)
                .any(has)
                || away.any(|(_, it)| it.last >= kept_from && overlaps((it.first, it.last)))
        })
    }

    /// The latched samples to keep of a file that expires as a whole.
    fn latched_of(&self, old: &Candidate, action: &Action) -> Vec<(u32, Sealed)> {
        match (&old.what, action) {
            (Target::File(entry), Action::Remove) if entry.kind == Kind::Samples => {
                let file = SampleFile::open(&self.dir, *entry, false);
                file.map(|file| self.latched(&file, &|_| true)).unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }

    fn remove(
        &self,
        old: Candidate,
        (action, latched): (&Action, &[(u32, Sealed)]),
        why: &str,
        now: i64,
    ) -> Result<(), StoreError> {
        let time = |ns: i64| format_utc(ns.div_euclid(1_000_000_000));
        let to = if let Action::Trim(before) = action { *before } else { old.max };
        let began = Instant::now();
        let report = || self.activity.report(Work::Expiry, began, old.bytes, why);
        let mut names;
        match (old.what, action) {
            (Target::Folder(path, topics), _) => {
                names = topics;
                std::fs::remove_dir_all(&path).map_err(StoreError::io(&path, "remove"))?;
            }
            (Target::File(entry), Action::Remove) => {
                names = self.names(entry);
                self.replace_blocks(entry, latched)?;
            }
            (Target::File(entry), Action::Trim(before)) => {
                names = self.names(entry);
                if !self.cut(entry, *before, now)? {
                    return Ok(());
                }
                if *before == i64::MIN {
                    let state = self.state.lock();
                    let (retention, catalog) =
                        (state.tables.keep.clone(), state.tables.catalog.clone());
                    drop(state);
                    let has_age = |name: &String| {
                        let table =
                            catalog.tables.iter().find(|table| catalog.title(table) == **name);
                        table
                            .map_or(retention.age(name), |table| {
                                self.table_max_age(&retention, table)
                            })
                            .is_some()
                    };
                    names.retain(has_age);
                    report();
                    tracing::warn!("retention has removed expired rows from {}", names.join(", "));
                    return Ok(());
                }
            }
        }
        report();
        names.sort();
        let more = names.len().saturating_sub(20);
        names.truncate(20);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let (from, to, names) = (time(old.min), time(to), names.join(", "));
        tracing::warn!("{from} to {to} was deleted from {names}{more}: {why}");
        Ok(())
    }

    /// The tables or topics in a file.
    fn names(&self, entry: Entry) -> Vec<String> {
        let parts = self.state.lock().tables.parts.clone();
        match entry.kind {
            Kind::Samples => {
                let file = SampleFile::open(&self.dir, entry, false);
                let series = file.iter().flat_map(|file| &file.directory.series);
                BTreeSet::from_iter(series.map(|series| series.name.clone())).into_iter().collect()
            }
            Kind::Tables => {
                let file = parts.files.iter().find(|file| file.entry == entry);
                let part = file.and_then(|file| file.open(&self.registry(), &self.cache).ok());
                let tables = part.iter().flat_map(|part| part.tables());
                let catalog = self.state.lock().tables.catalog.clone();
                tables.map(|table| catalog.title(&table.table().name)).collect()
            }
        }
    }

    /// Rewrites a file without its data before a time. Returns `false` if nothing is removed: samples expire only by whole blocks.
    fn cut(&self, entry: Entry, before: i64, now: i64) -> Result<bool, StoreError> {
        if entry.kind == Kind::Samples {
            let file = SampleFile::open(&self.dir, entry, true)?;
            let before_of = self.cutoffs_of_samples(&file, now);
            let expires = |block: &Block| {
                let own = before_of.get(&block.series).copied().unwrap_or(i64::MIN);
                block.last_date() < before.max(own)
            };
            let mut blocks = self.latched(&file, &expires);
            let all = || file.directory.blocks.iter().enumerate();
            let expired: u32 =
                all().filter(|(_, it)| expires(it)).map(|(_, it)| it.header.count).sum();
            if expired == blocks.iter().map(|(_, it)| it.header.count).sum::<u32>() {
                return Ok(false);
            }
            for (number, block) in all().filter(|(_, it)| !expires(it)) {
                blocks.push((block.series, file.copy(number)?));
            }
            return self.replace_blocks(entry, &blocks).map(|()| true);
        }
        let parts = self.state.lock().tables.parts.clone();
        let Some(file) = parts.files.iter().find(|file| file.entry == entry) else {
            return Ok(false);
        };
        let retention = self.retention();
        let part = file.open(&self.registry(), &self.cache)?;
        let own = part.tables().iter().map(|table| {
            let mut series = table.series().to_vec();
            series.sort_unstable();
            (table.table().id, series)
        });
        let own: HashMap<u32, Vec<u32>> = own.collect();
        let gone = |table: &tidewire_table::Table| {
            let series = own.get(&table.id)?;
            let before = before.max(cutoff(self.table_max_age(&retention, &table.name), now));
            Some(OmittedRows::Some(Without { series, times: i64::MIN..=before.saturating_sub(1) }))
        };
        self.rewrite_row_files(std::slice::from_ref(file), gone, &|| false)
    }

    fn old(
        &self,
        retention: &Retention,
        now: i64,
        memo: &mut RetentionMemo,
    ) -> Result<Vec<Candidate>, StoreError> {
        let (catalog, parts) = {
            let state = self.state.lock();
            (state.tables.catalog.clone(), state.tables.parts.clone())
        };
        let shortest = self.shortest_age();
        if shortest.is_none() && retention.max_bytes.is_none() && retention.min_free.is_none() {
            return Ok(Vec::new());
        }
        let has_rollups = (retention.max_bytes.is_some() || retention.min_free.is_some())
            && catalog.tables.iter().any(Rollup::is_one);
        let mut all = Vec::new();
        let listed = self.listed_files();
        memo.dates.retain_listed(&listed);
        for entry in listed {
            let dates = self.dates_of(entry, &parts, &mut memo.dates);
            let dates = dates.unwrap_or(FileDates::between(entry.min, entry.max));
            // Open a file only if some of its data may have expired.
            let oldest = dates.first.min(dates.whole);
            let young = |age: Duration| oldest >= cutoff(Some(age), now);
            let known = match entry.kind {
                _ if shortest.is_none_or(young) => Ok((None, false)),
                Kind::Samples => SampleFile::open(&self.dir, entry, false).map(|file| {
                    (self.sample_file_max_age(&file), is_due_of_samples(retention, &file, now))
                }),
                Kind::Tables => match parts.files.iter().find(|file| file.entry == entry) {
                    Some(file) => self
                        .row_file_max_age(file)
                        .and_then(|age| Ok((age, self.is_due(retention, file, now)?))),
                    None => Ok((None, false)),
                },
            };
            // An unreadable file must not block the others.
            let (age, due) = known.unwrap_or_else(|error| {
                tracing::debug!(%error, "the retention of a file is unknown");
                (None, false)
            });
            let Entry { min, max, bytes, number, .. } = entry;
            let due = due && !memo.damaged.contains(&number);
            let is_rollup = has_rollups
                && parts.files.iter().any(|file| file.entry == entry && self.is_rollup(file));
            all.push(Candidate {
                is_rollup,
                min,
                max,
                dates,
                bytes,
                age,
                due,
                what: Target::File(entry),
            });
        }
        let shards = path::list(&self.dir, self.period_ns, false)?;
        for own in shards.chunk_by(|a, b| a.period == b.period) {
            let dir = own[0].dir(&self.dir, self.period_ns);
            let Some(folder) = dir.parent().map(PathBuf::from) else { continue };
            let topics = memo.topics.entry(own[0].period).or_insert_with(|| self.topics_in(own));
            let ages: Option<Vec<Duration>> =
                topics.iter().map(|topic| retention.age(topic)).collect();
            let age = ages.and_then(|ages| ages.into_iter().max());
            let min = own[0].period.saturating_mul(self.period_ns);
            let max = min.saturating_add(self.period_ns - 1);
            let (bytes, what) = (disk_bytes(&folder), Target::Folder(folder, topics.clone()));
            let dates = FileDates::between(min, max);
            all.push(Candidate { is_rollup: false, min, max, dates, bytes, age, due: false, what });
        }
        Ok(all)
    }

    /// Whether a file has only rollups. `false` if it is unreadable.
    fn is_rollup(&self, file: &RowFile) -> bool {
        let part = file.open(&self.registry(), &self.cache);
        part.is_ok_and(|part| part.tables().iter().all(|own| Rollup::is_one(&own.table().name)))
    }

    /// The topics in shards of format 1. Unreadable shards are skipped.
    fn topics_in(&self, shards: &[ShardKey]) -> Vec<String> {
        let mut topics = BTreeSet::new();
        for shard in shards {
            let marks = read(&shard.dir(&self.dir, self.period_ns), |view| view.marks());
            let state = self.state.lock();
            topics.extend(
                marks.unwrap_or_default().keys().map(|series| state.topics.name_of(*series)),
            );
        }
        topics.into_iter().collect()
    }

    /// The oldest retained time for each series of a sample file.
    fn cutoffs_of_samples(&self, file: &SampleFile, now: i64) -> HashMap<u32, i64> {
        let retention = self.retention();
        let series = file.directory.series.iter();
        series.map(|own| (own.id, cutoff(retention.age(&own.name), now))).collect()
    }

    /// Whether a table in a file has rows so far past their retention that rewriting the file pays.
    fn is_due(&self, retention: &Retention, file: &RowFile, now: i64) -> Result<bool, StoreError> {
        let part = file.open(&self.registry(), &self.cache)?;
        Ok(part.tables().iter().any(|own| {
            let age = self.table_max_age(retention, &own.table().name);
            own.times().is_some_and(|(first, _)| is_far_beyond(age, first, now))
        }))
    }

    /// How many of `bytes` have to be removed.
    pub(crate) fn excess_bytes(&self, retention: &Retention, bytes: u64, free: Option<u64>) -> u64 {
        // The journal does not count: it empties itself.
        let over = retention.max_bytes.map_or(0, |max| bytes.saturating_sub(max));
        let Some((least, free)) = retention.min_free.zip(free) else { return over };
        let least = match least {
            Free::Bytes(bytes) => bytes,
            // As `df` counts: without the blocks that are reserved for root.
            Free::Percent(percent) => match rustix::fs::statvfs(&self.dir) {
                Ok(stat) => {
                    let used = stat.f_blocks.saturating_sub(stat.f_bfree);
                    let all = used.saturating_add(stat.f_bavail).saturating_mul(stat.f_frsize);
                    all / 100 * u64::from(percent)
                }
                Err(_) => 0,
            },
        };
        let lacking = least.saturating_sub(free);
        if lacking > bytes {
            tracing::warn!(
                "free space is below the limit, and removing this whole recording would not be enough: \
                 nothing is removed; look for what else fills the disk"
            );
            return over;
        }
        over.max(lacking)
    }

    /// The longest retention of the topics in a file.
    pub fn sample_file_max_age(&self, file: &SampleFile) -> Option<Duration> {
        let retention = self.retention();
        let series = file.directory.series.iter();
        let mut ages = series.map(|series| retention.age(&series.name));
        let first = ages.next().flatten();
        ages.fold(first, |longest, age| longest.zip(age).map(|(a, b)| a.max(b)))
    }

    /// The longest retention of the tables in a file.
    pub fn row_file_max_age(&self, file: &RowFile) -> Result<Option<Duration>, StoreError> {
        let retention = self.retention();
        let part = file.open(&self.registry(), &self.cache)?;
        let mut ages =
            part.tables().iter().map(|table| self.table_max_age(&retention, &table.table().name));
        let first = ages.next().flatten();
        Ok(ages.fold(first, |longest, age| longest.zip(age).map(|(a, b)| a.max(b))))
    }
}

/// As [`Shared::is_due`], for whole blocks of samples.
fn is_due_of_samples(retention: &Retention, file: &SampleFile, now: i64) -> bool {
    let series = file.directory.series.iter();
    let ages = series.map(|own| (own.id, retention.age(&own.name)));
    let ages: HashMap<u32, Option<Duration>> = ages.collect();
    file.directory.blocks.iter().any(|block| {
        let age = ages.get(&block.series).copied().flatten();
        block.last_date() < cutoff(age, now) && is_far_beyond(age, block.first_date(), now)
    })
}

fn is_far_beyond(age: Option<Duration>, time: i64, now: i64) -> bool {
    let least = age.map_or(0, |age| i64::try_from(age.as_nanos() / 8).unwrap_or(i64::MAX));
    cutoff(age, now).saturating_sub(time) > DAY.max(least)
}
