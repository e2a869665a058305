//! The receiving side of a restore: adds the [`Part`]s of another recording to an open store.
//!
//! Adding a part twice must change nothing. Rows simply overwrite themselves. Samples would be
//! doubled, and a stored window of a rollup may be better than the restored one, so those are added
//! only where they are missing.

use std::collections::{BTreeSet, HashSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::{Guid, KeyHash, Sample};
use tidewire_table::{ReadRequest, Registry, Run, Span, Table, wire};

use super::Store;
use crate::base::StoreError;
use crate::catalog::tables::Database;
use crate::catalog::{TopicId, TopicMeta};
use crate::reader::Scan;
use crate::replication::command::Change;
use crate::replication::restore::{Description, Part, invalid};
use crate::replication::samples::Samples;
use crate::replication::shards::{INTERNAL_DATABASE, MovedMarks};
use crate::rows::batch::encode_runs;
use crate::rows::{table_error, tags_of};

/// Identifies a sample. Imported ones may have neither a writer nor a sequence number, so the
/// payload counts too.
#[derive(PartialEq, Eq, Hash)]
struct SampleId {
    point: Arc<str>,
    writer: Guid,
    sequence: u64,
    source_time: i64,
    key: KeyHash,
    payload_crc: u32,
}

impl SampleId {
    fn of(Sample { info, payload }: &Sample) -> Self {
        Self {
            point: info.point.clone(),
            writer: info.writer,
            sequence: info.sequence,
            source_time: info.source_time,
            key: info.key,
            payload_crc: crc32fast::hash(payload),
        }
    }
}

#[doc(hidden)]
impl Store {
    /// Adds a part of another recording, on all replicas, and returns once it is on disk.
    /// Subscribers and write hooks do not see it.
    pub fn restore_part(&self, part: Part) -> Result<(), StoreError> {
        self.shared.require_writable()?;
        match &part {
            Part::Description(Description::Database { name, database }) => {
                return self.restore_database(name, database);
            }
            Part::Description(Description::Topic(types)) => return self.restore_topic(types),
            Part::Description(Description::Marks(restored)) => check_marks(&restored.marks)?,
            Part::Rows(batch) | Part::Rollups(batch) | Part::RollupsOfTopic(batch) => {
                check_rows(batch)?
            }
            Part::Samples(_) => {}
        }

        if let Some(log) = self.replicated_log() {
            return log.commit_restore(part);
        }
        self.restore_locally(part)
    }

    fn restore_locally(&self, part: Part) -> Result<(), StoreError> {
        let is_stored = self.find_stored(&part)?;
        let content = self.without_stored(&part, &is_stored)?;
        match part {
            Part::Description(Description::Marks(restored)) => {
                self.apply_moved_marks(&restored.marks)?;
            }
            Part::Samples(_) => {
                for (topic, sample) in self.unpack(content.into())? {
                    self.apply_moved_sample(topic, &sample)?;
                }
            }
            _ => {
                if !content.is_empty() {
                    self.apply_moved_rows(&content)?;
                }
            }
        }
        self.sync().map(drop)
    }

    /// For each sample or window of a part, whether it is stored already. Other rows need no such
    /// check: they overwrite themselves.
    pub fn find_stored(&self, part: &Part) -> Result<Vec<bool>, StoreError> {
        match part {
            Part::Description(_) | Part::Rows(_) => Ok(Vec::new()),
            Part::Samples(packed) => self.find_samples(&self.unpack(packed.clone())?),
            Part::Rollups(batch) | Part::RollupsOfTopic(batch) => {
                let mut is_stored = Vec::new();
                for (table, run) in decode(batch)? {
                    is_stored.extend(self.find_windows(&table, &run)?);
                }
                Ok(is_stored)
            }
        }
    }

    /// The content of a part without what [`Self::find_stored`] has found, on this or another
    /// recorder. It may be empty.
    pub fn without_stored(&self, part: &Part, is_stored: &[bool]) -> Result<Vec<u8>, StoreError> {
        // The flags are in the order of decoding, and each sample or window consumes one.
        let mut is_stored = is_stored.iter();
        let mut is_next_missing = || is_stored.next() != Some(&true);
        match part {
            Part::Description(_) => Ok(Vec::new()),
            Part::Rows(batch) => Ok(batch.to_vec()),
            Part::Samples(packed) => {
                let mut missing = Samples::default();
                for (topic, sample) in self.unpack(packed.clone())? {
                    if is_next_missing() {
                        missing.add(self, topic, &sample)?;
                    }
                }
                Ok(missing.into_bytes())
            }
            Part::Rollups(batch) | Part::RollupsOfTopic(batch) => {
                let mut missing = Vec::new();
                for (table, run) in decode(batch)? {
                    let mut rows = Vec::new();
                    for row in single_rows(&run) {
                        if is_next_missing() {
                            rows.push(row);
                        }
                    }
                    if !rows.is_empty() {
                        missing.push((table, run.select(&rows)));
                    }
                }
                if missing.is_empty() { Ok(Vec::new()) } else { encode_runs(&missing) }
            }
        }
    }

    /// For each of some rows of a rollup, whether there is one with its series and time.
    fn find_windows(&self, table: &Table, run: &Run) -> Result<Vec<bool>, StoreError> {
        let Some((first, last)) = run.times() else { return Ok(Vec::new()) };
        let Some(view) = self.tables().view(&table.name, &(first..=last))? else {
            return Ok(vec![false; run.len()]);
        };

        let mut is_stored = Vec::with_capacity(run.len());
        for span in &run.spans {
            let tags = tags_of(&table.series.read(), &[span.series]).concat();
            let series = view.all_series().find(tags.iter().map(|(tag, value)| (&**tag, &**value)));
            let request =
                ReadRequest { times: first..=last, ..ReadRequest::new(series.as_slice(), &[]) };
            let mut stored: HashSet<i64> = HashSet::new();
            let read = view.read(&request, &mut |_, piece| {
                stored.extend(piece.times);
                ControlFlow::Continue(())
            });
            read.map_err(table_error)?;
            is_stored.extend(run.times[span.rows()].iter().map(|time| stored.contains(time)));
        }
        Ok(is_stored)
    }

    /// For each sample, whether the recording has it.
    fn find_samples(&self, samples: &[(TopicId, Sample)]) -> Result<Vec<bool>, StoreError> {
        // A reader sees only what is on disk.
        self.sync()?;
        let reader = self.reader()?;

        let mut is_stored = Vec::with_capacity(samples.len());
        for same_topic in samples.chunk_by(|(one, _), (other, _)| one == other) {
            let (id, _) = same_topic[0];
            let topic = self.topic_name(id).ok_or(StoreError::UnknownTopicId(id.0))?;
            let times = || same_topic.iter().map(|(_, sample)| sample.info.source_time);
            let points: BTreeSet<&str> =
                same_topic.iter().map(|(_, sample)| &*sample.info.point).collect();
            let scan = Scan {
                start: times().min(),
                end: times().max().and_then(|last| last.checked_add(1)),
                points: Some(points.into_iter().map(str::to_owned).collect()),
                ..Scan::topic(topic)
            };

            let mut stored = HashSet::new();
            for chunk in reader.scan(&scan)? {
                stored.extend(chunk?.samples()?.iter().map(SampleId::of));
            }
            is_stored.extend(
                same_topic.iter().map(|(_, sample)| stored.contains(&SampleId::of(sample))),
            );
        }
        Ok(is_stored)
    }

    /// Creates what is missing. An existing policy keeps its duration, since shortening that would
    /// delete rows.
    fn restore_database(&self, name: &str, database: &Database) -> Result<(), StoreError> {
        let existing = self.catalog().databases.get(name).cloned();
        if existing.is_none() {
            self.create_database(name)?;
        }
        for (policy, settings) in &database.policies {
            if existing.as_ref().is_none_or(|existing| !existing.policies.contains_key(policy)) {
                let is_default = existing.is_none() && *policy == database.default;
                self.set_policy(name, policy, settings.clone(), is_default)?;
            }
        }
        Ok(())
    }

    /// Registers the types that a topic lacks. The type that was registered last is its present
    /// one, so none may be older than that.
    fn restore_topic(&self, types: &[TopicMeta]) -> Result<(), StoreError> {
        let Some(name) = types.first().map(|meta| &meta.name) else { return Ok(()) };
        let mut known = self.topics_from(0);
        known.retain(|meta| meta.name == *name);
        // Only types that the backup has after the present one may be added.
        let first_addable = match known.last() {
            Some(present) => {
                types.iter().position(|meta| meta.same_type(present)).unwrap_or(types.len())
            }
            None => 0,
        };

        for (position, meta) in types.iter().enumerate() {
            if known.iter().any(|known| known.same_type(meta)) {
                continue;
            }
            if position < first_addable {
                return Err(invalid(format!(
                    "the topic {name} has another type here, and has never had that of the backup: restore it into a folder instead"
                )));
            }
            self.change(Change::Topic { meta: Box::new(meta.clone()) })?;
        }
        Ok(())
    }
}

/// Decodes a batch. A registry of its own gives the rows the same order on every recorder.
fn decode(batch: &Bytes) -> Result<Vec<(Arc<Table>, Run)>, StoreError> {
    wire::get(batch, &Registry::default()).map_err(invalid)
}

fn single_rows(run: &Run) -> impl Iterator<Item = Span> + '_ {
    run.spans.iter().flat_map(|span| {
        (span.start..span.end).map(|row| Span { series: span.series, start: row, end: row + 1 })
    })
}

/// IMPORTANT: this and [`check_rows`] precede the replicated log, whose entries cannot be refused.
fn check_marks(marks: &MovedMarks) -> Result<(), StoreError> {
    let has_lengths = marks.rollups.iter().all(|(every, _)| *every > 0);
    if has_lengths && marks.source.database != INTERNAL_DATABASE {
        return Ok(());
    }
    Err(invalid("these are not the marks of a rollup"))
}

fn check_rows(batch: &Bytes) -> Result<(), StoreError> {
    if decode(batch)?.iter().any(|(table, _)| table.name.database == INTERNAL_DATABASE) {
        return Err(invalid(format!("{INTERNAL_DATABASE} is the server's own database")));
    }
    Ok(())
}
