//! The option `-d`, for commands that also accept the recording as a positional argument.
//!
//! `tidewire info run1` is the older spelling of `tidewire info -d run1`. It is hidden from help.

use std::path::{Path, PathBuf};

#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub struct Folder {
    /// Folder of the recording
    #[arg(short, long, value_name = "DIR", required = true)]
    dir: Option<PathBuf>,
    #[arg(hide = true, value_name = "DIR", conflicts_with = "dir")]
    old_dir: Option<PathBuf>,
}

impl Folder {
    /// The folder, in whichever spelling the user gave it.
    pub fn path(&self) -> &Path {
        // The parser requires one of them.
        self.dir.as_deref().or(self.old_dir.as_deref()).unwrap_or(Path::new(""))
    }
}
