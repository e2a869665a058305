//! Reads the samples that one topic has in a snapshot, in an order that is the same after a restart.

use std::collections::HashSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, Sample};
use tidewire_store::{Merged, StoreError, StoreReader, TopicMeta};
use tidewire_text::unhex;

use super::chunk::encoded_len;
use super::error::is_permanent;
use crate::snapshots::{Snapshot, TimeSpan, TopicExtent};

/// A chunk takes no further sample that would make it larger.
const CHUNK_BYTES: usize = 1 << 20;

/// The place after a sample. Samples are in the order of their source times, writers and sequence numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StreamPosition {
    source_time: i64,
    /// The samples with that source time that come before this place.
    ties: u64,
}

pub(super) struct TopicStream {
    samples: Merged,
    /// Source times alone do not tell snapshots apart, since writers choose them freely.
    reception: TimeSpan,
    bridged_writers: HashSet<Guid>,
    /// A sample that did not fit into the last chunk, with its topic's description.
    held: Option<(Arc<TopicMeta>, Sample)>,
    position: StreamPosition,
}

impl TopicStream {
    /// Opens the stream at `position`, or at its start. `None` if the topic has no samples, because they became rows of a table.
    pub fn open(
        reader: &StoreReader,
        snapshot: &Snapshot,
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
        let bridged_writers = snapshot.bridged_writers.iter().filter_map(|it| guid(it)).collect();
        let mut stream =
            Self { samples, reception: extent.reception, bridged_writers, held: None, position };
        for _ in 0..position.ties {
            // Retention may have removed the samples that were sent.
            stream.held = stream.next_sample()?;
            stream.held.take_if(|(_, sample)| sample.info.source_time == position.source_time);
        }
        Ok(Some(stream))
    }

    /// The place after the samples that were taken.
    pub fn position(&self) -> StreamPosition {
        self.position
    }

    /// The samples of the next chunk, which all have one type; `None` at the end.
    pub fn take_chunk(&mut self) -> Result<Option<(TopicMeta, Vec<Sample>)>, StoreError> {
        let Some((meta, first)) = self.next_sample()? else { return Ok(None) };
        let mut bytes = encoded_len(&first);
        let mut samples = vec![first];
        while let Some((next_meta, sample)) = self.next_sample()? {
            bytes += encoded_len(&sample);
            if bytes > CHUNK_BYTES || !Arc::ptr_eq(&meta, &next_meta) {
                self.held = Some((next_meta, sample));
                break;
            }
            samples.push(sample);
        }
        for source_time in samples.iter().map(|sample| sample.info.source_time) {
            if source_time != self.position.source_time {
                self.position = StreamPosition { source_time, ties: 0 };
            }
            self.position.ties += 1;
        }
        Ok(Some((TopicMeta::clone(&meta), samples)))
    }

    fn next_sample(&mut self) -> Result<Option<(Arc<TopicMeta>, Sample)>, StoreError> {
        if self.held.is_some() {
            return Ok(self.held.take());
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
                && !self.bridged_writers.contains(&sample.info.writer)
                && let Some(meta) = self.samples.last_type()
            {
                return Ok(Some((meta.clone(), sample)));
            }
        }
        Ok(None)
    }
}

fn guid(hex: &str) -> Option<Guid> {
    Some(Guid(unhex(hex)?.try_into().ok()?))
}
