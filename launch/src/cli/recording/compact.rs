//! `tidewire compact`: makes a recording as small as it gets.

use std::path::PathBuf;

use anyhow::Context;
use serde_json::json;
use tidewire_store::tables::compact;

use crate::base::output::{self, bytes, number};
use crate::base::progress::Progress;

/// `tidewire compact`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  tidewire compact run1\n\nWhile a recorder or a server writes, it does the same by itself, a little at a time."
)]
pub struct Args {
    /// Folder of the recording
    pub dir: PathBuf,
}

/// Does it, and tells the sizes before and after.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let mut line = Progress::new(json);
    let done = compact(&args.dir, |files| {
        line.show(|| format!("{} left", number(files as u64, "file")));
    });
    line.clear();
    let done = done.with_context(|| format!("cannot compact {}", args.dir.display()))?;
    if json {
        return output::json(&json!({
            "dir": args.dir,
            "bytes_before": done.before,
            "bytes_after": done.after,
            "files_before": done.files_before,
            "files_after": done.files_after,
        }));
    }
    output::say(&format!(
        "{}: {} in {}; before {} in {}",
        args.dir.display(),
        bytes(done.after),
        number(done.files_after as u64, "file"),
        bytes(done.before),
        number(done.files_before as u64, "file"),
    ));
    Ok(())
}
