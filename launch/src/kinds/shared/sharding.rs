//! Parses the options that say how a cluster divides series among its replica groups.
//!
//! The tags of the shard key are hashed to choose a series' group. A new key or group takes effect
//! at the next multiple of the shard period. The options travel to the other members as JSON.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tidewire_edge::kinds::params::{InOption, OptionError};
use tidewire_graph::parse_duration;
use tidewire_store::replication::shards::{HashFunction, KeyRule, Sharding};

const KEY: &str = "shard-key";
const HASH: &str = "shard-hash";
const PERIOD: &str = "shard-period";
/// The names of the options, and of the cluster's settings.
pub const NAMES: [&str; 3] = [KEY, HASH, PERIOD];

#[derive(Debug, thiserror::Error)]
enum ShardValueError {
    #[error(
        "`{0}` is not a shard key: write tables and their tags, such as cpu*=host or *=site,line"
    )]
    InvalidKey(String),
    #[error("`{0}`: a shard key has tags only; the shard period divides the time")]
    TimeInKey(String),
    #[error("`{0}` is not a period of at least one second: write 10min, 1h or 1d")]
    InvalidPeriod(String),
}

/// The options that were given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardOptions {
    keys: Option<Vec<KeyRule>>,
    hash: Option<HashFunction>,
    period_ns: Option<i64>,
}

impl ShardOptions {
    /// Empty texts count as not given, since they may come from environment variables.
    pub fn parse(
        keys: &[String],
        hash: Option<&str>,
        period: Option<&str>,
    ) -> Result<Self, OptionError> {
        let is_given = |text: &&str| !text.trim().is_empty();
        let mut options = Self::default();
        for text in keys.iter().map(String::as_str).filter(is_given) {
            let rule = parse_key_rule(text).in_option(KEY)?;
            options.keys.get_or_insert_default().push(rule);
        }
        if let Some(text) = hash.filter(is_given) {
            options.hash = Some(text.parse().in_option(HASH)?);
        }
        if let Some(text) = period.filter(is_given) {
            options.period_ns = Some(parse_period_ns(text).in_option(PERIOD)?);
        }
        Ok(options)
    }

    /// The name of the first option that is given.
    pub fn first_given(&self) -> Option<&'static str> {
        let (name, _) = self.export().into_iter().find(|(_, value)| !value.is_null())?;
        Some(name)
    }

    /// The options as JSON for the other members of a cluster, with null where one is not given.
    pub fn export(&self) -> [(&'static str, Value); 3] {
        [(KEY, json!(self.keys)), (HASH, json!(self.hash)), (PERIOD, json!(self.period_ns))]
    }
}

/// Builds the sharding from exported values, which `lookup` finds by name. Returns `None` if one is
/// invalid.
pub fn import<'a>(lookup: impl Fn(&str) -> &'a Value) -> Option<Sharding> {
    let defaults = Sharding::default();
    Some(Sharding {
        keys: import_value(lookup(KEY), defaults.keys)?,
        hash: import_value(lookup(HASH), defaults.hash)?,
        period: import_value(lookup(PERIOD), defaults.period)?,
    })
}

fn import_value<T: DeserializeOwned>(value: &Value, default: T) -> Option<T> {
    if value.is_null() { Some(default) } else { T::deserialize(value).ok() }
}

/// Parses `cpu*=site,host`, or `host` for all tables.
fn parse_key_rule(text: &str) -> Result<KeyRule, ShardValueError> {
    let (tables, tags) = text.rsplit_once('=').unwrap_or(("*", text));
    let tags: Vec<String> = tags.split(',').map(|tag| tag.trim().to_owned()).collect();
    if tables.trim().is_empty() || tags.iter().any(String::is_empty) {
        return Err(ShardValueError::InvalidKey(text.to_owned()));
    }
    if tags.iter().any(|tag| tag == "time") {
        return Err(ShardValueError::TimeInKey(text.to_owned()));
    }
    Ok(KeyRule { tables: tables.trim().to_owned(), tags })
}

fn parse_period_ns(text: &str) -> Result<i64, ShardValueError> {
    if let Some(period) = parse_duration(text)
        && period.as_secs() >= 1
        && let Ok(ns) = period.as_nanos().try_into()
    {
        return Ok(ns);
    }
    Err(ShardValueError::InvalidPeriod(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_reach_other_recorders_with_defaults_for_the_rest() {
        let keys = ["cpu* = site, host", "", "line"].map(String::from);
        let sent = ShardOptions::parse(&keys, Some("crc32"), Some("")).unwrap().export();
        let got = import(|name| &sent.iter().find(|entry| entry.0 == name).unwrap().1).unwrap();
        let keys = json!([{"tables": "cpu*", "tags": ["site", "host"]}, {"tables": "*", "tags": ["line"]}]);
        assert_eq!(
            json!(got),
            json!({"keys": keys, "hash": "crc32", "period": 3_600_000_000_000_i64})
        );
    }

    #[test]
    fn errors_name_their_option() {
        let wrong = |key: &str, hash, period| {
            ShardOptions::parse(&[key.to_owned()], Some(hash), Some(period)).unwrap_err().option
        };
        assert_eq!([wrong("cpu=", "", ""), wrong("=host", "", "")], [KEY, KEY]);
        assert_eq!([wrong("", "md5", ""), wrong("", "", "5ms")], [HASH, PERIOD]);
    }
}
