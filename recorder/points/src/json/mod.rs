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
//! A [`Reader`](crate::Reader) accepts the valid points, chunk by chunk, and is much faster. `stream` finds the
//! boundaries of points, `fast` reads common ones, and `point` reads any and explains its errors.

mod cursor;
mod fast;
mod point;
mod stream;
pub mod time;
mod unique;

use std::fmt;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use tidewire_table::Batch;

use crate::Target;
use crate::row_builder::MAX_BATCH_CELLS;
use unique::UniqueJson;

pub(crate) use stream::Json;

/// A document has no points, or invalid ones. None of its points should be stored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JsonError {
    /// It is not valid JSON.
    #[error(
        "this is not JSON: {0}; send a point such as \
         {{\"measurement\": \"cpu\", \"value\": 0.5, \"tags\": {{\"host\": \"a\"}}}}"
    )]
    Syntax(serde_json::Error),
    /// A member is missing or has an invalid value.
    #[error("`{member}`: expected {expected}, found {found}")]
    Member {
        /// Which, such as `[2].tags.host`.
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
/// Numbers become floats. An integer stays one if the field holds integers already, or if a float cannot represent it.
///
/// # Errors
/// The error and its position. The batch may then hold some points of the document.
pub fn read(text: &[u8], batch: &mut Batch, target: &Target<'_>) -> Result<usize, JsonError> {
    // Editors on Windows write a byte order mark.
    let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
    // This all-or-nothing interface also accepts expired points.
    let target = Target { since: i64::MIN, ..*target };
    let mut reader = Reader { batch, target, count: 0, cells: 0, error: None };
    let mut json = serde_json::Deserializer::from_slice(text);
    let read = json.deserialize_any(Points(&mut reader)).and_then(|()| json.end());
    match (reader.error, read) {
        (Some(error), _) => Err(error),
        (None, Err(error)) => Err(JsonError::Syntax(error)),
        (None, Ok(())) => Ok(reader.count),
    }
}

struct Reader<'r, 'b> {
    batch: &'b mut Batch,
    target: Target<'r>,
    count: usize,
    cells: usize,
    error: Option<JsonError>,
}

/// A point, or an array of points that are added one by one.
struct Points<'p, 'r, 'b>(&'p mut Reader<'r, 'b>);

impl<'de> Visitor<'de> for Points<'_, '_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a point or an array of points")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<(), A::Error> {
        let point = UniqueJson::deserialize(MapAccessDeserializer::new(map))?;
        self.0.take("", &point).map_err(A::Error::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut all: A) -> Result<(), A::Error> {
        while let Some(()) = all.next_element_seed(Element(self.0))? {}
        Ok(())
    }
}

struct Element<'p, 'r, 'b>(&'p mut Reader<'r, 'b>);

impl<'de> DeserializeSeed<'de> for Element<'_, '_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        let point = UniqueJson::deserialize(json)?;
        let prefix = format!("[{}]", self.0.count);
        self.0.take(&prefix, &point).map_err(D::Error::custom)
    }
}

impl Reader<'_, '_> {
    /// Keeps the typed error beside serde's, which is only a string.
    fn take(&mut self, prefix: &str, point: &UniqueJson) -> Result<(), &'static str> {
        let now = self.target.now.saturating_add(self.count as i64);
        let target = Target { now, ..self.target };
        let added = point::add(self.batch, &target, prefix, point).and_then(|cells| {
            (self.count, self.cells) = (self.count + 1, self.cells + cells);
            if self.cells as i64 > MAX_BATCH_CELLS { Err(JsonError::TooWide) } else { Ok(()) }
        });
        added.map_err(|error| {
            self.error = Some(error);
            "an invalid point"
        })
    }
}
