//! Parses JSON for the slow path and detects duplicate members, so that a point with two values for
//! one name can be rejected.

use std::fmt;

use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value as Json};

/// A value that records a duplicate member: `serde_json` silently keeps the last one. Arrays are
/// left empty.
#[derive(Debug)]
pub struct UniqueJson {
    pub json: Json,
    /// The path of the first member that occurs twice, such as `tags.host`.
    pub first_duplicate: Option<String>,
}

impl<'de> Deserialize<'de> for UniqueJson {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(UniqueJsonVisitor)
    }
}

/// Wraps a value that has no members.
fn leaf<E>(value: impl Into<Json>) -> Result<UniqueJson, E> {
    Ok(UniqueJson { json: value.into(), first_duplicate: None })
}

struct UniqueJsonVisitor;

impl<'de> Visitor<'de> for UniqueJsonVisitor {
    type Value = UniqueJson;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<UniqueJson, E> {
        leaf(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<UniqueJson, E> {
        leaf(value)
    }

    fn visit_i64<E>(self, value: i64) -> Result<UniqueJson, E> {
        leaf(value)
    }

    fn visit_u64<E>(self, value: u64) -> Result<UniqueJson, E> {
        leaf(value)
    }

    fn visit_f64<E>(self, value: f64) -> Result<UniqueJson, E> {
        leaf(value)
    }

    fn visit_str<E>(self, value: &str) -> Result<UniqueJson, E> {
        leaf(value)
    }

    fn visit_string<E>(self, value: String) -> Result<UniqueJson, E> {
        leaf(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<UniqueJson, A::Error> {
        // No point contains an array, so its elements are not kept.
        while items.next_element::<IgnoredAny>()?.is_some() {}
        leaf(Json::Array(Vec::new()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut items: A) -> Result<UniqueJson, A::Error> {
        let mut members = Map::new();
        let mut first_duplicate = None;
        while let Some((name, value)) = items.next_entry::<String, UniqueJson>()? {
            if first_duplicate.is_none() {
                first_duplicate = match value.first_duplicate {
                    Some(inner) => Some(format!("{name}.{inner}")),
                    None if members.contains_key(&name) => Some(name.clone()),
                    None => None,
                };
            }
            members.insert(name, value.json);
        }
        Ok(UniqueJson { json: members.into(), first_duplicate })
    }
}
