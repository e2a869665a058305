//! Rows or samples on their way to the groups that own them.
//!
//! A series hashes to a *slot*. An *assignment* gives each slot an owner, and holds for one
//! *epoch*, a range of times. Rows come in *runs*, each of one table, in which a *span* is the
//! consecutive rows of one series.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use tidewire_idl::Sample;
use tidewire_store::replication::shards::{
    Assignment, Epochs, GroupId, INTERNAL_DATABASE, Owners, ShardMap, Slot,
};
use tidewire_store::replication::{Samples, encode_runs};
use tidewire_store::{Store, StoreError, TopicId};
use tidewire_table::{Run, Span, Table, wire, within};

use super::slots::SlotCache;

/// The decoded content of a write, or of one group's part of it.
#[derive(Debug)]
pub enum Load {
    Rows(Vec<(Arc<Table>, Run)>),
    Samples(Vec<(TopicId, Sample)>),
}

impl Load {
    /// Decodes a batch.
    pub fn of_rows(store: &Store, batch: &[u8]) -> Result<Self, StoreError> {
        if batch.is_empty() {
            return Ok(Self::Rows(Vec::new()));
        }
        let invalid = |what: &str| StoreError::Option { option: "batch", what: what.into() };
        wire::get(batch, &store.staging()).map(Self::Rows).map_err(invalid)
    }

    /// The number of rows or samples.
    pub fn len(&self) -> usize {
        match self {
            Self::Rows(runs) => runs.iter().map(|(_, run)| run.len()).sum(),
            Self::Samples(samples) => samples.len(),
        }
    }

    /// Estimates its size in memory.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Rows(runs) => runs.iter().map(|(_, run)| run.bytes()).sum(),
            Self::Samples(samples) => {
                let payloads: usize = samples.iter().map(|(_, sample)| sample.payload.len()).sum();
                payloads + size_of_val(samples.as_slice())
            }
        }
    }

    /// The first and the last time.
    pub fn times(&self) -> Option<(i64, i64)> {
        let hull = |(first, last): (i64, i64), (other_first, other_last)| {
            (first.min(other_first), last.max(other_last))
        };
        match self {
            Self::Rows(runs) => runs.iter().filter_map(|(_, run)| run.times()).reduce(hull),
            Self::Samples(samples) => {
                let times = samples.iter().map(|(_, sample)| sample.info.source_time);
                times.map(|time| (time, time)).reduce(hull)
            }
        }
    }

    /// Returns the topics of its samples, each once.
    pub fn topics(&self) -> Vec<TopicId> {
        let Self::Samples(samples) = self else { return Vec::new() };
        let mut topics: Vec<TopicId> = samples.iter().map(|(topic, _)| *topic).collect();
        topics.sort_unstable_by_key(|topic| topic.0);
        topics.dedup();
        topics
    }

    /// Encodes it as the payload of a command.
    pub fn encode(&self, store: &Store) -> Result<Vec<u8>, StoreError> {
        match self {
            Self::Rows(runs) if runs.is_empty() => Ok(Vec::new()),
            Self::Rows(runs) => encode_runs(runs),
            Self::Samples(samples) => {
                let mut encoded = Samples::default();
                for (topic, sample) in samples {
                    encoded.add(store, *topic, sample)?;
                }
                Ok(encoded.into_bytes())
            }
        }
    }

    /// Adds another load. It panics unless both are rows or both are samples.
    pub fn append(&mut self, other: Self) {
        match (self, other) {
            (Self::Rows(runs), Self::Rows(other)) => runs.extend(other),
            (Self::Samples(samples), Self::Samples(other)) => samples.extend(other),
            _ => unreachable!("the parts of one write are of one kind"),
        }
    }

    /// Whether some of it is changing its owner, and so cannot be written until that move has
    /// ended.
    pub fn is_frozen(&self, map: &ShardMap) -> bool {
        map.moves().any(|(times, from, to)| match self {
            Self::Samples(samples) => samples.iter().map(|(_, sample)| &sample.info).any(|info| {
                times.contains(&info.source_time)
                    && from.of_point(&info.point) != to.of_point(&info.point)
            }),
            Self::Rows(runs) => runs.iter().any(|(table, run)| {
                !is_internal(table) && changes_owner(table, run, &times, from, to)
            }),
        })
    }

    /// Returns the part of each group. The rows of internal tables stay with `own_group`.
    pub fn split(
        self,
        epochs: &Epochs,
        own_group: GroupId,
        cache: &SlotCache,
    ) -> BTreeMap<GroupId, Self> {
        match self {
            Self::Samples(samples) => split_samples(samples, epochs),
            Self::Rows(runs) => split_rows(runs, epochs, own_group, cache),
        }
    }
}

fn is_internal(table: &Table) -> bool {
    table.name.database == INTERNAL_DATABASE
}

/// Whether a run has a row within `times` to which two assignments give different owners.
fn changes_owner(
    table: &Table,
    run: &Run,
    times: &RangeInclusive<i64>,
    from: &Assignment,
    to: &Assignment,
) -> bool {
    let series = table.series.read();
    let is_topic = false;
    let mut old_key = from.sharding.key(&table.name, is_topic).of(&series);
    let mut new_key = to.sharding.key(&table.name, is_topic).of(&series);
    run.spans.iter().any(|span| {
        let old_owner = from.owners.of(old_key.slot(span.series));
        let new_owner = to.owners.of(new_key.slot(span.series));
        old_owner != new_owner && !within(&run.times, span.rows(), times).is_empty()
    })
}

fn split_samples(samples: Vec<(TopicId, Sample)>, epochs: &Epochs) -> BTreeMap<GroupId, Load> {
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    for (topic, sample) in samples {
        let group = epochs.at(sample.info.source_time).of_point(&sample.info.point);
        parts.entry(group).or_default().push((topic, sample));
    }
    parts.into_iter().map(|(group, part)| (group, Load::Samples(part))).collect()
}

fn split_rows(
    runs: Vec<(Arc<Table>, Run)>,
    epochs: &Epochs,
    own_group: GroupId,
    cache: &SlotCache,
) -> BTreeMap<GroupId, Load> {
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    for (table, run) in runs {
        if is_internal(&table) {
            parts.entry(own_group).or_default().push((table, run));
            continue;
        }

        let by_group = spans_by_group(&table, &run, epochs, cache);
        if by_group.len() == 1
            && let Some(group) = by_group.keys().next()
        {
            // A run with a single owner needs no copy.
            parts.entry(*group).or_default().push((table, run));
        } else {
            for (group, spans) in &by_group {
                parts.entry(*group).or_default().push((table.clone(), run.select(spans)));
            }
        }
    }
    parts.into_iter().map(|(group, part)| (group, Load::Rows(part))).collect()
}

/// An epoch that overlaps the times of a run.
struct RunEpoch<'a> {
    times: RangeInclusive<i64>,
    owners: &'a Owners,
    /// The slot of each of the run's spans. It depends on the epoch's shard key.
    slots: Vec<Slot>,
}

/// Returns the rows of a run that each group owns. A span that crosses epochs is cut.
fn spans_by_group(
    table: &Arc<Table>,
    run: &Run,
    epochs: &Epochs,
    cache: &SlotCache,
) -> BTreeMap<GroupId, Vec<Span>> {
    let mut spans = BTreeMap::<_, Vec<_>>::new();
    let Some((first, last)) = run.times() else { return spans };
    let epochs: Vec<_> = epochs
        .within(&(first..=last))
        .map(|(times, assignment)| RunEpoch {
            times,
            owners: &assignment.owners,
            slots: cache.slots(table, &assignment.sharding, &run.spans),
        })
        .collect();

    for (position, span) in run.spans.iter().enumerate() {
        for RunEpoch { times, owners, slots } in &epochs {
            let rows = if epochs.len() == 1 {
                span.rows()
            } else {
                within(&run.times, span.rows(), times)
            };
            if !rows.is_empty() {
                let part = Span { start: rows.start as u32, end: rows.end as u32, ..*span };
                spans.entry(owners.of(slots[position])).or_default().push(part);
            }
        }
    }
    spans
}
