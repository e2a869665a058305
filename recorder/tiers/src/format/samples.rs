//! Encodes the samples of a topic as Parquet objects, and decodes them again byte for byte.
//!
//! An object has a column for each field of the topic's type, and the topic itself in its metadata,
//! so it can be decoded without the recording.

use std::ops::RangeInclusive;

use bytes::Bytes;
use parquet::errors::ParquetError;
use parquet::file::metadata::KeyValue;
use tidewire_idl::{InstanceState, Sample};
use tidewire_memory::Share;
use tidewire_store::volumes::{Present, SeriesSummary, Topic};
use tidewire_store::{StoreError, TopicMeta};

use super::sample_batch::{read_batch, to_batch};
use super::sample_layout::SampleLayout;
use super::{
    MAX_OBJECT_ROWS, ParquetWriter, SampleFingerprint, break_on_error, invalid, parquet_reader,
    parquet_writer,
};

/// The metadata key for the topic, as JSON.
const TOPIC_KEY: &str = "tidewire:topic";

/// Samples can be large, so an object also ends with the batch that brings it to this size.
const OBJECT_SIZE: Share = Share::one_in(16).at_most(64 << 20);

/// Samples encoded as an object.
pub struct EncodedSamples {
    pub bytes: Bytes,
    pub summary: SampleSummary,
}

/// What an upload needs to know of an object's samples, to list and to verify it.
pub struct SampleSummary {
    /// The earliest source time.
    pub first_time: i64,
    /// The latest source time.
    pub last_time: i64,
    /// The latest reception time.
    pub last_received: i64,
    /// The totals of each collection point.
    pub series: Vec<SeriesSummary>,
    pub fingerprint: SampleFingerprint,
}

#[derive(Debug, thiserror::Error)]
pub enum SamplesError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Parquet(#[from] ParquetError),
}

/// Encodes the samples that a local volume has of a topic within a range of source times, and
/// passes each object to `take`. An error of `take` ends the encoding.
pub fn encode<E: From<SamplesError>>(
    volume: &Present,
    topic: &Topic,
    times: &RangeInclusive<i64>,
    take: &mut dyn FnMut(EncodedSamples) -> Result<(), E>,
) -> Result<(), E> {
    let mut encoder = SampleEncoder::new(&topic.meta);
    let mut outcome = Ok(());
    let mut add = |samples: Vec<Sample>| break_on_error(encoder.add(&samples, take), &mut outcome);
    volume.samples(topic, times, &mut add).map_err(SamplesError::from)?;
    outcome?;
    encoder.flush(take)
}

/// Passes the samples of an object to `take`, and returns their topic.
pub fn decode(
    object: Bytes,
    take: &mut dyn FnMut(&TopicMeta, Sample),
) -> Result<TopicMeta, ParquetError> {
    let (batches, metadata) = parquet_reader(object)?;
    let meta = find_topic(&metadata).ok_or_else(|| invalid("it names no topic"))?;
    let layout = SampleLayout::new(&meta);
    for batch in batches {
        read_batch(&layout, &batch?, |sample| take(&meta, sample))?;
    }
    Ok(meta)
}

fn find_topic(metadata: &[KeyValue]) -> Option<TopicMeta> {
    let entry = metadata.iter().find(|entry| entry.key == TOPIC_KEY)?;
    serde_json::from_str(entry.value.as_deref()?).ok()
}

/// Encodes samples as a sequence of objects.
pub struct SampleEncoder {
    meta: TopicMeta,
    layout: SampleLayout,
    open: Option<OpenSampleObject>,
}

impl SampleEncoder {
    pub fn new(meta: &TopicMeta) -> Self {
        Self { meta: meta.clone(), layout: SampleLayout::new(meta), open: None }
    }

    /// Adds samples, and passes the object to `take` if it is full.
    pub fn add<E: From<SamplesError>>(
        &mut self,
        samples: &[Sample],
        take: &mut dyn FnMut(EncodedSamples) -> Result<(), E>,
    ) -> Result<(), E> {
        let object = match &mut self.open {
            Some(object) => object,
            None => self.open.insert(OpenSampleObject::new(&self.meta, &self.layout)?),
        };
        object.add(&self.layout, samples)?;
        if object.is_full() {
            self.flush(take)?;
        }
        Ok(())
    }

    /// Ends the open object, if there is one, and passes it to `take`.
    pub fn flush<E: From<SamplesError>>(
        &mut self,
        take: &mut dyn FnMut(EncodedSamples) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(OpenSampleObject { writer, summary }) = self.open.take() else { return Ok(()) };
        let bytes = writer.into_inner().map_err(SamplesError::from)?;
        take(EncodedSamples { bytes: bytes.into(), summary })
    }
}

/// An object that is being written.
struct OpenSampleObject {
    writer: ParquetWriter,
    summary: SampleSummary,
}

impl OpenSampleObject {
    fn new(meta: &TopicMeta, layout: &SampleLayout) -> Result<Self, SamplesError> {
        let json = serde_json::to_string(meta).expect("plain data with string keys");
        let topic = KeyValue::new(TOPIC_KEY.to_owned(), json);
        let writer = parquet_writer(&layout.schema, Some(topic))?;
        Ok(Self { writer, summary: SampleSummary::empty() })
    }

    fn add(&mut self, layout: &SampleLayout, samples: &[Sample]) -> Result<(), SamplesError> {
        for sample in samples {
            self.summary.add(sample);
        }
        Ok(self.writer.write(&to_batch(layout, samples)?)?)
    }

    fn is_full(&self) -> bool {
        let bytes = self.writer.bytes_written() + self.writer.in_progress_size();
        self.summary.fingerprint.samples() >= MAX_OBJECT_ROWS || bytes >= OBJECT_SIZE.bytes()
    }
}

impl SampleSummary {
    fn empty() -> Self {
        Self {
            first_time: i64::MAX,
            last_time: i64::MIN,
            last_received: i64::MIN,
            series: Vec::new(),
            fingerprint: SampleFingerprint::default(),
        }
    }

    fn add(&mut self, sample: &Sample) {
        let info = &sample.info;
        self.fingerprint.add(sample);
        self.first_time = self.first_time.min(info.source_time);
        self.last_time = self.last_time.max(info.source_time);
        self.last_received = self.last_received.max(info.reception_time);

        let index = self.find_or_add_series(&info.point);
        let series = &mut self.series[index];
        series.samples += 1;
        series.alive += u64::from(info.state == InstanceState::Alive);
        series.bytes += sample.payload.len() as u64;
        series.first = series.first.min(info.source_time);
        series.last = series.last.max(info.source_time);
    }

    fn find_or_add_series(&mut self, point: &str) -> usize {
        // A volume yields its samples point by point, so the search starts with the last one.
        if let Some(index) = self.series.iter().rposition(|series| series.point == point) {
            return index;
        }
        self.series.push(SeriesSummary {
            point: point.to_owned(),
            first: i64::MAX,
            last: i64::MIN,
            ..SeriesSummary::default()
        });
        self.series.len() - 1
    }
}
