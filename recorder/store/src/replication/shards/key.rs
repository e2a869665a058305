//! The shard key: which slot a series belongs to.
//!
//! A sharded cluster hashes some tags of each series to one of [`SLOTS`] *slots*, and the shard map
//! gives each slot to a replica group. [`Sharding`] has the rules, [`TableKey`] applies them to one
//! table, and [`SeriesKey`] hashes that table's series.
//!
//! IMPORTANT: stored rows were placed by these hashes, so the bytes that are hashed must not
//! change.

use std::str::FromStr;

use serde::{Deserialize, Serialize};
use tidewire_table::{Series, TableName};

use crate::catalog::selects;

/// The number of hash slots. It is part of the stored format.
pub const SLOTS: usize = 4096;
/// The tag with the collection point.
pub const POINT: &str = "point";
/// Separates the parts of a key. No UTF-8 text has this byte.
const SEPARATOR: u8 = 0xff;
/// A condition with more combinations of key values counts as none.
const MAX_COMBINATIONS: usize = 1024;
const HOUR: i64 = 3_600_000_000_000;

const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x100_0000_01b3;

pub type Slot = u16;

/// Conditions that all rows of a query meet: a tag, and the values that it may have, none of them
/// empty.
pub type TagValues = Vec<(String, Vec<String>)>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HashFunction {
    /// XXH64 with the seed 0.
    #[default]
    Xxh64,
    /// CRC-32 as in zlib.
    Crc32,
    /// FNV-1a with 64 bits.
    Fnv1a,
}

/// The shard key of some tables.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRule {
    /// A shell pattern for `table` or `database.table`.
    pub tables: String,
    pub tags: Vec<String>,
}

/// How series are divided.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sharding {
    /// The first rule that matches a table applies.
    pub keys: Vec<KeyRule>,
    pub hash: HashFunction,
    /// Owners change only at multiples of this, in ns since the Unix epoch.
    pub period: i64,
}

/// The shard key of one table or topic.
///
/// A series is hashed by the first of these that it has: the tags of the table's rule, its
/// collection point, or the table's name with all its tags. The retention policy does not count, so
/// that rollups stay with their rows.
#[derive(Clone, Copy, Debug)]
pub struct TableKey<'a> {
    hash: HashFunction,
    table: &'a str,
    tags: &'a [String],
    is_topic: bool,
}

/// A [`TableKey`] whose tags have been looked up in one set of series.
#[derive(Debug)]
pub struct SeriesKey<'a> {
    key: TableKey<'a>,
    series: &'a Series,
    /// The position in `series` of each tag of the rule, unless no series has it.
    rule_tags: Vec<Option<usize>>,
    point_tag: Option<usize>,
    /// All tags with their positions, ascending by name.
    all_tags: Vec<(&'a str, usize)>,
    /// The bytes to hash. The buffer is reused for each series.
    bytes: Vec<u8>,
}

impl HashFunction {
    pub const NAMES: [&str; 3] = ["xxh64", "crc32", "fnv1a"];

    pub fn slot(self, bytes: &[u8]) -> Slot {
        let hash = match self {
            Self::Xxh64 => twox_hash::XxHash64::oneshot(0, bytes),
            Self::Crc32 => crc32fast::hash(bytes).into(),
            Self::Fnv1a => bytes.iter().fold(FNV_OFFSET_BASIS, |hash: u64, byte| {
                (hash ^ u64::from(*byte)).wrapping_mul(FNV_PRIME)
            }),
        };
        (hash % SLOTS as u64) as Slot
    }
}

impl FromStr for HashFunction {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let functions = [Self::Xxh64, Self::Crc32, Self::Fnv1a];
        match Self::NAMES.iter().position(|known| *known == name) {
            Some(position) => Ok(functions[position]),
            None => Err(format!(
                "`{name}` is not a hash function: write one of {}",
                Self::NAMES.join(", ")
            )),
        }
    }
}

impl Default for Sharding {
    fn default() -> Self {
        Self { keys: Vec::new(), hash: HashFunction::default(), period: HOUR }
    }
}

impl Sharding {
    /// The key of a table. `is_topic` holds for a topic and for its rollups, whose key is always
    /// the collection point.
    pub fn key<'a>(&'a self, table: &'a TableName, is_topic: bool) -> TableKey<'a> {
        let matches = |rule: &&KeyRule| {
            selects(&rule.tables, &table.name)
                || selects(&rule.tables, &format!("{}.{}", table.database, table.name))
        };
        let rule = if is_topic { None } else { self.keys.iter().find(matches) };
        let tags = rule.map_or(&[][..], |rule| &rule.tags);
        TableKey { hash: self.hash, table: &table.name, tags, is_topic }
    }

    /// The slot of a topic's samples from a collection point.
    pub fn slot_of_point(&self, point: &str) -> Slot {
        self.hash.slot(point.as_bytes())
    }
}

impl<'a> TableKey<'a> {
    pub fn of(self, series: &'a Series) -> SeriesKey<'a> {
        let mut all_tags: Vec<(&str, usize)> = series.tags().map(|tag| &**tag).zip(0..).collect();
        all_tags.sort_unstable();
        let rule_tags = self.tags.iter().map(|tag| series.tag(tag)).collect();
        let point_tag = series.tag(POINT);
        SeriesKey { key: self, series, rule_tags, point_tag, all_tags, bytes: Vec::new() }
    }

    /// The slots of all series that meet some conditions. `None` if any slot may have some.
    /// `all_tags` are the tags of the table, if it is certain that no series has another one.
    pub fn slots(&self, conditions: &TagValues, all_tags: Option<&[String]>) -> Option<Vec<Slot>> {
        let point = [POINT.to_owned()];
        let key_tags = if self.tags.is_empty() { &point[..] } else { self.tags };
        let is_key_known = key_tags.iter().all(|tag| allowed_values(conditions, tag).is_some());
        let tags = if is_key_known {
            key_tags
        } else if self.is_topic {
            return None;
        } else {
            all_tags?
        };

        // Each combination is hashed as a series, so that queries and writes cannot disagree.
        let mut series = Series::default();
        let mut numbers = Vec::new();
        for combination in combinations(conditions, tags)? {
            numbers.push(series.add(combination));
        }
        let mut key = self.of(&series);
        Some(numbers.into_iter().map(|number| key.slot(number)).collect())
    }
}

/// The values of the strictest condition on a tag, if there is one.
fn allowed_values<'c>(conditions: &'c TagValues, tag: &str) -> Option<&'c [String]> {
    let on_tag = conditions.iter().filter(|(name, _)| name == tag);
    on_tag.map(|(_, values)| values.as_slice()).min_by_key(|values| values.len())
}

/// All ways to give each tag an allowed value. Returns `None` if a tag has no condition, or if
/// there are too many.
fn combinations<'c>(
    conditions: &'c TagValues,
    tags: &'c [String],
) -> Option<Vec<Vec<(&'c str, &'c str)>>> {
    let mut combinations: Vec<Vec<(&str, &str)>> = vec![Vec::new()];
    for tag in tags {
        let values = allowed_values(conditions, tag)?;
        if values.len() * combinations.len() > MAX_COMBINATIONS {
            return None;
        }
        for prefix in std::mem::take(&mut combinations) {
            for value in values {
                let pair = (tag.as_str(), value.as_str());
                combinations.push([&prefix[..], &[pair]].concat());
            }
        }
    }
    Some(combinations)
}

impl SeriesKey<'_> {
    pub fn slot(&mut self, series: u32) -> Slot {
        let Self { key, series: all_series, rule_tags, point_tag, all_tags, bytes } = self;
        let value = |tag: &Option<usize>| tag.map_or("", |tag| all_series.value(series, tag));
        bytes.clear();
        let mut put = |text: &str| {
            bytes.extend_from_slice(text.as_bytes());
            bytes.push(SEPARATOR);
        };

        if rule_tags.iter().any(|tag| !value(tag).is_empty()) {
            for tag in rule_tags.iter() {
                put(value(tag));
            }
        } else if key.is_topic || !value(point_tag).is_empty() {
            put(value(point_tag));
        } else {
            put(key.table);
            for &(name, tag) in all_tags.iter() {
                let value = all_series.value(series, tag);
                if !value.is_empty() {
                    put(name);
                    put(value);
                }
            }
        }
        // Without the last separator, a point alone hashes as in `Sharding::slot_of_point`.
        key.hash.slot(&bytes[..bytes.len() - 1])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values are those of the functions' specifications. Stored rows depend on them.
    #[test]
    fn hash_functions_are_the_published_ones() {
        let slot = |hash: u64| (hash % SLOTS as u64) as Slot;
        assert_eq!(HashFunction::Xxh64.slot(b"abc"), slot(0x44bc_2cf5_ad77_0999));
        assert_eq!(HashFunction::Crc32.slot(b"123456789"), slot(0xcbf4_3926));
        assert_eq!(HashFunction::Fnv1a.slot(b"foobar"), slot(0x8594_4171_f739_67e8));
    }

    #[test]
    fn a_series_is_hashed_by_its_rule_else_its_point_else_all_tags() {
        let keys = vec![KeyRule { tables: "plant.p*".into(), tags: vec!["site".into()] }];
        let sharding = Sharding { keys, ..Sharding::default() };
        let slot = |table: &TableName, is_topic, tags: &[(&str, &str)]| {
            let mut series = Series::default();
            series.add([("unrelated", "x")]);
            let number = series.add(tags.iter().copied());
            sharding.key(table, is_topic).of(&series).slot(number)
        };
        let hash = |bytes: &[u8]| HashFunction::Xxh64.slot(bytes);
        let (pump, cpu) = (TableName::of("plant", "rollup_1m", "pump"), TableName::new("cpu"));
        let both = [("site", "oslo"), ("point", "p1")];
        assert_eq!(slot(&pump, false, &both), hash(b"oslo"));
        assert_eq!(slot(&pump, true, &both), sharding.slot_of_point("p1"));
        assert_eq!(slot(&pump, false, &both[1..]), hash(b"p1"));
        assert_eq!(slot(&cpu, false, &both), hash(b"p1"));
        assert_eq!(slot(&cpu, false, &[("b", "2"), ("a", "1")]), hash(b"cpu\xffa\xff1\xffb\xff2"));
    }

    #[test]
    fn only_conditions_on_the_whole_key_select_slots() {
        let (sharding, cpu) = (Sharding::default(), TableName::new("cpu"));
        let key = sharding.key(&cpu, false);
        let on = |tag: &str| vec![(tag.to_owned(), vec!["x".to_owned(), "y".to_owned()])];
        let of_points = ["x", "y"].map(|point| sharding.slot_of_point(point));
        assert_eq!(key.slots(&on("point"), None), Some(of_points.into()));
        assert_eq!(key.slots(&on("host"), None), None);
        assert_eq!(key.slots(&on("host"), Some(&["host".into(), "rack".into()])), None);
        let slots = key.slots(&on("host"), Some(&["host".into()])).unwrap();
        assert_eq!(slots[0], HashFunction::Xxh64.slot(b"cpu\xffhost\xffx"));
    }
}
