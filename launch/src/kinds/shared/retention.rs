//! What a recording keeps, as command lines and launch files say it.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tidewire_graph::{ParamSpec, ParamType, parse_duration};
use tidewire_store::tables::{Free, Keep, Rule};

use tidewire_graph::parse_size;

/// How long tables are kept: `cpu*=7d` for some, `30d` for all others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Vec<String>")]
pub struct Ages(Vec<Rule>);

impl Ages {
    /// For other recorders; null if everything is kept.
    pub fn export(&self) -> Value {
        let all: Vec<_> = self.0.iter().map(|rule| (&rule.tables, rule.age)).collect();
        if all.is_empty() { Value::Null } else { json!(all) }
    }

    pub fn import(value: &Value) -> serde_json::Result<Self> {
        let all = Option::<Vec<(String, Duration)>>::deserialize(value)?.into_iter().flatten();
        Ok(Self(all.map(|(tables, age)| Rule { tables, age }).collect()))
    }
}

/// Bytes on disk: `100GB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Size(u64);

impl Size {
    /// How many they are.
    pub fn bytes(self) -> u64 {
        self.0
    }
}

/// Room on the disk: `10%` or `5GB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Room(Free);

/// What the three say together.
pub fn keep(ages: Ages, most: Option<Size>, least: Option<Room>) -> Keep {
    Keep {
        rules: ages.0,
        max_bytes: most.map(|Size(bytes)| bytes),
        min_free: least.map(|Room(free)| free),
    }
}

/// The parameters of a node that writes a recording.
pub fn params() -> [ParamSpec; 3] {
    use ParamType::{List, String as Text};
    let optional = ParamSpec::optional;
    [
        optional(
            "keep",
            List(&Text),
            "what is older goes: 30d, or cpu*=7d for some topics and tables",
        ),
        optional("max_size", Text, "most that the recording takes on disk, such as 100GB"),
        optional("min_free", Text, "least that stays free on the disk: 10% or 5GB"),
    ]
}

impl TryFrom<Vec<String>> for Ages {
    type Error = String;

    /// In the order given; an age for all tables comes last, wherever it stands.
    fn try_from(texts: Vec<String>) -> Result<Self, String> {
        let (mut rules, mut others) = (Vec::new(), None::<(&str, Rule)>);
        for text in &texts {
            // Names may have any character, ages have no `=`.
            let Some((tables, age)) = text.rsplit_once('=') else {
                let rule = Rule { tables: "*".into(), age: self::age(text)? };
                if let Some((other, _)) = others.replace((text, rule)) {
                    return Err(format!(
                        "`{other}` and `{text}` are both for all tables: keep one, or write \
                         which tables the other is for, as in cpu*={text}"
                    ));
                }
                continue;
            };
            let tables = tables.trim();
            if tables.is_empty() {
                return Err(format!("`{text}` names no table: write cpu*={age}, or {age} for all"));
            }
            rules.push(Rule { tables: tables.to_owned(), age: self::age(age)? });
        }
        rules.extend(others.map(|(_, rule)| rule));
        Ok(Self(rules))
    }
}

impl TryFrom<String> for Size {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        has_unit(&text)?;
        let bytes = parse_size(&text).filter(|bytes| *bytes > 0);
        bytes.map(Self).ok_or_else(|| format!("`{text}` is no size: write 100GB or 512MiB"))
    }
}

impl TryFrom<String> for Room {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        has_unit(&text)?;
        let free = match text.trim().strip_suffix('%') {
            Some(percent) => {
                let percent =
                    percent.trim().parse().ok().filter(|percent| (1..100).contains(percent));
                percent.map(Free::Percent)
            }
            None => parse_size(&text).map(Free::Bytes),
        };
        free.map(Self).ok_or_else(|| {
            format!("`{text}` is no room on a disk: write 1% to 99%, or a size such as 5GB")
        })
    }
}

/// A few bytes would delete nearly everything.
fn has_unit(text: &str) -> Result<(), String> {
    let text = text.trim();
    match text.parse::<u64>() {
        Ok(1..=9_999) => Err(format!("`{text}` has no unit: write {text}GB")),
        Ok(10_000..) => Err(format!("`{text}` has no unit: write {text}B, or such as 100GB")),
        _ => Ok(()),
    }
}

/// An age that means neither minutes nor months by mistake.
pub fn age(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    if text.parse::<f64>().is_ok() {
        return Err(format!("`{text}` has no unit: write {text}d for days, or h, w, y"));
    }
    let number = text.strip_suffix('m').filter(|number| number.parse::<f64>().is_ok());
    if let Some(number) = number {
        return Err(format!(
            "`{text}` may be minutes or months: write {number}min, or days as 30d"
        ));
    }
    match parse_duration(text) {
        Some(age) if !age.is_zero() => Ok(age),
        Some(_) => Err(format!("`{text}` would keep nothing: write how old rows may get, as 30d")),
        None => Err(format!("`{text}` is no age: write 30d, 12h, 2w or 1y")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ages(texts: &[&str]) -> Result<Ages, String> {
        Ages::try_from(texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn the_first_rule_that_fits_counts_and_a_plain_age_comes_last() {
        let keep = keep(ages(&["30d", "cpu*=7d", "cpu0=1h", "a=b=2w"]).unwrap(), None, None);
        let days = |days: u64| Some(Duration::from_secs(days * 86_400));
        for (table, age) in [("cpu0", days(7)), ("a=b", days(14)), ("weather", days(30))] {
            assert_eq!(keep.age(table), age, "{table}");
        }
        assert_eq!(self::keep(Ages::default(), None, None), Keep::default());
    }

    #[test]
    fn sizes_and_room_are_read() {
        let size = |text: &str| Size::try_from(text.to_owned());
        let room = |text: &str| Room::try_from(text.to_owned());
        assert_eq!(size("100GB"), Ok(Size(100_000_000_000)));
        assert_eq!(room("10%"), Ok(Room(Free::Percent(10))));
        assert_eq!(room("5GB"), Ok(Room(Free::Bytes(5_000_000_000))));
        for wrong in ["0", "0GB", "10%", "lots"] {
            assert!(size(wrong).unwrap_err().contains("100GB"), "{wrong}");
        }
        assert!(size("5").unwrap_err().contains("write 5GB"));
        assert!(room("5").unwrap_err().contains("write 5GB"));
        for wrong in ["0%", "100%", "2.5%", "%", "some"] {
            assert!(room(wrong).unwrap_err().contains("99%"), "{wrong}");
        }
    }

    #[test]
    fn what_would_delete_by_mistake_is_refused() {
        for (texts, words) in [
            (&["30"][..], "write 30d"),
            (&["6m"], "6min"),
            (&["cpu=6m"], "6min"),
            (&["0d"], "keep nothing"),
            (&["soon"], "12h"),
            (&["=7d"], "names no table"),
            (&["7d", "30d"], "both for all tables"),
        ] {
            let error = ages(texts).unwrap_err();
            assert!(error.contains(words), "{texts:?}: {error}");
        }
    }
}
