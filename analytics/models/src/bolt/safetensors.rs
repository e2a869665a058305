//! Reads and writes the safetensors format, in which pretrained models have their weights.
//!
//! ```text
//! offset  bytes  what
//! 0       8      length of the header H, u64 little-endian
//! 8       H      JSON: {NAME: {"dtype", "shape", "data_offsets"}, "__metadata__": {KEY: TEXT}}
//! 8+H            the tensors, row-major and little-endian
//! ```
//!
//! The format has no checksum. Files written here have a CRC-32 of the tensors in their metadata.

use std::collections::BTreeMap;

use burn::tensor::{bf16, f16};
use serde::{Deserialize, Serialize};
use thiserror::Error;

const CHECKSUM_KEY: &str = "tidewire.crc32";

/// The bytes before the header, which state its length.
const LENGTH_BYTES: usize = 8;

#[derive(Debug, Error)]
pub(super) enum SafetensorsError {
    #[error("it is a Git LFS pointer, without the weights")]
    LfsPointer,
    #[error("not a safetensors file")]
    OtherFormat,
    #[error("truncated in its header")]
    TruncatedHeader,
    #[error("invalid header: {0}")]
    InvalidHeader(serde_json::Error),
    #[error("truncated: {found} of {expected} bytes of weights")]
    TruncatedData { found: usize, expected: usize },
    #[error("invalid header: the tensors' offsets overlap")]
    Overlap,
    #[error("the weights do not match their checksum")]
    Checksum,
    #[error("it has no tensor {0}")]
    MissingTensor(String),
    #[error("{name} has the shape {found:?}, and config.json implies {expected:?}")]
    WrongShape { name: String, found: Vec<usize>, expected: Vec<usize> },
    #[error("{name} has the type {dtype}, not F32, F16 or BF16")]
    UnsupportedType { name: String, dtype: String },
    #[error("{name} has {count} values for the shape {shape:?}")]
    WrongCount { name: String, count: usize, shape: Vec<usize> },
    #[error("{0} has values that are not finite")]
    NotFinite(String),
}

/// A file whose tensors all lie within it.
#[derive(Clone)]
pub(super) struct Safetensors {
    bytes: Vec<u8>,
    data_start: usize,
    header: SafetensorsHeader,
}

#[derive(Clone, Deserialize, Serialize)]
struct SafetensorsHeader {
    #[serde(rename = "__metadata__", default)]
    metadata: BTreeMap<String, String>,
    #[serde(flatten)]
    tensors: BTreeMap<String, TensorEntry>,
}

/// The header's description of one tensor.
#[derive(Clone, Deserialize, Serialize)]
struct TensorEntry {
    dtype: String,
    shape: Vec<usize>,
    /// The start and the end of the tensor's bytes, counted from the end of the header.
    data_offsets: [usize; 2],
}

impl SafetensorsHeader {
    /// Checks the header against the bytes that follow it.
    fn check(&self, data: &[u8]) -> Result<(), SafetensorsError> {
        let mut ranges: Vec<_> = self.tensors.values().map(|entry| entry.data_offsets).collect();
        let end = ranges.iter().map(|[_, end]| *end).max().unwrap_or(0);
        if end > data.len() {
            return Err(SafetensorsError::TruncatedData { found: data.len(), expected: end });
        }

        // If all starts and ends ascend, no range is reversed, and none overlaps another.
        ranges.sort_unstable();
        if !ranges.as_flattened().is_sorted() {
            return Err(SafetensorsError::Overlap);
        }

        if self.metadata.get(CHECKSUM_KEY).is_some_and(|stated| *stated != checksum(data)) {
            return Err(SafetensorsError::Checksum);
        }
        Ok(())
    }
}

impl Safetensors {
    pub fn parse(bytes: Vec<u8>) -> Result<Self, SafetensorsError> {
        if bytes.starts_with(b"version https://git-lfs") {
            return Err(SafetensorsError::LfsPointer);
        }
        let (length, rest) =
            bytes.split_first_chunk::<LENGTH_BYTES>().ok_or(SafetensorsError::OtherFormat)?;
        if !rest.starts_with(b"{") {
            return Err(SafetensorsError::OtherFormat);
        }

        let length = usize::try_from(u64::from_le_bytes(*length)).unwrap_or(usize::MAX);
        let (json, data) =
            rest.split_at_checked(length).ok_or(SafetensorsError::TruncatedHeader)?;
        let header: SafetensorsHeader =
            serde_json::from_slice(json).map_err(SafetensorsError::InvalidHeader)?;
        header.check(data)?;
        Ok(Self { data_start: LENGTH_BYTES + length, bytes, header })
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn metadata(&self, key: &str) -> Option<&str> {
        self.header.metadata.get(key).map(String::as_str)
    }

    /// The number of values in all tensors.
    pub fn count(&self) -> usize {
        let size = |entry: &TensorEntry| entry.shape.iter().copied().fold(1, usize::saturating_mul);
        self.header.tensors.values().map(size).fold(0, usize::saturating_add)
    }

    /// The values of a tensor, which must have this shape and be finite.
    pub fn values(&self, name: &str, shape: &[usize]) -> Result<Vec<f32>, SafetensorsError> {
        let Some(entry) = self.header.tensors.get(name) else {
            return Err(SafetensorsError::MissingTensor(name.into()));
        };
        if entry.shape != shape {
            return Err(SafetensorsError::WrongShape {
                name: name.into(),
                found: entry.shape.clone(),
                expected: shape.to_vec(),
            });
        }

        let data = self.data(entry);
        let values = match entry.dtype.as_str() {
            "F32" => decode(data, f32::from_le_bytes),
            "F16" => decode(data, |bytes| f16::from_le_bytes(bytes).into()),
            "BF16" => decode(data, |bytes| bf16::from_le_bytes(bytes).into()),
            other => {
                return Err(SafetensorsError::UnsupportedType {
                    name: name.into(),
                    dtype: other.into(),
                });
            }
        };

        if values.len() != shape.iter().product::<usize>() {
            return Err(SafetensorsError::WrongCount {
                name: name.into(),
                count: values.len(),
                shape: shape.to_vec(),
            });
        }
        if !values.iter().all(|value| value.is_finite()) {
            return Err(SafetensorsError::NotFinite(name.into()));
        }
        Ok(values)
    }

    /// A copy with other values in some tensors, and one more entry of metadata.
    pub fn with_changes(
        &self,
        changed: &[(String, &[f32])],
        key: &str,
        text: String,
    ) -> serde_json::Result<Self> {
        let mut header = self.header.clone();
        let mut data = Vec::with_capacity(self.bytes.len());
        for (name, entry) in &mut header.tensors {
            let start = data.len();
            match changed.iter().find(|(changed, _)| changed == name) {
                Some((_, values)) => {
                    data.extend(values.iter().flat_map(|value| value.to_le_bytes()));
                    entry.dtype = "F32".into();
                }
                None => data.extend_from_slice(self.data(entry)),
            }
            entry.data_offsets = [start, data.len()];
        }
        header.metadata.insert(key.into(), text);
        header.metadata.insert(CHECKSUM_KEY.into(), checksum(&data));

        let mut json = serde_json::to_vec(&header)?;
        // Readers that map the file need aligned tensors.
        json.resize(json.len().next_multiple_of(8), b' ');
        let bytes = [&(json.len() as u64).to_le_bytes()[..], &json, &data].concat();
        Ok(Self { bytes, data_start: LENGTH_BYTES + json.len(), header })
    }

    fn data(&self, entry: &TensorEntry) -> &[u8] {
        let [start, end] = entry.data_offsets;
        &self.bytes[self.data_start..][start..end]
    }
}

/// Converts each `N` bytes to a value.
fn decode<const N: usize>(data: &[u8], convert: impl Fn([u8; N]) -> f32) -> Vec<f32> {
    let (values, _) = data.as_chunks();
    values.iter().map(|bytes| convert(*bytes)).collect()
}

fn checksum(data: &[u8]) -> String {
    format!("{:08x}", crc32fast::hash(data))
}
