//! The forms of a bridge's parameters on the command line and in launch files.

use serde_json::Value;

use crate::base::time;

/// The key `durable`: `true` for the default folder, a folder, or `false`.
pub mod log_dir {
    use std::path::PathBuf;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    type LogDir = Option<Option<PathBuf>>;

    #[derive(Serialize, Deserialize)]
    #[serde(untagged, expecting = "`durable` is true, or the folder of the log")]
    enum Key {
        Enabled(bool),
        In(PathBuf),
    }

    pub fn serialize<S: Serializer>(dir: &LogDir, to: S) -> Result<S::Ok, S::Error> {
        dir.clone().map(|dir| dir.map_or(Key::Enabled(true), Key::In)).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<LogDir, D::Error> {
        Ok(match Option::deserialize(from)? {
            None | Some(Key::Enabled(false)) => None,
            Some(Key::Enabled(true)) => Some(None),
            Some(Key::In(dir)) => Some(Some(dir)),
        })
    }
}

/// Values per topic pattern, as a map. The first match applies, so a repeated pattern keeps its first value.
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

/// A pattern with a number, as in `camera*=2`.
pub fn pattern_and<T: std::str::FromStr + Into<Value>>(
    text: &str,
) -> Result<(String, Value), String> {
    let pair =
        split_pair(text).filter(|(_, number)| number.contains(|it: char| it.is_ascii_digit()));
    let pair =
        pair.and_then(|(topic, number)| Some((topic.to_owned(), number.parse::<T>().ok()?.into())));
    pair.ok_or_else(|| {
        "write a topic or a pattern, `=` and a number, such as 'camera*=2'".to_owned()
    })
}

/// A pattern with an age, as in `/cmd_vel=500ms`.
pub fn pattern_and_age(text: &str) -> Result<(String, Value), String> {
    let (topic, age) = split_pair(text)
        .ok_or("write a topic or a pattern, `=` and a time, such as '/cmd_vel=500ms'")?;
    time::duration(age)?;
    Ok((topic.to_owned(), age.into()))
}

/// Names may have any character, and values have no `=`.
fn split_pair(text: &str) -> Option<(&str, &str)> {
    let (topic, value) = text.rsplit_once('=')?;
    // `record` writes its `--max-hz` with `:=`.
    let topic = topic.strip_suffix(':').unwrap_or(topic);
    (!topic.is_empty()).then_some((topic, value.trim()))
}

/// Seconds, or a text such as `500ms`.
pub fn age(value: &Value) -> Option<std::time::Duration> {
    match value {
        Value::String(text) => time::duration(text).ok(),
        other => time::duration(&other.to_string()).ok(),
    }
}

/// Bytes per second: `2Mbit` or `250kB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bandwidth(pub u64);

impl TryFrom<String> for Bandwidth {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let whole = text.trim().trim_end_matches("/s");
        let (number, unit) = whole.split_at(whole.find(char::is_alphabetic).unwrap_or(whole.len()));
        let (scale, unit) = match unit.split_at_checked(1) {
            Some(("k" | "K", unit)) => (1e3, unit),
            Some(("m" | "M", unit)) => (1e6, unit),
            Some(("g" | "G", unit)) => (1e9, unit),
            _ => (1.0, unit),
        };
        // `Mb` is bits to some people and bytes to others.
        let each = [("bit", 0.125), ("bps", 0.125), ("B", 1.0)]
            .into_iter()
            .find(|(name, _)| *name == unit);
        let bytes = number
            .trim()
            .parse::<f64>()
            .ok()
            .zip(each)
            .map(|(number, (_, each))| number * scale * each);
        let bytes = bytes
            .ok_or_else(|| format!("`{text}` is not a bandwidth: write 2Mbit, 512kbit or 250kB"))?;
        Ok(Self(bytes as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bandwidths_are_bits_or_bytes_and_never_guessed() {
        let read = |text: &str| Bandwidth::try_from(text.to_owned()).ok().map(|it| it.0);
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
