//! `tidewire compact`: merges the files of a recording in a full compaction.

use anyhow::Context;
use serde_json::json;
use tidewire_edge::base::output::{bytes, number};
use tidewire_edge::base::{Progress, output};
use tidewire_edge::cli::folder::Folder;
use tidewire_store::tables::compact_tiered;
use tidewire_tiers::TIERS;

#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  tidewire compact -d run1\n\n\
                  A running recorder or server compacts in the background.")]
pub struct Args {
    #[command(flatten)]
    pub folder: Folder,
}

/// Compacts, and prints the sizes before and after.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let dir = args.folder.path();
    let mut progress = Progress::new(json);
    let compacted = compact_tiered(dir, TIERS, |files| {
        progress.show(|| format!("{} left", number(files as u64, "file")));
    });
    progress.clear();
    let compacted = compacted.with_context(|| format!("cannot compact {}", dir.display()))?;

    if json {
        return output::json(&json!({
            "dir": dir,
            "bytes_before": compacted.before,
            "bytes_after": compacted.after,
            "files_before": compacted.files_before,
            "files_after": compacted.files_after,
        }));
    }
    output::say(&format!(
        "{}: {} in {}; before {} in {}",
        dir.display(),
        bytes(compacted.after),
        number(compacted.files_after as u64, "file"),
        bytes(compacted.before),
        number(compacted.files_before as u64, "file"),
    ));
    Ok(())
}
