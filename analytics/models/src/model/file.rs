//! Reads and writes the model file, `.twm`.
//!
//! A model of windows has a *part* in the header for each detector, whose weights follow in binary.
//! A model of relations has no parts: all of it is in the header's member `relations`.
//!
//! ```text
//! offset  bytes  what
//! 0       8      magic "TWMODEL\n"
//! 8       4      format version, u32 little-endian
//! 12      4      length of the header H, u32 little-endian
//! 16      4      number of weights W, u32 little-endian
//! 20      H      header: UTF-8 JSON
//! 20+H    4W     weights: f32 little-endian, part after part
//! 20+H+4W 4      CRC-32 (IEEE) of everything before it, u32 little-endian
//! ```

use std::path::Path;
use tidewire_log::files::{OsFiles, replace_via};

use super::{Header, Model};
use crate::detector::{self, Dimensions, is_oversized};
use crate::relations::Relations;
use crate::{Detector, Kind, ModelError};

const MAGIC: &[u8; 8] = b"TWMODEL\n";

/// The format this build writes, and the newest it reads.
pub const FORMAT: u32 = 1;

// These offsets and sizes, in bytes, are those of the layout in the module comment.
const FORMAT_OFFSET: usize = 8;
const HEADER_LENGTH_OFFSET: usize = 12;
const WEIGHT_COUNT_OFFSET: usize = 16;
const HEADER_OFFSET: usize = 20;
const WEIGHT_BYTES: usize = 4;
const CRC_BYTES: usize = 4;

/// The header of a model of relations, with the whole model as one more member.
#[derive(serde::Serialize)]
struct WithRelations<'a> {
    #[serde(flatten)]
    header: serde_json::Value,
    relations: &'a Relations,
}

fn parse_header(json: &[u8]) -> serde_json::Result<(Header, Option<Relations>)> {
    let mut header: serde_json::Map<_, _> = serde_json::from_slice(json)?;
    let relations = header.remove("relations").map(serde_json::from_value).transpose()?;
    if relations.is_some() {
        // The file says `relations`, which the public enum `Kind` lacks, so a stand-in is parsed.
        header.insert("kind".into(), Kind::Autoencoder.name().into());
    }
    Ok((serde_json::from_value(header.into())?, relations))
}

/// The contents of a file whose magic, format, length and checksum are right.
struct FileSections<'a> {
    header: &'a [u8],
    weights: &'a [u8],
}

impl<'a> FileSections<'a> {
    fn parse(bytes: &'a [u8], place: &str) -> Result<Self, ModelError> {
        if !bytes.starts_with(MAGIC) {
            return Err(ModelError::NotAModel { place: place.into() });
        }
        let truncated =
            |expected| ModelError::Truncated { place: place.into(), found: bytes.len(), expected };
        let number_at = |offset| read_u32(bytes, offset).ok_or_else(|| truncated(HEADER_OFFSET));

        let format = number_at(FORMAT_OFFSET)?;
        if format > FORMAT {
            return Err(ModelError::NewerFormat {
                place: place.into(),
                found: format,
                known: FORMAT,
            });
        }

        let weights_offset = HEADER_OFFSET + number_at(HEADER_LENGTH_OFFSET)? as usize;
        let crc_offset = weights_offset + WEIGHT_BYTES * number_at(WEIGHT_COUNT_OFFSET)? as usize;
        let expected =
            read_u32(bytes, crc_offset).ok_or_else(|| truncated(crc_offset + CRC_BYTES))?;
        let found = crc32fast::hash(&bytes[..crc_offset]);
        if expected != found {
            return Err(ModelError::Checksum { place: place.into(), found, expected });
        }
        Ok(Self {
            header: &bytes[HEADER_OFFSET..weights_offset],
            weights: &bytes[weights_offset..crc_offset],
        })
    }
}

fn read_u32(bytes: &[u8], offset: usize) -> Option<u32> {
    let number = bytes.get(offset..)?.first_chunk()?;
    Some(u32::from_le_bytes(*number))
}

/// Gives each part its weights, and builds its detector.
fn load_detectors(
    header: &mut Header,
    weights: &[u8],
    place: &str,
) -> Result<Vec<Box<dyn Detector>>, ModelError> {
    let Header { parts, fields, window, .. } = header;
    if parts.is_empty() {
        return Err(corrupt(place, "it holds no detector"));
    }

    if window.check().is_err() || is_oversized(window.length, fields.len()) {
        return Err(corrupt(place, "the length or the hop of its windows is out of range"));
    }
    let expected = Dimensions { fields: Some(fields.len()), rows: Some(window.length) };

    let (weights, _) = weights.as_chunks::<WEIGHT_BYTES>();
    let mut weights = weights.iter().copied().map(f32::from_le_bytes);
    let mut detectors = Vec::with_capacity(parts.len());
    for part in parts {
        part.weights = weights.by_ref().take(part.weight_count).collect();
        if part.weights.len() != part.weight_count {
            return Err(corrupt(place, format!("the {} part has too few weights", part.kind)));
        }
        detectors.push(detector::load_for(part, expected).map_err(|error| in_file(place, error))?);
    }
    Ok(detectors)
}

/// Adds the file to the error of a detector, which knows only its own part.
fn in_file(file: &str, error: ModelError) -> ModelError {
    match error {
        ModelError::Corrupt { place, what } => corrupt(file, format!("{place}: {what}")),
        other => other,
    }
}

fn corrupt(place: &str, what: impl ToString) -> ModelError {
    ModelError::Corrupt { place: place.into(), what: what.to_string() }
}

impl Model {
    fn header_json(&self) -> serde_json::Result<Vec<u8>> {
        match &self.relations {
            Some(relations) => {
                serde_json::to_vec(&WithRelations { header: self.describe(), relations })
            }
            None => serde_json::to_vec(&self.header),
        }
    }

    /// The bytes of the model's file.
    ///
    /// # Errors
    /// When the header has no JSON form or exceeds 4 GiB.
    pub fn to_bytes(&self) -> Result<Vec<u8>, ModelError> {
        let id = &self.header.id;
        let header = self.header_json().map_err(|error| corrupt(id, error))?;
        let weight_count: usize = self.header.parts.iter().map(|part| part.weights.len()).sum();
        let to_u32 = |count: usize| {
            u32::try_from(count).map_err(|_| corrupt(id, format!("{count} is too long")))
        };

        let size = HEADER_OFFSET + header.len() + WEIGHT_BYTES * weight_count + CRC_BYTES;
        let mut out = Vec::with_capacity(size);
        out.extend_from_slice(MAGIC);
        out.extend_from_slice(&FORMAT.to_le_bytes());
        out.extend_from_slice(&to_u32(header.len())?.to_le_bytes());
        out.extend_from_slice(&to_u32(weight_count)?.to_le_bytes());
        out.extend_from_slice(&header);
        for weight in self.header.parts.iter().flat_map(|part| &part.weights) {
            out.extend_from_slice(&weight.to_le_bytes());
        }

        let crc = crc32fast::hash(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        Ok(out)
    }

    /// Reads a model back; `place` says in errors where the bytes are from.
    ///
    /// # Errors
    /// When the bytes are no model, of a newer format, cut short or damaged.
    pub fn from_bytes(bytes: &[u8], place: &str) -> Result<Self, ModelError> {
        let sections = FileSections::parse(bytes, place)?;
        let (mut header, relations) = parse_header(sections.header)
            .map_err(|error| corrupt(place, format!("header: {error}")))?;

        if let Some(relations) = relations {
            if !relations.is_valid_for(header.fields.len()) {
                return Err(corrupt(place, "its relations are for another number of fields"));
            }
            return Ok(Self::of_relations(header, relations));
        }

        let detectors = load_detectors(&mut header, sections.weights, place)?;
        Ok(Self { header, detectors, relations: None })
    }

    /// Writes the model's file, by way of a temporary one beside it.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), ModelError> {
        let failed = |source| ModelError::Io { path: path.to_path_buf(), source };
        let bytes = self.to_bytes()?;
        let temporary = path.with_extension("twm.tmp");
        replace_via(&OsFiles, path, &temporary, &bytes).map_err(failed)
    }

    /// Reads a model's file.
    ///
    /// # Errors
    /// When the file cannot be read, or [`from_bytes`](Self::from_bytes) refuses it.
    pub fn load(path: &Path) -> Result<Self, ModelError> {
        let bytes = std::fs::read(path)
            .map_err(|source| ModelError::Io { path: path.to_path_buf(), source })?;
        Self::from_bytes(&bytes, &path.display().to_string())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A model of the demo, whose header can be changed without breaking the checksum.
    struct ShippedModel {
        name: &'static str,
        header: Value,
        weights: Vec<u8>,
    }

    impl ShippedModel {
        fn read(name: &'static str) -> Self {
            let path = format!("{}/../../launch/models/{name}.twm", env!("CARGO_MANIFEST_DIR"));
            let bytes = std::fs::read(path).unwrap();
            let sections = FileSections::parse(&bytes, name).unwrap();
            let header = serde_json::from_slice(sections.header).unwrap();
            Self { name, header, weights: sections.weights.to_vec() }
        }

        /// Loads the model with `value` in place of the member at a JSON pointer.
        fn load_with(&self, pointer: &str, value: Value) -> Result<Model, ModelError> {
            let mut header = self.header.clone();
            let (parent, member) = pointer.rsplit_once('/').unwrap();
            header.pointer_mut(parent).expect(pointer)[member.replace("~1", "/")] = value;
            let header = serde_json::to_vec(&header).unwrap();

            let mut file = MAGIC.to_vec();
            file.extend(FORMAT.to_le_bytes());
            file.extend((header.len() as u32).to_le_bytes());
            file.extend(((self.weights.len() / WEIGHT_BYTES) as u32).to_le_bytes());
            file.extend(header);
            file.extend(&self.weights);
            file.extend(crc32fast::hash(&file).to_le_bytes());
            Model::from_bytes(&file, self.name)
        }

        #[track_caller]
        fn assert_corrupt_with(&self, pointer: &str, value: Value) {
            match self.load_with(pointer, value) {
                Err(ModelError::Corrupt { place, .. }) => assert_eq!(place, self.name),
                other => panic!("{} with another {pointer}: {other:?}", self.name),
            }
        }

        #[track_caller]
        fn assert_length_is_checked(&self, pointer: &str) {
            let list = self.header.pointer(pointer).and_then(Value::as_array).expect(pointer);
            self.assert_corrupt_with(pointer, list[1..].into());
            self.assert_corrupt_with(pointer, [&list[..], &list[..1]].concat().into());
        }
    }

    #[test]
    fn shipped_models_load_only_with_their_number_of_fields() {
        for name in ["current", "joint_states", "quotes", "skab", "temperature", "vibration"] {
            let model = ShippedModel::read(name);
            model.load_with("/id", json!("renamed")).unwrap();
            model.assert_length_is_checked("/fields");
        }
    }

    #[test]
    fn lists_of_another_length_are_corrupt() {
        let shock = ShippedModel::read("quotes");
        for list in [
            "normalisers/exchange~1gateway~1AUR/fields",
            "widening",
            "chart/watches",
            "chart/series/exchange~1gateway~1AUR",
            "chart/scatter",
            "chart/limits",
            "statistic/horizons",
            "statistic/logarithmic",
            "statistic/usual/exchange~1gateway~1AUR",
            "statistic/pooled",
        ] {
            shock.assert_length_is_checked(&format!("/parts/0/params/{list}"));
        }
        let flatline_limits = "/parts/1/params/limits";
        shock.assert_length_is_checked(flatline_limits);
    }

    #[test]
    fn impossible_sizes_and_limits_are_corrupt() {
        let drift = ShippedModel::read("temperature");
        let autoencoder = ShippedModel::read("vibration");
        for size in [0, 1_u64 << 62] {
            drift.assert_corrupt_with("/window/length", json!(size));
            drift.assert_corrupt_with("/parts/0/params/chart/fields", json!(size));
            autoencoder.assert_corrupt_with("/parts/0/params/statistic/shape/length", json!(size));
            autoencoder
                .assert_corrupt_with("/parts/0/params/statistic/shape/channels", json!(size));
        }
        drift.assert_corrupt_with("/window/hop", json!(0));
        drift.assert_corrupt_with("/parts/0/params/chart/limits", json!([4.0, -4.0]));
    }

    #[test]
    fn detectors_for_other_windows_are_corrupt() {
        ShippedModel::read("vibration").assert_corrupt_with("/window/length", json!(32));

        let pca = ShippedModel::read("current");
        pca.assert_corrupt_with("/window/length", json!(32));
        // The weights would also do for this shape.
        pca.assert_corrupt_with("/parts/0/params/statistic", json!({"length": 64, "fields": 3}));
        // A drift has fewer statistics than the chart watches.
        pca.assert_corrupt_with("/parts/0/kind", json!("drift"));
    }

    #[test]
    fn relations_with_parts_for_other_fields_are_corrupt() {
        let relations = ShippedModel::read("joint_states");
        relations.assert_corrupt_with("/relations/noise", json!([[]]));
        for (member, value) in [
            ("means", json!([0.0])),
            ("calibrations", json!([{"slope": 0.0, "pivot": 0.0, "stretch": 1.0}])),
            ("rows", json!([[0, [1.0]]])),
            ("bands", json!({"18": {"rate": 1000.0, "powers": vec![1.0; 32]}})),
        ] {
            relations
                .assert_corrupt_with(&format!("/relations/series/plant~1arm1/{member}"), value);
        }
    }
}
