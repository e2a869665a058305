//! Parses the parameters that say how long a recording keeps its data, and how much of it.
//!
//! A misread value would delete data, so the parsers refuse whatever is ambiguous, such as a number
//! without a unit.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tidewire_graph::{parse_duration, parse_size};
use tidewire_store::tables::{Free, Retention, Rule};

use crate::kinds::params::{self, InOption, OptionError};

params::declare! {
    /// Retention, rollups and tiering, as the user wrote them.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    #[command(next_help_heading = "Retention")]
    pub struct RetentionParams {
        /// Delete data older than this: 30d, or cpu*=7d for some topics and tables; the first match applies [default: keep all] (repeatable)
        #[arg(long, value_name = "[TABLES=]AGE")]
        pub keep: Vec<String> => optional(List(&Text)),
        /// Delete the oldest data above this size on disk: 100GB
        #[arg(long, value_name = "SIZE")]
        pub max_size: Option<String> => optional(Text),
        /// Delete the oldest data below this free disk space: 10% or 5GB
        #[arg(long, value_name = "SIZE")]
        pub min_free: Option<String> => optional(Text),
        /// Downsample: keep count, min, max, mean, sum, first and last value of each window: cpu*=1m:5y (repeatable)
        #[arg(long, value_name = "[TABLES=]EVERY[:AGE]", value_parser = params::string_value)]
        pub rollup: Vec<Value> => optional(List(&Any))
            .help("Downsampling: `cpu*=1m:5y` or {table, every, keep}"),
        /// Move older data to a folder or bucket, as Parquet that stays queryable: s3://plant/line1=30d
        #[arg(long, value_name = "PLACE=AGE", value_parser = params::string_value)]
        pub tier: Option<Value> => optional(Any)
            .help("Move old data to Parquet: `s3://plant/line1=30d` or {to, after}"),
    }
}

/// The parsed form of those [`RetentionParams`] that delete data.
#[derive(Clone, Default)]
pub struct Limits {
    pub keep: MaxAges,
    pub max_size: Option<Size>,
    pub min_free: Option<FreeSpace>,
}

impl RetentionParams {
    pub fn limits(&self) -> Result<Limits, OptionError> {
        let Self { keep, max_size, min_free, .. } = self.clone();
        Ok(Limits {
            keep: MaxAges::try_from(keep).in_option("keep")?,
            max_size: max_size.map(Size::try_from).transpose().in_option("max-size")?,
            min_free: min_free.map(FreeSpace::try_from).transpose().in_option("min-free")?,
        })
    }
}

impl Limits {
    /// Combines the limits into the store's retention policy.
    pub fn into_retention(self) -> Retention {
        let Self { keep, max_size, min_free } = self;
        Retention {
            rules: keep.0,
            max_bytes: max_size.map(Size::bytes),
            min_free: min_free.map(|FreeSpace(free)| free),
        }
    }
}

/// How long tables are kept: `cpu*=7d` for some, `30d` for all others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MaxAges(Vec<Rule>);

#[derive(Debug, thiserror::Error)]
pub enum MaxAgesError {
    #[error(
        "`{first}` and `{second}` are both for all tables: keep one, or write \
         which tables the other is for, as in cpu*={second}"
    )]
    TwoForAllTables { first: String, second: String },
    #[error("`{text}` names no table: write cpu*={age}, or {age} for all")]
    NoTable { text: String, age: String },
    #[error(transparent)]
    Age(AgeError),
}

impl MaxAges {
    /// The rules as JSON for the other members of a cluster, or null if everything is kept.
    pub fn export(&self) -> Value {
        let pairs: Vec<_> = self.0.iter().map(|rule| (&rule.tables, rule.age)).collect();
        if pairs.is_empty() { Value::Null } else { json!(pairs) }
    }

    /// Reads the result of [`Self::export`].
    pub fn import(value: &Value) -> serde_json::Result<Self> {
        let pairs = Option::<Vec<(String, Duration)>>::deserialize(value)?.unwrap_or_default();
        Ok(Self(pairs.into_iter().map(|(tables, age)| Rule { tables, age }).collect()))
    }
}

impl TryFrom<Vec<String>> for MaxAges {
    type Error = MaxAgesError;

    /// The first rule that matches applies. So the rules keep their order, except that an age for
    /// all tables comes last.
    fn try_from(texts: Vec<String>) -> Result<Self, MaxAgesError> {
        let mut rules = Vec::new();
        let mut for_all_tables: Option<(String, Duration)> = None;
        for text in texts {
            // Names may have any character, but ages have no `=`.
            if let Some((tables, age_text)) = text.rsplit_once('=') {
                let tables = tables.trim().to_owned();
                if tables.is_empty() {
                    return Err(MaxAgesError::NoTable { age: age_text.to_owned(), text });
                }
                rules.push(Rule { tables, age: age(age_text).map_err(MaxAgesError::Age)? });
            } else {
                let age = age(&text).map_err(MaxAgesError::Age)?;
                if let Some((first, _)) = for_all_tables {
                    return Err(MaxAgesError::TwoForAllTables { first, second: text });
                }
                for_all_tables = Some((text, age));
            }
        }

        if let Some((_, age)) = for_all_tables {
            rules.push(Rule { tables: "*".into(), age });
        }
        Ok(Self(rules))
    }
}

#[derive(Debug, thiserror::Error)]
pub enum SizeError {
    #[error("`{0}` has no unit: write {0}GB")]
    SmallNumberWithoutUnit(String),
    #[error("`{0}` has no unit: write {0}B, or such as 100GB")]
    LargeNumberWithoutUnit(String),
    #[error("`{0}` is not a size: write 100GB or 512MiB")]
    InvalidSize(String),
    #[error("`{0}` is not an amount of free space: write 1% to 99%, or a size such as 5GB")]
    InvalidFreeSpace(String),
}

/// Bytes on disk: `100GB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size(u64);

impl Size {
    pub fn bytes(self) -> u64 {
        self.0
    }
}

impl TryFrom<String> for Size {
    type Error = SizeError;

    fn try_from(text: String) -> Result<Self, SizeError> {
        require_unit(&text)?;
        match parse_size(&text) {
            Some(bytes) if bytes > 0 => Ok(Self(bytes)),
            _ => Err(SizeError::InvalidSize(text)),
        }
    }
}

/// Free disk space: `10%` or `5GB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FreeSpace(Free);

impl TryFrom<String> for FreeSpace {
    type Error = SizeError;

    fn try_from(text: String) -> Result<Self, SizeError> {
        require_unit(&text)?;
        let free = match text.trim().strip_suffix('%') {
            Some(number) => match number.trim().parse() {
                Ok(percent @ 1..=99) => Some(Free::Percent(percent)),
                _ => None,
            },
            None => parse_size(&text).map(Free::Bytes),
        };
        free.map(Self).ok_or(SizeError::InvalidFreeSpace(text))
    }
}

/// Refuses a bare number, since a limit of a few bytes would delete nearly everything. The error
/// suggests the likely unit.
fn require_unit(text: &str) -> Result<(), SizeError> {
    let text = text.trim();
    match text.parse::<u64>() {
        Ok(1..=9_999) => Err(SizeError::SmallNumberWithoutUnit(text.to_owned())),
        Ok(10_000..) => Err(SizeError::LargeNumberWithoutUnit(text.to_owned())),
        _ => Ok(()),
    }
}

#[derive(Debug, thiserror::Error)]
pub enum AgeError {
    #[error("`{0}` has no unit: write {0}d for days, or h, w, y")]
    NoUnit(String),
    #[error("`{number}m` may be minutes or months: write {number}min, or days as 30d")]
    AmbiguousUnit { number: String },
    #[error("`{0}` would keep nothing: write how old rows may get, as 30d")]
    Zero(String),
    #[error("`{0}` is not an age: write 30d, 12h, 2w or 1y")]
    Invalid(String),
}

/// Parses an age. It refuses `m`, which may be meant as minutes or as months.
pub fn age(text: &str) -> Result<Duration, AgeError> {
    let text = text.trim();
    if text.parse::<f64>().is_ok() {
        return Err(AgeError::NoUnit(text.to_owned()));
    }
    if let Some(number) = text.strip_suffix('m')
        && number.parse::<f64>().is_ok()
    {
        return Err(AgeError::AmbiguousUnit { number: number.to_owned() });
    }
    match parse_duration(text) {
        Some(age) if !age.is_zero() => Ok(age),
        Some(_) => Err(AgeError::Zero(text.to_owned())),
        None => Err(AgeError::Invalid(text.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ages(texts: &[&str]) -> Result<MaxAges, String> {
        MaxAges::try_from(texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn the_first_rule_that_fits_counts_and_a_plain_age_comes_last() {
        let keep = ages(&["30d", "cpu*=7d", "cpu0=1h", "a=b=2w"]).unwrap();
        let keep = Limits { keep, ..Limits::default() }.into_retention();
        let days = |days: u64| Some(Duration::from_secs(days * 86_400));
        for (table, age) in [("cpu0", days(7)), ("a=b", days(14)), ("weather", days(30))] {
            assert_eq!(keep.age(table), age, "{table}");
        }
        assert_eq!(Limits::default().into_retention(), Retention::default());
    }

    #[test]
    fn sizes_and_free_space_are_parsed() {
        let size = |text: &str| Size::try_from(text.to_owned()).map_err(|error| error.to_string());
        let free_space =
            |text: &str| FreeSpace::try_from(text.to_owned()).map_err(|error| error.to_string());
        assert_eq!(size("100GB"), Ok(Size(100_000_000_000)));
        assert_eq!(free_space("10%"), Ok(FreeSpace(Free::Percent(10))));
        assert_eq!(free_space("5GB"), Ok(FreeSpace(Free::Bytes(5_000_000_000))));
        for wrong in ["0", "0GB", "10%", "lots"] {
            assert!(size(wrong).unwrap_err().contains("100GB"), "{wrong}");
        }
        assert!(size("5").unwrap_err().contains("write 5GB"));
        assert!(free_space("5").unwrap_err().contains("write 5GB"));
        for wrong in ["0%", "100%", "2.5%", "%", "some"] {
            assert!(free_space(wrong).unwrap_err().contains("99%"), "{wrong}");
        }
    }

    #[test]
    fn ages_that_would_delete_by_accident_are_refused() {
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
