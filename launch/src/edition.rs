//! Gives the commands and nodes of `tidewire_edge` the libraries that only the full program links.

use std::path::{Path, PathBuf};

use anyhow::Context;
use tidewire_edge::base::edition::{self, Edition, TierUsage};
use tidewire_edge::base::output::quoted;
use tidewire_query::Engine;
use tidewire_store::Problem;
use tidewire_store::volumes::TierAccess;
use tidewire_tiers::TIERS;

use crate::cli::recording::import_cache;
use crate::kinds;
use crate::recording::WHOLE_RECORDING;

/// Makes this process the full program.
pub fn install() {
    edition::install(&Full);
    tidewire_edge::kinds::install(kinds::ALL);
}

struct Full;

impl Edition for Full {
    fn program(&self) -> &'static str {
        edition::FULL
    }

    fn folder(&self, path: &Path, json: bool) -> anyhow::Result<PathBuf> {
        import_cache::folder(path, json)
    }

    fn tier_access(&self, _dir: &Path) -> anyhow::Result<TierAccess> {
        Ok(TIERS)
    }

    fn tier_usage(&self, dir: &Path) -> anyhow::Result<Vec<TierUsage>> {
        crate::cli::recording::tier::usage(dir)
    }

    fn verify_tier(
        &self,
        dir: &Path,
        progress: &mut dyn FnMut(u64, u64),
    ) -> anyhow::Result<Vec<Problem>> {
        let failures = tidewire_tiers::verify(dir, progress);
        let remedy =
            format!("restore it, or abandon it: `tidewire tier -d {} --give-up`", dir.display());
        let problem = |failure: tidewire_tiers::FailedObject| Problem {
            file: failure.object.into(),
            offset: 0,
            what: failure.error.to_string(),
            remedy: if failure.error.is_loss() {
                remedy.clone()
            } else {
                "nothing is known to be lost: verify again when that is resolved".to_owned()
            },
        };
        Ok(failures?.into_iter().map(problem).collect())
    }

    fn verify_cluster_log(&self, dir: &Path) -> anyhow::Result<Option<Problem>> {
        Ok(tidewire_cluster::verify(dir)?)
    }

    fn count_rows(&self, dir: &Path, names: &[&str]) -> anyhow::Result<Vec<anyhow::Result<u64>>> {
        // The recorders of other groups are audited separately.
        let engine = Engine::open_with(dir, WHOLE_RECORDING)?.own_share();
        Ok(names.iter().map(|name| count_in_sql(&engine, name)).collect())
    }
}

fn count_in_sql(engine: &Engine, name: &str) -> anyhow::Result<u64> {
    let table = engine.sql_blocking(&format!("SELECT count(*) FROM {}", quoted(name)))?;
    let row = table.rows().next().unwrap_or_default();
    // Counts beyond 2^53 may come as text.
    let count =
        row.first().and_then(|value| value.as_u64().or_else(|| value.as_str()?.parse().ok()));
    count.with_context(|| format!("the query returned no count for {name}"))
}
