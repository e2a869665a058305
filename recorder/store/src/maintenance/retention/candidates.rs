//! Lists what retention could remove, with the facts that its plan needs.
//!
//! A *max age* is how long data is kept, and `None` means for ever. Ages count back from
//! `expiry_time` to the data's *dates*, which are its own times unless it arrived late.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::PathBuf;
use std::time::Duration;

use super::dates::{BlockAges, FileDates, KnownDates};
use crate::base::{DAY, StoreError, disk_bytes};
use crate::catalog::{Retention, cutoff};
use crate::engine::Shared;
use crate::index::lmdb::read::read;
use crate::index::{Entry, FileKind, Rollup};
use crate::rows::{Parts, RowFile};
use crate::samples::SampleFile;
use crate::v1::{V1EnvKey, path};

/// Rewriting a file pays once some data has outstayed its max age by this fraction of it, and by a
/// day.
const OVERDUE_FRACTION: u128 = 8;

/// A file or folder that retention may remove or trim.
pub struct ExpiryCandidate {
    pub target: ExpiryTarget,
    /// The first and the last time of the data.
    pub min: i64,
    pub max: i64,
    pub dates: FileDates,
    pub bytes: u64,
    pub aging: Aging,
    /// The file has only rollups, which are meant to outlive their rows.
    pub is_rollup: bool,
}

pub enum ExpiryTarget {
    File(Entry),
    /// The v1 environments of one period of format 1.
    Folder {
        path: PathBuf,
        topics: Vec<String>,
    },
}

/// How a candidate expires by age. With the default, it does not.
#[derive(Default)]
pub struct Aging {
    /// The longest max age of its tables or topics.
    pub max_age: Option<Duration>,
    /// Enough of it has expired to justify rewriting the rest.
    pub is_trim_due: bool,
}

/// What is remembered about candidates between runs.
#[derive(Default)]
pub struct CandidateMemo {
    /// The numbers of files whose removal has failed. They are not trimmed by age again.
    pub damaged: HashSet<u64>,
    dates: KnownDates,
    /// The topics in each period of format 1, whose v1 environments get no new data.
    topics: HashMap<i64, Vec<String>>,
}

impl ExpiryCandidate {
    /// The place in the order of writing. Format 1 is older than any file.
    pub fn seq(&self) -> u64 {
        match &self.target {
            ExpiryTarget::File(entry) => entry.seq,
            ExpiryTarget::Folder { .. } => 0,
        }
    }

    pub fn file_number(&self) -> Option<u64> {
        match &self.target {
            ExpiryTarget::File(entry) => Some(entry.number),
            ExpiryTarget::Folder { .. } => None,
        }
    }
}

impl Shared {
    /// All local data, or nothing if there is no limit.
    pub(super) fn expiry_candidates(
        &self,
        retention: &Retention,
        expiry_time: i64,
        memo: &mut CandidateMemo,
    ) -> Result<Vec<ExpiryCandidate>, StoreError> {
        let state = self.state.lock();
        let catalog = state.tables.catalog.clone();
        let parts = state.tables.parts.clone();
        drop(state);

        let shortest_age = self.shortest_age();
        let has_size_limit = retention.max_bytes.is_some() || retention.min_free.is_some();
        if shortest_age.is_none() && !has_size_limit {
            return Ok(Vec::new());
        }
        // Only a size limit treats rollups differently, and finding them opens every row file.
        let finds_rollups = has_size_limit && catalog.tables.iter().any(Rollup::is_one);

        let listed = self.listed_files();
        memo.dates.retain_listed(&listed);
        let mut candidates = Vec::new();
        for entry in listed {
            let Entry { min, max, bytes, number, .. } = entry;
            let dates = self.dates_of(entry, &parts, &mut memo.dates);
            let dates = dates.unwrap_or(FileDates::between(min, max));

            // A file is opened only if some of its data may have expired.
            let mut aging = Aging::default();
            if dates.first.min(dates.whole) < cutoff(shortest_age, expiry_time) {
                match self.read_aging(entry, &parts, retention, expiry_time) {
                    Ok(found) => aging = found,
                    // An unreadable file must not block the others.
                    Err(error) => tracing::debug!(%error, "the retention of a file is unknown"),
                }
            }
            aging.is_trim_due &= !memo.damaged.contains(&number);

            let is_rollup = finds_rollups
                && parts
                    .files
                    .iter()
                    .any(|file| file.entry == entry && self.has_only_rollups(file));
            let target = ExpiryTarget::File(entry);
            candidates.push(ExpiryCandidate { target, min, max, dates, bytes, aging, is_rollup });
        }

        let v1_envs = path::list(&self.dir, self.period_ns, false)?;
        for same_period in v1_envs.chunk_by(|a, b| a.period == b.period) {
            candidates.extend(self.period_candidate(same_period, retention, memo));
        }
        Ok(candidates)
    }

    fn read_aging(
        &self,
        entry: Entry,
        parts: &Parts,
        retention: &Retention,
        expiry_time: i64,
    ) -> Result<Aging, StoreError> {
        if entry.kind == FileKind::Samples {
            let file = SampleFile::open(&self.dir, entry, false)?;
            let max_age = self.sample_file_max_age(&file);
            let ages = self.block_ages(&file, retention, expiry_time);
            let is_trim_due = has_overdue_block(&file, &ages, retention, expiry_time);
            return Ok(Aging { max_age, is_trim_due });
        }

        let Some(file) = parts.files.iter().find(|file| file.entry == entry) else {
            return Ok(Aging::default());
        };
        let max_age = self.row_file_max_age(file)?;
        let is_trim_due = self.open_row_file(file)?.tables().iter().any(|stored| {
            let max_age = self.table_max_age(retention, &stored.table().name);
            stored.times().is_some_and(|(first, _)| is_overdue(first, max_age, expiry_time))
        });
        Ok(Aging { max_age, is_trim_due })
    }

    /// Returns `false` for an unreadable file.
    fn has_only_rollups(&self, file: &RowFile) -> bool {
        let Ok(part) = self.open_row_file(file) else { return false };
        part.tables().iter().all(|stored| Rollup::is_one(&stored.table().name))
    }

    /// The folder with the `v1_envs` of one period of format 1. It is only ever removed as a whole.
    fn period_candidate(
        &self,
        v1_envs: &[V1EnvKey],
        retention: &Retention,
        memo: &mut CandidateMemo,
    ) -> Option<ExpiryCandidate> {
        let period = v1_envs[0].period;
        let path = v1_envs[0].dir(&self.dir, self.period_ns).parent()?.to_owned();
        let topics = memo.topics.entry(period).or_insert_with(|| self.topics_in_v1_envs(v1_envs));
        let max_age = longest(topics.iter().map(|topic| retention.age(topic)));
        let min = period.saturating_mul(self.period_ns);
        let max = min.saturating_add(self.period_ns - 1);
        Some(ExpiryCandidate {
            bytes: disk_bytes(&path),
            target: ExpiryTarget::Folder { path, topics: topics.clone() },
            min,
            max,
            dates: FileDates::between(min, max),
            aging: Aging { max_age, is_trim_due: false },
            is_rollup: false,
        })
    }

    /// Unreadable v1 environments are skipped.
    fn topics_in_v1_envs(&self, v1_envs: &[V1EnvKey]) -> Vec<String> {
        let mut topics = BTreeSet::new();
        for v1_env in v1_envs {
            let dir = v1_env.dir(&self.dir, self.period_ns);
            let watermarks = read(&dir, |view| view.marks()).unwrap_or_default();
            let state = self.state.lock();
            topics.extend(watermarks.keys().map(|series| state.topics.name_of(*series)));
        }
        topics.into_iter().collect()
    }

    /// The longest max age of the topics in a file.
    pub fn sample_file_max_age(&self, file: &SampleFile) -> Option<Duration> {
        let retention = self.retention();
        longest(file.directory.series.iter().map(|series| retention.age(&series.name)))
    }

    /// The longest max age of the tables in a file.
    pub fn row_file_max_age(&self, file: &RowFile) -> Result<Option<Duration>, StoreError> {
        let retention = self.retention();
        let part = self.open_row_file(file)?;
        let names = part.tables().iter().map(|stored| &stored.table().name);
        Ok(longest(names.map(|name| self.table_max_age(&retention, name))))
    }
}

/// Returns `None` if any of the max ages is unlimited, or if there are none.
fn longest(mut max_ages: impl Iterator<Item = Option<Duration>>) -> Option<Duration> {
    let mut longest = max_ages.next().flatten()?;
    for max_age in max_ages {
        longest = longest.max(max_age?);
    }
    Some(longest)
}

/// Samples expire by whole blocks, so a block counts only if its last sample has expired too.
fn has_overdue_block(
    file: &SampleFile,
    ages: &BlockAges,
    retention: &Retention,
    expiry_time: i64,
) -> bool {
    let series = file.directory.series.iter();
    let max_ages: HashMap<u32, Option<Duration>> =
        series.map(|series| (series.id, retention.age(&series.name))).collect();
    file.directory.blocks.iter().any(|block| {
        let max_age = max_ages.get(&block.series).copied().flatten();
        ages.has_expired(block) && is_overdue(block.first_date(), max_age, expiry_time)
    })
}

fn is_overdue(date: i64, max_age: Option<Duration>, expiry_time: i64) -> bool {
    let Some(age) = max_age else { return false };
    let grace = i64::try_from(age.as_nanos() / OVERDUE_FRACTION).unwrap_or(i64::MAX);
    cutoff(max_age, expiry_time).saturating_sub(date) > grace.max(DAY)
}
