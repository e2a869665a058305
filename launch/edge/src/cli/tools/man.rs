//! `tidewire man`: the manual pages, made from what `--help` says.

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;

use crate::base::output;

#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  tidewire man ~/.local/share/man/man1 && man tidewire-record")]
pub struct Args {
    /// Folder, created if missing
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
}

/// Writes a page for the program, whose commands `root` has, and one for each command.
pub fn run(args: &Args, root: clap::Command, json: bool) -> anyhow::Result<()> {
    let folder = &args.folder;
    tidewire_log::output::create_dir_all(folder)
        .and_then(|()| clap_mangen::generate_to(root, folder))
        .and_then(|()| sync_pages(folder))
        .with_context(|| format!("cannot write manual pages to {}", folder.display()))?;
    if json {
        return output::json(&json!({ "folder": folder }));
    }
    output::say(&format!("manual pages are in {}", folder.display()));
    Ok(())
}

/// The generator does not say which files it has written, and the folder may have thousands of
/// others. So its whole file system is synced.
fn sync_pages(folder: &Path) -> std::io::Result<()> {
    Ok(rustix::fs::syncfs(std::fs::File::open(folder)?)?)
}
