//! Parses a recorder's parameter `rollup`, and starts the task that builds the rollups.
//!
//! A rollup downsamples tables: it stores aggregates for each time window of the length `every`,
//! and keeps them for the time `keep`.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use serde::Deserialize;
use serde_json::Value;
use tidewire_edge::kinds::shared::retention;
use tidewire_graph::parse_duration;
use tidewire_query::rollup::{BackgroundBuilder, Spec};
use tidewire_store::Store;
use tidewire_store::tables::Retention;

const EXAMPLE: &str = "write cpu*=1m:5y for windows of a minute that are kept for 5 years";

#[derive(Debug, thiserror::Error)]
pub enum RollupError {
    #[error("{0}; write {{table: \"cpu*\", every: 1m, keep: 5y}}")]
    InvalidMap(serde_json::Error),
    #[error("a rollup names no table: {EXAMPLE}")]
    NoTable,
    #[error("`{0}` is not a duration: write 10s, 1m, 1h or 1d")]
    InvalidWindow(String),
    #[error("a rollup's window must be at least one second: {EXAMPLE}")]
    WindowTooShort,
    #[error(transparent)]
    Age(retention::AgeError),
    #[error("a rollup is kept for less than one of its windows: {EXAMPLE}")]
    AgeBelowWindow,
    #[error(
        "rollups with windows of {0:?} must have the same retention: they share a retention policy"
    )]
    DifferentAges(Duration),
    #[error("two rollups of `{0}` have the same windows")]
    Duplicate(String),
}

/// Rollups of some topics and tables: `vibration*=1m:5y`, or the same as a map.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rollups(Vec<Spec>);

/// The map form in a launch file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MapForm {
    #[serde(default = "all_tables")]
    table: String,
    every: String,
    keep: Option<String>,
}

fn all_tables() -> String {
    "*".to_owned()
}

impl Rollups {
    /// The rollups as JSON for the other members of a cluster, or null if there are none.
    pub fn export(&self) -> Value {
        let specs: Vec<_> =
            self.0.iter().map(|spec| (&spec.tables, spec.every, spec.keep)).collect();
        if specs.is_empty() { Value::Null } else { serde_json::json!(specs) }
    }

    /// Reads the result of [`Self::export`].
    pub fn import(value: &Value) -> serde_json::Result<Self> {
        let specs = Option::<Vec<(String, Duration, Option<Duration>)>>::deserialize(value)?
            .into_iter()
            .flatten();
        Ok(Self(specs.map(|(tables, every, keep)| Spec { tables, every, keep }).collect()))
    }

    /// Builds the rollups until the result is dropped, and sets the store's retention. No row
    /// expires before the rollups have it.
    pub fn start(
        &self,
        store: &Arc<Store>,
        keep: Retention,
    ) -> anyhow::Result<Option<BackgroundBuilder>> {
        if self.0.is_empty() {
            // An earlier run may have left rollups configured.
            store.configure_rollups(&[], Some(keep)).context("cannot stop the rollups")?;
            return Ok(None);
        }
        let builder = BackgroundBuilder::start_keeping(store.clone(), self.0.clone(), keep);
        builder.map(Some).context("cannot build rollups")
    }
}

impl TryFrom<Vec<Value>> for Rollups {
    type Error = RollupError;

    fn try_from(values: Vec<Value>) -> Result<Self, RollupError> {
        let specs = values.into_iter().map(parse_value).collect::<Result<Vec<_>, _>>()?;
        for spec in &specs {
            if specs.iter().any(|other| other.every == spec.every && other.keep != spec.keep) {
                return Err(RollupError::DifferentAges(spec.every));
            }
        }
        for (index, spec) in specs.iter().enumerate() {
            let earlier = &specs[..index];
            if earlier.iter().any(|other| other.tables == spec.tables && other.every == spec.every)
            {
                return Err(RollupError::Duplicate(spec.tables.clone()));
            }
        }
        Ok(Self(specs))
    }
}

fn parse_value(value: Value) -> Result<Spec, RollupError> {
    if let Value::String(text) = value {
        return parse_text(&text);
    }
    let map: MapForm = serde_json::from_value(value).map_err(RollupError::InvalidMap)?;
    parse_parts(map.table, &map.every, map.keep.as_deref())
}

/// Parses `cpu*=1m:5y`, or `1m` for all tables and for ever.
fn parse_text(text: &str) -> Result<Spec, RollupError> {
    // Names may have any character, but durations have no `=`.
    let (tables, durations) = text.rsplit_once('=').unwrap_or(("*", text));
    let tables = tables.trim().to_owned();
    match durations.split_once(':') {
        Some((every, keep)) => parse_parts(tables, every, Some(keep)),
        None => parse_parts(tables, durations, None),
    }
}

fn parse_parts(tables: String, every: &str, keep: Option<&str>) -> Result<Spec, RollupError> {
    if tables.is_empty() {
        return Err(RollupError::NoTable);
    }
    let Some(every) = parse_duration(every) else {
        return Err(RollupError::InvalidWindow(every.trim().to_owned()));
    };
    if every < Duration::from_secs(1) {
        return Err(RollupError::WindowTooShort);
    }
    let keep = keep.map(retention::age).transpose().map_err(RollupError::Age)?;
    if keep.is_some_and(|keep| keep < every) {
        return Err(RollupError::AgeBelowWindow);
    }
    Ok(Spec { tables, every, keep })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_line_and_a_map_say_the_same() {
        let read = |value: Value| Rollups::try_from(vec![value]).map_err(|error| error.to_string());
        let map = json!({"table": "vibration*", "every": "1m", "keep": "5y"});
        assert_eq!(read("vibration*=1m:5y".into()), read(map));
        let Rollups(specs) = read("10s".into()).unwrap();
        assert_eq!((&*specs[0].tables, specs[0].every.as_secs(), specs[0].keep), ("*", 10, None));
        for (wrong, words) in [
            (json!("cpu=5"), "`5` is not a duration"),
            (json!("1x"), "`1x` is not a duration"),
            (json!("cpu=5ms"), "at least one second"),
            (json!("=1m"), "names no table"),
            (json!("cpu=1h:1min"), "less than one"),
            (json!({"tabel": "cpu", "every": "1m"}), "tabel"),
        ] {
            let error = read(wrong.clone()).unwrap_err();
            assert!(error.contains(words), "{wrong}: {error}");
        }
        assert!(Rollups::try_from(vec!["a=1m".into(), "a=60s:1y".into()]).is_err());
    }
}
