//! Rows or samples on their way to the groups that own them.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_idl::Sample;
use tidewire_store::replication::shards::{Epochs, GroupId, INTERNAL_DATABASE, ShardMap};
use tidewire_store::replication::{Samples, encode_runs};
use tidewire_store::{Store, StoreError, TopicId};
use tidewire_table::{Run, Span, Table, wire, within};

use super::slots::SlotCache;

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

    pub fn bytes(&self) -> usize {
        match self {
            Self::Rows(runs) => runs.iter().map(|(_, run)| run.bytes()).sum(),
            Self::Samples(all) => all.iter().map(|it| it.1.payload.len() + size_of_val(it)).sum(),
        }
    }

    /// The first and the last time.
    pub fn times(&self) -> Option<(i64, i64)> {
        let hull = |a: (i64, i64), b: (i64, i64)| (a.0.min(b.0), a.1.max(b.1));
        match self {
            Self::Rows(runs) => runs.iter().filter_map(|(_, run)| run.times()).reduce(hull),
            Self::Samples(all) => {
                all.iter().map(|(_, it)| (it.info.source_time, it.info.source_time)).reduce(hull)
            }
        }
    }

    pub fn topics(&self) -> Vec<TopicId> {
        let Self::Samples(samples) = self else { return Vec::new() };
        let mut topics: Vec<TopicId> = samples.iter().map(|(topic, _)| *topic).collect();
        topics.sort_unstable_by_key(|topic| topic.0);
        topics.dedup();
        topics
    }

    pub fn encode(&self, store: &Store) -> Result<Vec<u8>, StoreError> {
        match self {
            Self::Rows(runs) if runs.is_empty() => Ok(Vec::new()),
            Self::Rows(runs) => encode_runs(runs),
            Self::Samples(all) => {
                let mut samples = Samples::default();
                all.iter().try_for_each(|(topic, sample)| samples.add(store, *topic, sample))?;
                Ok(samples.into_bytes())
            }
        }
    }

    /// Adds one of the same kind.
    pub fn append(&mut self, other: Self) {
        match (self, other) {
            (Self::Rows(own), Self::Rows(other)) => own.extend(other),
            (Self::Samples(own), Self::Samples(other)) => own.extend(other),
            _ => unreachable!("the parts of one write are of one kind"),
        }
    }

    /// Whether some of it is changing its owner.
    pub fn is_frozen(&self, map: &ShardMap) -> bool {
        map.moves().any(|(times, from, to)| match self {
            Self::Samples(all) => all.iter().map(|(_, sample)| &sample.info).any(|info| {
                times.contains(&info.source_time)
                    && from.of_point(&info.point) != to.of_point(&info.point)
            }),
            Self::Rows(runs) => runs.iter().filter(|it| !is_internal(&it.0)).any(|(table, run)| {
                let series = table.series.read();
                let mut keys = [from, to].map(|it| it.sharding.key(&table.name, false).of(&series));
                run.spans.iter().any(|span| {
                    let [old, new] = keys.each_mut().map(|key| key.slot(span.series));
                    from.owners.of(old) != to.owners.of(new)
                        && !within(&run.times, span.rows(), &times).is_empty()
                })
            }),
        })
    }

    /// The part of each group. Internal rows stay with `own`.
    pub fn split(
        self,
        epochs: &Epochs,
        own: GroupId,
        cache: &SlotCache,
    ) -> BTreeMap<GroupId, Self> {
        match self {
            Self::Samples(all) => {
                let mut parts = BTreeMap::<_, Vec<_>>::new();
                for (topic, sample) in all {
                    let group = epochs.at(sample.info.source_time).of_point(&sample.info.point);
                    parts.entry(group).or_default().push((topic, sample));
                }
                parts.into_iter().map(|(group, part)| (group, Self::Samples(part))).collect()
            }
            Self::Rows(runs) => {
                let mut parts = BTreeMap::<_, Vec<_>>::new();
                for (table, run) in runs {
                    let spans = match is_internal(&table) {
                        true => [(own, Vec::new())].into(),
                        false => spans_by_group(&table, &run, epochs, cache),
                    };
                    match spans.first_key_value().filter(|_| spans.len() == 1) {
                        Some((group, _)) => parts.entry(*group).or_default().push((table, run)),
                        None => spans.iter().for_each(|(group, spans)| {
                            parts
                                .entry(*group)
                                .or_default()
                                .push((table.clone(), run.select(spans)));
                        }),
                    }
                }
                parts.into_iter().map(|(group, part)| (group, Self::Rows(part))).collect()
            }
        }
    }
}

fn is_internal(table: &Table) -> bool {
    table.name.database == INTERNAL_DATABASE
}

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
        .map(|(times, it)| (times, &it.owners, cache.of(table, &it.sharding, &run.spans)))
        .collect();
    for (at, span) in run.spans.iter().enumerate() {
        for (times, owners, slots) in &epochs {
            let rows = if epochs.len() == 1 {
                span.rows()
            } else {
                within(&run.times, span.rows(), times)
            };
            if !rows.is_empty() {
                let part = Span { start: rows.start as u32, end: rows.end as u32, ..*span };
                spans.entry(owners.of(slots[at])).or_default().push(part);
            }
        }
    }
    spans
}
