//! The option `-d`, for commands that also take the recording as an argument.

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
    pub fn path(&self) -> &Path {
        // The parser requires one of them.
        self.dir.as_deref().or(self.old_dir.as_deref()).unwrap_or(Path::new(""))
    }
}
