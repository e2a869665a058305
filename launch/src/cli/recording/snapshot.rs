//! A recorder that keeps the last samples in memory until somebody wants them.

use std::path::Path;

use serde_json::Value;

use crate::base::error::Usage;
use crate::base::{output, time};
use crate::kinds::shared::retention::Size;

/// How much is kept, and what has it written.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Snapshots")]
pub struct Snapshots {
    /// Keep only the last samples, e.g. those of 30s, in memory; write them when SIGUSR1 comes
    #[arg(long, value_name = "TIME", value_parser = time::seconds)]
    pub snapshot_duration: Option<f64>,
    /// The same, by the memory that they take [default: 500MB]
    #[arg(long, value_name = "SIZE")]
    pub max_cache_size: Option<String>,
    /// Write them also when a sample of this topic comes, e.g. alert; may be given again
    #[arg(long, value_name = "TOPIC")]
    pub snapshot_on: Vec<String>,
}

impl Snapshots {
    /// Says what is wrong.
    pub fn check(&self) -> Result<(), Usage> {
        let size = self.max_cache_size.clone().map(Size::try_from).transpose();
        size.map_err(|what| Usage(format!("--max-cache-size: {what}"))).map(drop)
    }
}

/// What a running recorder has told of its snapshots.
#[derive(Default)]
pub struct Told {
    snapshots: u64,
}

impl Told {
    /// Says when a snapshot is written, once.
    pub fn news(&mut self, details: &Value, dir: &Path) -> Option<String> {
        let now = &details["snapshot"];
        let count = now["snapshots"].as_u64()?;
        if count == self.snapshots || now["writing"] != 0 {
            return None;
        }
        self.snapshots = count;
        Some(format!(
            "snapshot {count}: {}, of the last {:.1} s, added to {}",
            output::number(now["samples"].as_u64().unwrap_or_default(), "sample"),
            now["seconds"].as_f64().unwrap_or_default(),
            dir.display(),
        ))
    }
}

/// What is in memory; `None` if the recorder writes all at once.
pub fn held(details: &Value) -> Option<String> {
    let now = &details["snapshot"];
    let bytes = output::bytes(now["bytes"].as_u64()?);
    Some(format!("{} in memory, {bytes}", output::number(now["held"].as_u64()?, "sample")))
}
