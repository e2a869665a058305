//! Encodes and decodes *chunks*, the pieces in which a snapshot is uploaded to another site.
//!
//! ```text
//! magic │ frame: header as JSON │ frame: samples, one after another
//! ```
//!
//! A *frame* is a length, a checksum and a body. Numbers are little-endian. A chunk comes from
//! another site, so decoding checks every length and name. "Snapshot uploads" in
//! `docs/development/file-formats.md` specifies the format.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_idl::{Codec, Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_log::{Layout, PREFIX_BYTES};
use tidewire_store::TopicMeta;

use crate::snapshots::{Outline, Snapshot, SnapshotState, Trigger};

/// The digit is the version of the format.
const MAGIC: &[u8; 8] = b"TWUPLD1\n";

/// The header holds a type, of which the largest ones take some hundred kilobytes.
const HEADER_FRAME: Layout = Layout { lengths: 0..=4 << 20, uncounted: 0 };

/// A single sample has up to 256 MiB.
const SAMPLES_FRAME: Layout = Layout { lengths: 0..=257 << 20, uncounted: 0 };

/// The bytes of a sample without its collection point and payload: two times and the sequence
/// number (8 each), writer and key (16 each), the state (1), and two lengths (4 each).
const SAMPLE_FIXED_BYTES: usize = 65;

/// Names of topics, types and collection points stay in the receiver's catalog for good.
pub(super) const MAX_NAME_BYTES: usize = 4096;

const MAX_ID_BYTES: usize = 64;

/// Samples of one topic of a snapshot, with all that is needed to store them.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Chunk {
    pub header: ChunkHeader,
    pub samples: Vec<Sample>,
}

/// Every chunk repeats the description of its snapshot, so that it can be imported by itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ChunkHeader {
    /// The snapshot's id.
    pub id: String,
    pub start_ns: i64,
    pub end_ns: i64,
    pub trigger: Trigger,
    pub state: SnapshotState,
    /// Numbers the chunks of the snapshot from 0.
    pub index: u64,
    /// The topic of the samples. It is `None` in the last chunk, which has no samples.
    pub topic: Option<TopicMeta>,
    /// The site that took the snapshot. The receiver fills it in, since it knows who sent the
    /// chunk.
    #[serde(default)]
    pub site: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outline: Option<Outline>,
}

/// Why bytes are not a chunk.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChunkError {
    #[error("it is not a chunk of a snapshot, or one of a later release")]
    Magic,
    #[error("it is cut short, too long or damaged")]
    Frame,
    #[error("its header cannot be read: {0}")]
    Header(#[from] serde_json::Error),
    #[error("its {0} is not valid")]
    Invalid(&'static str),
}

impl ChunkHeader {
    pub fn new(snapshot: &Snapshot, index: u64, topic: Option<TopicMeta>) -> Self {
        Self {
            id: snapshot.id.clone(),
            start_ns: snapshot.start_ns,
            end_ns: snapshot.end_ns,
            trigger: snapshot.trigger.clone(),
            state: snapshot.state,
            index,
            topic,
            site: String::new(),
            outline: None,
        }
    }

    fn check(&self) -> Result<(), ChunkError> {
        if !is_valid_id(&self.id) || self.state == SnapshotState::Open {
            return Err(ChunkError::Invalid("snapshot"));
        }
        if self.trigger.topic.as_deref().is_some_and(|topic| !is_valid_name(topic)) {
            return Err(ChunkError::Invalid("trigger"));
        }

        let mut names = self
            .outline
            .iter()
            .flat_map(|outline| outline.absent.iter().chain(outline.gaps.keys()));
        if names.any(|name| !is_valid_name(name)) {
            return Err(ChunkError::Invalid("outline"));
        }

        let Some(topic) = &self.topic else { return Ok(()) };
        if !is_valid_name(&topic.name) || topic.type_name.len() > MAX_NAME_BYTES {
            return Err(ChunkError::Invalid("topic"));
        }
        if topic.descriptor.as_ref().is_some_and(|ty| Codec::new(ty).is_err()) {
            return Err(ChunkError::Invalid("type"));
        }
        Ok(())
    }
}

fn is_valid_id(id: &str) -> bool {
    (1..=MAX_ID_BYTES).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

fn is_valid_name(name: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.contains(char::is_control)
}

impl Chunk {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        put_frames(&mut out, &self.header, &self.samples);
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, ChunkError> {
        let mut rest = bytes.strip_prefix(MAGIC).ok_or(ChunkError::Magic)?;
        let (header, samples) = take_frames(&mut rest)?;
        if !rest.is_empty() {
            return Err(ChunkError::Frame);
        }
        Self::from_bodies(header, samples)
    }

    /// Parses the contents of the two frames.
    pub fn from_bodies(header: &[u8], body: &[u8]) -> Result<Self, ChunkError> {
        let header: ChunkHeader = serde_json::from_slice(header)?;
        header.check()?;
        if header.topic.is_none() && !body.is_empty() {
            return Err(ChunkError::Invalid("end"));
        }

        Ok(Self { header, samples: parse_samples(body)? })
    }
}

/// Appends the frame of a header and that of its samples.
pub(super) fn put_frames(out: &mut Vec<u8>, header: &impl Serialize, samples: &[Sample]) {
    let header = serde_json::to_vec(header).expect("plain data with string keys");
    HEADER_FRAME.put(out, |body| body.extend(header));
    SAMPLES_FRAME.put(out, |body| samples.iter().for_each(|sample| put_sample(body, sample)));
}

/// Returns the bodies of the next two frames, and moves past them.
pub(super) fn take_frames<'a>(bytes: &mut &'a [u8]) -> Result<(&'a [u8], &'a [u8]), ChunkError> {
    let (header, rest) = split_frame(&HEADER_FRAME, bytes)?;
    let (samples, rest) = split_frame(&SAMPLES_FRAME, rest)?;
    *bytes = rest;
    Ok((header, samples))
}

pub(super) fn parse_samples(mut body: &[u8]) -> Result<Vec<Sample>, ChunkError> {
    let mut samples = Vec::new();
    while !body.is_empty() {
        samples.push(take_sample(&mut body).ok_or(ChunkError::Invalid("list of samples"))?);
    }
    Ok(samples)
}

/// Returns the body of the frame that `bytes` begin with, and what follows it.
fn split_frame<'a>(layout: &Layout, bytes: &'a [u8]) -> Result<(&'a [u8], &'a [u8]), ChunkError> {
    let body = layout.body(bytes).ok_or(ChunkError::Frame)?;
    Ok((body, &bytes[PREFIX_BYTES + body.len()..]))
}

/// The bytes that a sample takes in a chunk.
pub(super) fn encoded_len(sample: &Sample) -> usize {
    SAMPLE_FIXED_BYTES + sample.info.point.len() + sample.payload.len()
}

fn put_sample(out: &mut Vec<u8>, Sample { info, payload }: &Sample) {
    out.extend(info.source_time.to_le_bytes());
    out.extend(info.reception_time.to_le_bytes());
    out.extend(info.sequence.to_le_bytes());
    out.extend(info.writer.0);
    out.extend(info.key.0);
    out.push(info.state as u8);
    put_bytes(out, info.point.as_bytes());
    put_bytes(out, payload);
}

/// Appends bytes after their length.
fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend((bytes.len() as u32).to_le_bytes());
    out.extend_from_slice(bytes);
}

/// Reads a sample from the front of `body`, and moves past it. Like the other `take_` functions, it
/// returns `None` if the bytes are cut short or invalid.
fn take_sample(body: &mut &[u8]) -> Option<Sample> {
    // The fields are read in the order in which they stand here.
    let info = SampleInfo {
        source_time: i64::from_le_bytes(take_array(body)?),
        reception_time: i64::from_le_bytes(take_array(body)?),
        sequence: u64::from_le_bytes(take_array(body)?),
        writer: Guid(take_array(body)?),
        key: KeyHash(take_array(body)?),
        state: InstanceState::from_u8(u8::from_le_bytes(take_array(body)?))?,
        point: take_point(body)?,
    };
    Some(Sample { info, payload: Bytes::copy_from_slice(take_bytes(body)?) })
}

fn take_point(body: &mut &[u8]) -> Option<Arc<str>> {
    let point = take_bytes(body).filter(|point| point.len() <= MAX_NAME_BYTES)?;
    Some(std::str::from_utf8(point).ok()?.into())
}

fn take_array<const N: usize>(body: &mut &[u8]) -> Option<[u8; N]> {
    let (array, rest) = body.split_first_chunk()?;
    *body = rest;
    Some(*array)
}

fn take_bytes<'a>(body: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = u32::from_le_bytes(take_array(body)?);
    let (bytes, rest) = body.split_at_checked(len as usize)?;
    *body = rest;
    Some(bytes)
}
