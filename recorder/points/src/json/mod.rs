//! Points in JSON: one object, an array, or a sequence of objects.
//!
//! [`read`] accepts a whole document or nothing of it:
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_points::{Target, json};
//! use tidewire_table::Batch;
//!
//! let mut batch = Batch::new(Arc::default());
//! let text = r#"{"timestamp": 1678886400, "measurement": "cpu", "value": 0.75, "tags": {"host": "a"}}"#;
//! assert_eq!(json::read(text.as_bytes(), &mut batch, &Target::default())?, 1);
//!
//! let wrong = r#"[{"measurement": "cpu", "value": [1, 2]}]"#;
//! let error = json::read(wrong.as_bytes(), &mut batch, &Target::default()).unwrap_err();
//! assert_eq!(
//!     error.to_string(),
//!     "`[0].value`: expected a number, a string, true or false, found an array"
//! );
//! # Ok::<(), json::JsonError>(())
//! ```
//!
//! A [`Reader`](crate::Reader) accepts the valid points, chunk by chunk, and is much faster.
//! `stream` finds the boundaries of points, `fast` reads common ones, and `point` reads any and
//! explains its errors.

mod cursor;
mod fast;
mod point;
mod recovery;
mod stream;
pub mod time;
mod unique;

use std::fmt;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use tidewire_table::Batch;

use crate::Target;
use crate::position::UTF8_BOM;
use crate::row_builder::MAX_BATCH_CELLS;
use unique::UniqueJson;

pub(crate) use stream::JsonReader;

/// A document has no points, or invalid ones. None of its points should be stored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JsonError {
    /// The document is not valid JSON.
    #[error(
        "this is not JSON: {0}; send a point such as \
         {{\"measurement\": \"cpu\", \"value\": 0.5, \"tags\": {{\"host\": \"a\"}}}}"
    )]
    Syntax(serde_json::Error),
    /// A member is missing or has an invalid value.
    #[error("`{member}`: expected {expected}, found {found}")]
    Member {
        /// The path of the member, such as `[2].tags.host`.
        member: String,
        expected: String,
        found: String,
    },
    /// Most fields would be empty in most rows.
    #[error("the points have too many different fields to be stored together; send fewer at once")]
    TooWide,
}

/// Adds the points of a document to a batch and returns how many there are.
///
/// Numbers become floats. An integer stays one if the field holds integers already, or if a float
/// cannot represent it.
///
/// # Errors
/// The error and its position. The batch may then hold some points of the document.
pub fn read(text: &[u8], batch: &mut Batch, target: &Target<'_>) -> Result<usize, JsonError> {
    let text = text.strip_prefix(UTF8_BOM).unwrap_or(text);
    // This all-or-nothing interface also accepts expired points.
    let target = Target { since: i64::MIN, ..*target };
    let mut reader = DocumentReader { batch, target, point_count: 0, cell_count: 0, error: None };

    let mut json = serde_json::Deserializer::from_slice(text);
    let parsed = json.deserialize_any(&mut reader).and_then(|()| json.end());
    if let Some(error) = reader.error {
        return Err(error);
    }
    parsed.map_err(JsonError::Syntax)?;
    Ok(reader.point_count)
}

/// Adds each point as soon as serde has parsed it, so that an array is never in memory as a whole.
struct DocumentReader<'a> {
    batch: &'a mut Batch,
    target: Target<'a>,
    point_count: usize,
    cell_count: usize,
    /// Why a point was rejected. An error of serde can only carry a string.
    error: Option<JsonError>,
}

/// Reads the top level of the document: a point, or an array of points.
impl<'de> Visitor<'de> for &mut DocumentReader<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a point or an array of points")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<(), A::Error> {
        let point = UniqueJson::deserialize(MapAccessDeserializer::new(map))?;
        self.add_or_abort("", &point)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut points: A) -> Result<(), A::Error> {
        while points.next_element_seed(&mut *self)?.is_some() {}
        Ok(())
    }
}

/// Reads one element of the array.
impl<'de> DeserializeSeed<'de> for &mut DocumentReader<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        let point = UniqueJson::deserialize(json)?;
        let path = format!("[{}]", self.point_count);
        self.add_or_abort(&path, &point)
    }
}

impl DocumentReader<'_> {
    /// Adds a point. If that fails, it keeps the error and returns one that stops serde.
    fn add_or_abort<E: de::Error>(&mut self, path: &str, point: &UniqueJson) -> Result<(), E> {
        if let Err(error) = self.add(path, point) {
            self.error = Some(error);
            return Err(E::custom("an invalid point"));
        }
        Ok(())
    }

    fn add(&mut self, path: &str, point: &UniqueJson) -> Result<(), JsonError> {
        // Each default timestamp differs, since points of equal time and series would be merged.
        let now = self.target.now.saturating_add(self.point_count as i64);
        let target = Target { now, ..self.target };
        self.cell_count += point::add(self.batch, &target, path, point)?;
        self.point_count += 1;

        if self.cell_count as i64 > MAX_BATCH_CELLS {
            return Err(JsonError::TooWide);
        }
        Ok(())
    }
}
