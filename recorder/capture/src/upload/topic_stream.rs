//! Reads the samples that one topic has in a snapshot, a chunk's worth at a time, for an upload.
//!
//! The store does not mark which samples belong to a snapshot. They are found by the ranges of
//! source and reception times in the snapshot's description. Their order is the same after a
//! restart, so an upload can resume at a [`StreamPosition`].

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, Sample, SampleInfo};
use tidewire_store::{Merged, Order, StoreError, StoreReader, TopicMeta};
use tidewire_text::unhex;

use super::chunk::encoded_len;
use super::error::is_permanent;
use crate::snapshots::{ListedSnapshot, TimeSpan, TopicExtent};

/// A chunk takes no further sample that would make it larger.
const CHUNK_BYTES: usize = 1 << 20;

/// The place after a sample. Samples are in the order of their source times, writers and sequence
/// numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StreamPosition {
    source_time: i64,
    /// The samples with that source time that come before this place.
    ties: u64,
}

impl StreamPosition {
    fn move_past(&mut self, source_time: i64) {
        if source_time != self.source_time {
            *self = Self { source_time, ties: 0 };
        }
        self.ties += 1;
    }
}

/// A sample with the description that its topic had when it was recorded. A topic's type can
/// change.
struct TypedSample {
    meta: Arc<TopicMeta>,
    sample: Sample,
}

/// Leaves out what a ring has between an old latched state and the start of a range.
struct RangeStart {
    order: Order,
    start_ns: i64,
    latched: HashMap<Guid, u64>,
}

impl RangeStart {
    fn of(snapshot: &ListedSnapshot) -> Option<Self> {
        let latched = snapshot.latched.as_ref()?.iter();
        Some(Self {
            // A request names source times.
            order: if snapshot.is_range { Order::Reception } else { Order::default() },
            start_ns: snapshot.start_ns,
            latched: latched.filter_map(|(hex, state)| Some((parse_guid(hex)?, *state))).collect(),
        })
    }

    fn admits(&self, info: &SampleInfo) -> bool {
        self.order.time(info) >= self.start_ns
            || self.latched.get(&info.writer).is_some_and(|state| info.sequence >= *state)
    }
}

pub(super) struct TopicStream {
    samples: Merged,
    /// The reception times of the snapshot's samples. Source times alone do not tell snapshots
    /// apart, since writers choose them freely.
    reception: TimeSpan,
    range_start: Option<RangeStart>,
    /// Writers that stand for those of other sites. Their samples are not uploaded.
    bridged_writers: HashSet<Guid>,
    /// A sample that was read and put back, for example since it did not fit into the last chunk.
    lookahead: Option<TypedSample>,
    position: StreamPosition,
}

impl TopicStream {
    /// Opens the stream at `position`, or at its start. `None` if the topic has no samples, because
    /// they became rows of a table.
    pub fn open(
        reader: &StoreReader,
        snapshot: &ListedSnapshot,
        topic: &str,
        extent: &TopicExtent,
        position: Option<StreamPosition>,
    ) -> Result<Option<Self>, StoreError> {
        let start = StreamPosition { source_time: extent.source.first, ties: 0 };
        let position = position.unwrap_or(start);
        let end = extent.source.last.checked_add(1);
        let samples = match reader.merged_at(&[topic], None, Some(position.source_time), end) {
            Err(StoreError::UnknownTopic { .. }) => return Ok(None),
            samples => samples?,
        };
        let bridged_writers =
            snapshot.bridged_writers.iter().filter_map(|hex| parse_guid(hex)).collect();

        let mut stream = Self {
            samples,
            reception: extent.reception,
            range_start: RangeStart::of(snapshot),
            bridged_writers,
            lookahead: None,
            position,
        };
        stream.skip_sent_ties()?;
        Ok(Some(stream))
    }

    /// The store seeks only by time. This skips the samples of that time that were sent already.
    fn skip_sent_ties(&mut self) -> Result<(), StoreError> {
        for _ in 0..self.position.ties {
            // Retention may have removed the samples that were sent, so a later one is put back.
            if let Some(next) = self.next_sample()?
                && next.sample.info.source_time != self.position.source_time
            {
                self.lookahead = Some(next);
            }
        }
        Ok(())
    }

    /// The place after the samples that were taken.
    pub fn position(&self) -> StreamPosition {
        self.position
    }

    /// The samples of the next chunk, which all have one type; `None` at the end.
    pub fn take_chunk(&mut self) -> Result<Option<(TopicMeta, Vec<Sample>)>, StoreError> {
        let Some(TypedSample { meta, sample: first }) = self.next_sample()? else {
            return Ok(None);
        };
        let mut bytes = encoded_len(&first);
        let mut samples = vec![first];
        while let Some(next) = self.next_sample()? {
            bytes += encoded_len(&next.sample);
            if bytes > CHUNK_BYTES || !Arc::ptr_eq(&meta, &next.meta) {
                self.lookahead = Some(next);
                break;
            }
            samples.push(next.sample);
        }

        for sample in &samples {
            self.position.move_past(sample.info.source_time);
        }
        Ok(Some((TopicMeta::clone(&meta), samples)))
    }

    /// The next sample to upload. What can never be read is skipped, so that it does not block the
    /// upload.
    fn next_sample(&mut self) -> Result<Option<TypedSample>, StoreError> {
        if self.lookahead.is_some() {
            return Ok(self.lookahead.take());
        }

        while let Some(read) = self.samples.next() {
            let sample = match read {
                Ok((_, sample)) => sample,
                Err(error) if is_permanent(&error) => {
                    tracing::warn!(%error, "some samples of a snapshot cannot be uploaded");
                    continue;
                }
                Err(error) => return Err(error),
            };
            if self.reception.contains(sample.info.reception_time)
                && self.range_start.as_ref().is_none_or(|start| start.admits(&sample.info))
                && !self.bridged_writers.contains(&sample.info.writer)
                && let Some(meta) = self.samples.last_type()
            {
                return Ok(Some(TypedSample { meta: meta.clone(), sample }));
            }
        }
        Ok(None)
    }
}

fn parse_guid(hex: &str) -> Option<Guid> {
    Some(Guid(unhex(hex)?.try_into().ok()?))
}
