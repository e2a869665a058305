//! The options that say how a cluster divides series among its groups.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tidewire_graph::parse_duration;
use tidewire_store::replication::shards::{HashFunction, KeyRule, Sharding};

const KEY: &str = "shard-key";
const HASH: &str = "shard-hash";
const PERIOD: &str = "shard-period";
/// The names of the options, and of the cluster's settings.
pub const NAMES: [&str; 3] = [KEY, HASH, PERIOD];

/// The options that were given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardOptions {
    keys: Option<Vec<KeyRule>>,
    hash: Option<HashFunction>,
    period: Option<i64>,
}

impl ShardOptions {
    /// Empty texts count as not given. An error holds the name of the option and the message.
    pub fn parse(
        keys: &[String],
        hash: Option<&str>,
        period: Option<&str>,
    ) -> Result<Self, (&'static str, String)> {
        let is_given = |text: &&str| !text.trim().is_empty();
        let of = |option| move |what| (option, what);
        let keys = keys.iter().map(String::as_str).filter(is_given).map(key_rule);
        let keys = keys.collect::<Result<Vec<_>, _>>().map_err(of(KEY))?;
        Ok(Self {
            keys: Some(keys).filter(|keys| !keys.is_empty()),
            hash: hash.filter(is_given).map(str::parse).transpose().map_err(of(HASH))?,
            period: period.filter(is_given).map(self::period).transpose().map_err(of(PERIOD))?,
        })
    }

    /// As JSON for the other members of a cluster; null where an option is not given.
    pub fn export(&self) -> [(&'static str, Value); 3] {
        [(KEY, json!(self.keys)), (HASH, json!(self.hash)), (PERIOD, json!(self.period))]
    }
}

/// The sharding for the exported values. `None` if one is invalid.
pub fn import<'a>(value: impl Fn(&str) -> &'a Value) -> Option<Sharding> {
    fn or<T: DeserializeOwned>(value: &Value, usual: T) -> Option<T> {
        Some(Option::deserialize(value).ok()?.unwrap_or(usual))
    }
    let usual = Sharding::default();
    Some(Sharding {
        keys: or(value(KEY), usual.keys)?,
        hash: or(value(HASH), usual.hash)?,
        period: or(value(PERIOD), usual.period)?,
    })
}

/// `cpu*=site,host`, or `host` for all tables.
fn key_rule(text: &str) -> Result<KeyRule, String> {
    let (tables, tags) = text.rsplit_once('=').unwrap_or(("*", text));
    let tags: Vec<String> = tags.split(',').map(|tag| tag.trim().to_owned()).collect();
    if tables.trim().is_empty() || tags.iter().any(String::is_empty) {
        return Err(format!(
            "`{text}` is not a shard key: write tables and their tags, such as cpu*=host or *=site,line"
        ));
    }
    if tags.iter().any(|tag| tag == "time") {
        return Err(format!(
            "`{text}`: a shard key has tags only; the shard period divides the time"
        ));
    }
    Ok(KeyRule { tables: tables.trim().to_owned(), tags })
}

fn period(text: &str) -> Result<i64, String> {
    let period = parse_duration(text).filter(|period| period.as_secs() >= 1);
    period.and_then(|period| period.as_nanos().try_into().ok()).ok_or_else(|| {
        format!("`{text}` is not a period of at least one second: write 10min, 1h or 1d")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_reach_other_recorders_with_defaults_for_the_rest() {
        let keys = ["cpu* = site, host", "", "line"].map(String::from);
        let sent = ShardOptions::parse(&keys, Some("crc32"), Some("")).unwrap().export();
        let got = import(|name| &sent.iter().find(|it| it.0 == name).unwrap().1).unwrap();
        let keys = json!([{"tables": "cpu*", "tags": ["site", "host"]}, {"tables": "*", "tags": ["line"]}]);
        assert_eq!(
            json!(got),
            json!({"keys": keys, "hash": "crc32", "period": 3_600_000_000_000_i64})
        );
    }

    #[test]
    fn errors_name_their_option() {
        let wrong = |key: &str, hash, period| {
            ShardOptions::parse(&[key.to_owned()], Some(hash), Some(period)).unwrap_err().0
        };
        assert_eq!([wrong("cpu=", "", ""), wrong("=host", "", "")], [KEY, KEY]);
        assert_eq!([wrong("", "md5", ""), wrong("", "", "5ms")], [HASH, PERIOD]);
    }
}
