//! `tidewire compact`: a full compaction of a recording.

use anyhow::Context;
use serde_json::json;
use tidewire_store::tables::compact;

use crate::base::Progress;
use crate::base::output::{self, bytes, number};
use crate::cli::folder::Folder;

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
    let mut line = Progress::new(json);
    let done = compact(dir, |files| {
        line.show(|| format!("{} left", number(files as u64, "file")));
    });
    line.clear();
    let done = done.with_context(|| format!("cannot compact {}", dir.display()))?;
    if json {
        return output::json(&json!({
            "dir": dir,
            "bytes_before": done.before,
            "bytes_after": done.after,
            "files_before": done.files_before,
            "files_after": done.files_after,
        }));
    }
    output::say(&format!(
        "{}: {} in {}; before {} in {}",
        dir.display(),
        bytes(done.after),
        number(done.files_after as u64, "file"),
        bytes(done.before),
        number(done.files_before as u64, "file"),
    ));
    Ok(())
}
