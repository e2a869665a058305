//! Detects duplicate members in JSON objects.

use std::fmt;

use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value as Json};

/// A value that records a duplicate member: `serde_json` silently keeps the last one. Arrays are left empty.
#[derive(Debug)]
pub struct UniqueJson {
    pub json: Json,
    /// The first such member, such as `tags.host`.
    pub twice: Option<String>,
}

impl<'de> Deserialize<'de> for UniqueJson {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(Reader)
    }
}

fn plain<E>(value: impl Into<Json>) -> Result<UniqueJson, E> {
    Ok(UniqueJson { json: value.into(), twice: None })
}

struct Reader;

impl<'de> Visitor<'de> for Reader {
    type Value = UniqueJson;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<UniqueJson, E> {
        plain(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<UniqueJson, E> {
        plain(value)
    }

    fn visit_i64<E>(self, value: i64) -> Result<UniqueJson, E> {
        plain(value)
    }

    fn visit_u64<E>(self, value: u64) -> Result<UniqueJson, E> {
        plain(value)
    }

    fn visit_f64<E>(self, value: f64) -> Result<UniqueJson, E> {
        plain(value)
    }

    fn visit_str<E>(self, value: &str) -> Result<UniqueJson, E> {
        plain(value)
    }

    fn visit_string<E>(self, value: String) -> Result<UniqueJson, E> {
        plain(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut all: A) -> Result<UniqueJson, A::Error> {
        // No point contains an array, so its elements are not kept.
        while all.next_element::<IgnoredAny>()?.is_some() {}
        plain(Json::Array(Vec::new()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut all: A) -> Result<UniqueJson, A::Error> {
        let (mut members, mut twice) = (Map::new(), None);
        while let Some((name, value)) = all.next_entry::<String, UniqueJson>()? {
            let prefix = || match value.twice {
                Some(inner) => Some(format!("{name}.{inner}")),
                None => members.contains_key(&name).then(|| name.clone()),
            };
            twice = twice.or_else(prefix);
            members.insert(name, value.json);
        }
        Ok(UniqueJson { json: members.into(), twice })
    }
}
