//! The rollups (downsampling) of a recorder.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use serde::Deserialize;
use serde_json::Value;
use tidewire_graph::parse_duration;
use tidewire_query::rollup::{BackgroundBuilder, Spec};
use tidewire_store::Store;
use tidewire_store::tables::Retention;

use super::retention;

/// Rollups of some topics and tables: `vibration*=1m:5y`, or the same as a map.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rollups(Vec<Spec>);

/// The map form in a launch file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MapForm {
    #[serde(default = "all")]
    table: String,
    every: String,
    keep: Option<String>,
}

fn all() -> String {
    "*".to_owned()
}

impl Rollups {
    /// As JSON for the other members of a cluster; null if there are none.
    pub fn export(&self) -> Value {
        let all: Vec<_> = self.0.iter().map(|it| (&it.tables, it.every, it.keep)).collect();
        if all.is_empty() { Value::Null } else { serde_json::json!(all) }
    }

    pub fn import(value: &Value) -> serde_json::Result<Self> {
        let all = Option::<Vec<(String, Duration, Option<Duration>)>>::deserialize(value)?
            .into_iter()
            .flatten();
        Ok(Self(all.map(|(tables, every, keep)| Spec { tables, every, keep }).collect()))
    }

    /// Builds the rollups until the result is dropped, and sets the store's retention. No row expires before the rollups have it.
    pub fn start(
        &self,
        store: &Arc<Store>,
        keep: Retention,
    ) -> anyhow::Result<Option<BackgroundBuilder>> {
        if self.0.is_empty() {
            store.configure_rollups(&[], Some(keep)).context("cannot stop the rollups")?;
            return Ok(None);
        }
        let making = BackgroundBuilder::start_keeping(store.clone(), self.0.clone(), keep);
        making.map(Some).context("cannot build rollups")
    }
}

impl TryFrom<Vec<Value>> for Rollups {
    type Error = String;

    fn try_from(all: Vec<Value>) -> Result<Self, String> {
        let one = |value: Value| match value {
            Value::String(text) => read(&text),
            other => {
                let map: MapForm = serde_json::from_value(other).map_err(|error| {
                    format!("{error}; write {{table: \"cpu*\", every: 1m, keep: 5y}}")
                })?;
                wanted(map.table, &map.every, map.keep.as_deref())
            }
        };
        let all = all.into_iter().map(one).collect::<Result<Vec<_>, _>>()?;
        let differs = |one: &&Spec| {
            all.iter().any(|other| one.every == other.every && one.keep != other.keep)
        };
        if let Some(one) = all.iter().find(differs) {
            return Err(format!(
                "rollups with windows of {:?} must have the same retention: they share a retention policy",
                one.every
            ));
        }
        let same = |at: usize| {
            let own = &all[at];
            all[..at].iter().any(|one| (&one.tables, one.every) == (&own.tables, own.every))
        };
        match (0..all.len()).find(|at| same(*at)) {
            Some(at) => Err(format!("two rollups of `{}` have the same windows", all[at].tables)),
            None => Ok(Self(all)),
        }
    }
}

/// `cpu*=1m:5y`, or `1m` for all tables and for ever.
fn read(text: &str) -> Result<Spec, String> {
    // Names may have any character, durations have no `=`.
    let (tables, rest) = text.rsplit_once('=').unwrap_or(("*", text));
    let (every, keep) = match rest.split_once(':') {
        Some((every, keep)) => (every, Some(keep)),
        None => (rest, None),
    };
    wanted(tables.trim().to_owned(), every, keep)
}

fn wanted(tables: String, every: &str, keep: Option<&str>) -> Result<Spec, String> {
    let example = "write cpu*=1m:5y for windows of a minute that are kept for 5 years";
    if tables.is_empty() {
        return Err(format!("a rollup names no table: {example}"));
    }
    let unknown = || format!("`{}` is not a duration: write 10s, 1m, 1h or 1d", every.trim());
    let every = parse_duration(every).ok_or_else(unknown)?;
    if every < Duration::from_secs(1) {
        return Err(format!("a rollup's window must be at least one second: {example}"));
    }
    let keep = keep.map(retention::age).transpose()?;
    if keep.is_some_and(|keep| keep < every) {
        return Err(format!("a rollup is kept for less than one of its windows: {example}"));
    }
    Ok(Spec { tables, every, keep })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_line_and_a_map_say_the_same() {
        let read = |value: Value| Rollups::try_from(vec![value]);
        let map = json!({"table": "vibration*", "every": "1m", "keep": "5y"});
        assert_eq!(read("vibration*=1m:5y".into()), read(map));
        let Rollups(all) = read("10s".into()).unwrap();
        assert_eq!((&*all[0].tables, all[0].every.as_secs(), all[0].keep), ("*", 10, None));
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
