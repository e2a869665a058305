//! Parses the values of a bridge's parameters. The two inner modules are for `#[serde(with)]`, and
//! the `pattern_and` functions are value parsers for clap.

use serde_json::Value;

use crate::base::time;
use crate::kinds::params;

#[derive(Debug, thiserror::Error)]
pub enum BridgeValueError {
    #[error("write a topic or a pattern, `=` and a number, such as 'camera*=2'")]
    NoPatternAndNumber,
    #[error("write a topic or a pattern, `=` and a time, such as '/cmd_vel=500ms'")]
    NoPatternAndAge,
    #[error(transparent)]
    Age(time::InvalidDuration),
    #[error("`{0}` is not a bandwidth: write 2Mbit, 512kbit or 250kB")]
    Bandwidth(String),
}

/// The key `durable`: `true` for the default folder, a folder, or `false`.
pub mod log_dir {
    use std::path::PathBuf;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    /// `None` is a log in memory, and `Some(None)` is one in the default folder.
    type LogDir = Option<Option<PathBuf>>;

    #[derive(Serialize, Deserialize)]
    #[serde(untagged, expecting = "`durable` is true, or the folder of the log")]
    enum DurableKey {
        Enabled(bool),
        In(PathBuf),
    }

    pub fn serialize<S: Serializer>(dir: &LogDir, to: S) -> Result<S::Ok, S::Error> {
        let key = match dir {
            None => None,
            Some(None) => Some(DurableKey::Enabled(true)),
            Some(Some(dir)) => Some(DurableKey::In(dir.clone())),
        };
        key.serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<LogDir, D::Error> {
        Ok(match Option::deserialize(from)? {
            None | Some(DurableKey::Enabled(false)) => None,
            Some(DurableKey::Enabled(true)) => Some(None),
            Some(DurableKey::In(dir)) => Some(Some(dir)),
        })
    }
}

/// Values per topic pattern, as a map. The first match applies, so a repeated pattern keeps its
/// first value.
pub mod pairs {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use serde_json::{Map, Value};

    pub fn serialize<S: Serializer>(pairs: &[(String, Value)], to: S) -> Result<S::Ok, S::Error> {
        let mut map = Map::new();
        for (topic, value) in pairs {
            map.entry(topic).or_insert(value.clone());
        }
        map.serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<(String, Value)>, D::Error> {
        Ok(Map::deserialize(from)?.into_iter().collect())
    }
}

/// Parses a pattern with a number, as in `camera*=2`.
pub fn pattern_and<T: std::str::FromStr + Into<Value>>(
    text: &str,
) -> Result<(String, Value), BridgeValueError> {
    // Requiring a digit keeps out `inf` and `NaN`, which JSON cannot hold.
    if let Some((topic, number)) = split_pair(text)
        && number.contains(|c: char| c.is_ascii_digit())
        && let Ok(number) = number.parse::<T>()
    {
        return Ok((topic.to_owned(), number.into()));
    }
    Err(BridgeValueError::NoPatternAndNumber)
}

/// Parses a pattern with an age, as in `/cmd_vel=500ms`. The age stays text, as in a launch file.
pub fn pattern_and_age(text: &str) -> Result<(String, Value), BridgeValueError> {
    let (topic, age) = split_pair(text).ok_or(BridgeValueError::NoPatternAndAge)?;
    time::duration(age).map_err(BridgeValueError::Age)?;
    Ok((topic.to_owned(), age.into()))
}

/// Splits at the last `=`, since names may have any character and values have no `=`.
fn split_pair(text: &str) -> Option<(&str, &str)> {
    let (topic, value) = text.rsplit_once('=')?;
    // `record` writes its `--max-hz` with `:=`.
    let topic = topic.strip_suffix(':').unwrap_or(topic);
    (!topic.is_empty()).then_some((topic, value.trim()))
}

/// Reads seconds, or a text such as `500ms`.
pub fn age(value: &Value) -> Option<std::time::Duration> {
    time::duration(&params::text_of(value)).ok()
}

/// A limit such as `2Mbit` or `250kB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bandwidth {
    pub bytes_per_second: u64,
}

impl TryFrom<String> for Bandwidth {
    type Error = BridgeValueError;

    fn try_from(text: String) -> Result<Self, BridgeValueError> {
        let amount = text.trim().trim_end_matches("/s");
        let unit_start = amount.find(char::is_alphabetic).unwrap_or(amount.len());
        let (number, unit) = amount.split_at(unit_start);

        let (scale, unit) = match unit.split_at_checked(1) {
            Some(("k" | "K", unit)) => (1e3, unit),
            Some(("m" | "M", unit)) => (1e6, unit),
            Some(("g" | "G", unit)) => (1e9, unit),
            _ => (1.0, unit),
        };
        let bytes_per_unit = match unit {
            "bit" | "bps" => 1.0 / 8.0,
            "B" => 1.0,
            // This includes `Mb`, which is bits to some people and bytes to others.
            _ => return Err(BridgeValueError::Bandwidth(text)),
        };
        let Ok(number) = number.trim().parse::<f64>() else {
            return Err(BridgeValueError::Bandwidth(text));
        };
        Ok(Self { bytes_per_second: (number * scale * bytes_per_unit) as u64 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bandwidths_are_bits_or_bytes_and_never_guessed() {
        let read = |text: &str| {
            Bandwidth::try_from(text.to_owned()).ok().map(|limit| limit.bytes_per_second)
        };
        for (text, bytes) in
            [("2Mbit", 250_000), ("1.5 Mbit/s", 187_500), ("64kbps", 8000), ("250kB", 250_000)]
        {
            assert_eq!(read(text), Some(bytes), "{text}");
        }
        for text in ["2", "2M", "2Mb", "fast", "Mbit", "2Öbit"] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
