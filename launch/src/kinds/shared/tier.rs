//! Tiering: where a recorder moves old data.

use std::sync::Arc;

use anyhow::Context;
use serde::Deserialize;
use serde_json::Value;
use tidewire_cluster::Cluster;
use tidewire_store::Store;
use tidewire_tiers::{Manifest, Mover, TieringPolicy};

use super::retention;

/// A location and an age: `s3://plant/line1=30d`, or the same as a map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tier(TieringPolicy);

/// The map form in a launch file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MapForm {
    to: String,
    after: String,
}

const EXAMPLE: &str = "write s3://plant/line1=30d or /mnt/archive=30d";

/// Moves old data until the result is dropped.
pub fn start(tier: Option<Tier>, store: &Arc<Store>) -> anyhow::Result<Option<Mover>> {
    // Retention still applies to data that was moved earlier.
    if tier.is_none() && Manifest::all(store.dir())?.is_empty() {
        return Ok(None);
    }
    let mut policy = tier.map(|Tier(policy)| policy);
    // Recorders may share a location. Other tools must not read their copies as one table.
    if let Some((policy, node)) = policy.as_mut().zip(Cluster::node_id(store.dir())?) {
        policy.to = format!("{}/recorder={node}", policy.to.trim_end_matches('/'));
    }
    let moving = Mover::start(store.clone(), policy);
    moving.map(Some).context("cannot move old rows")
}

impl TryFrom<String> for Tier {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        // Names may have any character, ages have no `=`.
        let (to, after) =
            text.rsplit_once('=').ok_or_else(|| format!("`{text}` has no age: {EXAMPLE}"))?;
        wanted(to, after)
    }
}

impl TryFrom<Value> for Tier {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        if let Value::String(text) = value {
            return text.try_into();
        }
        let map: MapForm = serde_json::from_value(value)
            .map_err(|error| format!("{error}; write {{to: \"s3://plant/line1\", after: 30d}}"))?;
        wanted(&map.to, &map.after)
    }
}

fn wanted(to: &str, after: &str) -> Result<Tier, String> {
    let to = to.trim();
    if to.is_empty() {
        return Err(format!("the tier has no destination: {EXAMPLE}"));
    }
    Ok(Tier(TieringPolicy { to: to.to_owned(), after: retention::age(after)? }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_line_and_a_map_say_the_same() {
        let read = Tier::try_from;
        let map = read(json!({"to": "s3://plant/a=b", "after": "30d"}));
        assert_eq!(read(json!("s3://plant/a=b=30d")), map);
        assert_eq!(map.unwrap().0.after.as_secs(), 30 * 86_400);
        for (wrong, words) in [
            (json!("s3://plant"), "has no age"),
            (json!("=30d"), "has no destination"),
            (json!("/mnt/archive=30"), "write 30d"),
            (json!({"to": "/mnt", "age": "30d"}), "age"),
        ] {
            let error = read(wrong.clone()).unwrap_err();
            assert!(error.contains(words), "{wrong}: {error}");
        }
    }
}
