//! The safetensors format.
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

const CHECKSUM_KEY: &str = "tidewire.crc32";

/// A file whose tensors all lie within it.
#[derive(Clone)]
pub(super) struct Safetensors {
    bytes: Vec<u8>,
    data_at: usize,
    header: Header,
}

#[derive(Clone, Deserialize, Serialize)]
struct Header {
    #[serde(rename = "__metadata__", default)]
    metadata: BTreeMap<String, String>,
    #[serde(flatten)]
    tensors: BTreeMap<String, Entry>,
}

#[derive(Clone, Deserialize, Serialize)]
struct Entry {
    dtype: String,
    shape: Vec<usize>,
    data_offsets: [usize; 2],
}

impl Safetensors {
    pub fn parse(bytes: Vec<u8>) -> Result<Self, String> {
        if bytes.starts_with(b"version https://git-lfs") {
            return Err("it is a Git LFS pointer, without the weights".into());
        }
        let (length, rest) = bytes
            .split_first_chunk()
            .filter(|(_, rest)| rest.starts_with(b"{"))
            .ok_or("not a safetensors file")?;
        let length = usize::try_from(u64::from_le_bytes(*length)).unwrap_or(usize::MAX);
        let (header, data) = rest.split_at_checked(length).ok_or("truncated in its header")?;
        let header: Header =
            serde_json::from_slice(header).map_err(|e| format!("invalid header: {e}"))?;
        let end = header.tensors.values().map(|it| it.data_offsets[1]).max().unwrap_or(0);
        if end > data.len() {
            return Err(format!("truncated: {} of {end} bytes of weights", data.len()));
        }
        let mut ranges: Vec<_> = header.tensors.values().map(|it| it.data_offsets).collect();
        ranges.sort_unstable();
        if !ranges.as_flattened().is_sorted() {
            return Err("invalid header: the tensors' offsets overlap".into());
        }
        if header.metadata.get(CHECKSUM_KEY).is_some_and(|stated| *stated != checksum(data)) {
            return Err("the weights do not match their checksum".into());
        }
        Ok(Self { data_at: 8 + length, bytes, header })
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn metadata(&self, key: &str) -> Option<&str> {
        self.header.metadata.get(key).map(String::as_str)
    }

    /// The number of values in all tensors.
    pub fn count(&self) -> usize {
        let size = |it: &Entry| it.shape.iter().copied().fold(1, usize::saturating_mul);
        self.header.tensors.values().map(size).fold(0, usize::saturating_add)
    }

    /// The values of a tensor, which must have this shape and be finite.
    pub fn values(&self, name: &str, shape: &[usize]) -> Result<Vec<f32>, String> {
        let entry =
            self.header.tensors.get(name).ok_or_else(|| format!("it has no tensor {name}"))?;
        if entry.shape != shape {
            let found = &entry.shape;
            return Err(format!(
                "{name} has the shape {found:?}, and config.json implies {shape:?}"
            ));
        }
        let data = self.data(entry);
        let values: Vec<f32> = match entry.dtype.as_str() {
            "F32" => data.as_chunks().0.iter().map(|it| f32::from_le_bytes(*it)).collect(),
            "F16" => data.as_chunks().0.iter().map(|it| f16::from_le_bytes(*it).into()).collect(),
            "BF16" => data.as_chunks().0.iter().map(|it| bf16::from_le_bytes(*it).into()).collect(),
            other => return Err(format!("{name} has the type {other}, not F32, F16 or BF16")),
        };
        if values.len() != shape.iter().product::<usize>() {
            return Err(format!("{name} has {} values for the shape {shape:?}", values.len()));
        }
        if !values.iter().all(|value| value.is_finite()) {
            return Err(format!("{name} has values that are not finite"));
        }
        Ok(values)
    }

    /// A copy with other values in some tensors, and one more entry of metadata.
    pub fn with(
        &self,
        changed: &[(String, &[f32])],
        key: &str,
        text: String,
    ) -> Result<Self, String> {
        let (mut header, mut data) = (self.header.clone(), Vec::with_capacity(self.bytes.len()));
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
        header.metadata.extend([(key.into(), text), (CHECKSUM_KEY.into(), checksum(&data))]);
        let mut json = serde_json::to_vec(&header).map_err(|e| e.to_string())?;
        // Readers that map the file need aligned tensors.
        json.resize(json.len().next_multiple_of(8), b' ');
        let bytes = [&(json.len() as u64).to_le_bytes()[..], &json, &data].concat();
        Ok(Self { bytes, data_at: 8 + json.len(), header })
    }

    fn data(&self, entry: &Entry) -> &[u8] {
        let [start, end] = entry.data_offsets;
        &self.bytes[self.data_at..][start..end]
    }
}

fn checksum(data: &[u8]) -> String {
    format!("{:08x}", crc32fast::hash(data))
}
