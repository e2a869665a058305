//! Parses a recorder's parameter `tier`, and starts the task that moves old data there. A tier is a
//! folder or bucket that holds the data as Parquet files, which queries still read.

use std::sync::Arc;

use anyhow::Context;
use serde::Deserialize;
use serde_json::Value;
use tidewire_cluster::Cluster;
use tidewire_edge::kinds::shared::retention;
use tidewire_store::Store;
use tidewire_tiers::{Manifest, Mover, TieringPolicy};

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

#[derive(Debug, thiserror::Error)]
pub enum TierParamError {
    #[error("{0}; write {{to: \"s3://plant/line1\", after: 30d}}")]
    InvalidMap(serde_json::Error),
    #[error("`{0}` has no age: {EXAMPLE}")]
    NoAge(String),
    #[error("the tier has no destination: {EXAMPLE}")]
    NoDestination,
    #[error(transparent)]
    Age(retention::AgeError),
}

/// Moves old data until the result is dropped.
pub fn start(tier: Option<Tier>, store: &Arc<Store>) -> anyhow::Result<Option<Mover>> {
    // The mover also runs without a tier if data was moved earlier, since retention still applies
    // to that.
    if tier.is_none() && Manifest::all(store.dir())?.is_empty() {
        return Ok(None);
    }

    let mut policy = tier.map(|Tier(policy)| policy);
    // Recorders may share a location. Other tools must not read their copies as one table.
    if let Some(node) = Cluster::node_id(store.dir())?
        && let Some(policy) = &mut policy
    {
        policy.to = format!("{}/recorder={node}", policy.to.trim_end_matches('/'));
    }
    let mover = Mover::start(store.clone(), policy);
    mover.map(Some).context("cannot move old rows")
}

impl TryFrom<Value> for Tier {
    type Error = TierParamError;

    fn try_from(value: Value) -> Result<Self, TierParamError> {
        if let Value::String(text) = value {
            // Names may have any character, but ages have no `=`.
            let Some((to, after)) = text.rsplit_once('=') else {
                return Err(TierParamError::NoAge(text));
            };
            return parse_parts(to, after);
        }
        let map: MapForm = serde_json::from_value(value).map_err(TierParamError::InvalidMap)?;
        parse_parts(&map.to, &map.after)
    }
}

fn parse_parts(to: &str, after: &str) -> Result<Tier, TierParamError> {
    let to = to.trim();
    if to.is_empty() {
        return Err(TierParamError::NoDestination);
    }
    let after = retention::age(after).map_err(TierParamError::Age)?;
    Ok(Tier(TieringPolicy { to: to.to_owned(), after }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_line_and_a_map_say_the_same() {
        let read = |value: Value| Tier::try_from(value).map_err(|error| error.to_string());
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
