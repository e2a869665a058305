//! Errors of pretrained models.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

const KNOWN: &str = "chronos-bolt-tiny, chronos-bolt-mini, chronos-bolt-small, chronos-bolt-base";

/// Why a pretrained model cannot be found, downloaded, loaded or fine-tuned.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BoltError {
    /// The text is not the name of a model.
    #[error("`{0}` is not the name of a pretrained model: give OWNER/NAME, or one of {KNOWN}")]
    BadName(String),
    /// The text is neither a folder nor a name.
    #[error(
        "`{0}` is neither a folder nor the name of a pretrained model: give a folder with \
         config.json and model.safetensors, OWNER/NAME, or one of {KNOWN}"
    )]
    NotFound(String),
    /// The model is in no cache.
    #[error(
        "there is no folder `{0}`, and no model of that name has been downloaded: \
         run `tidewire model pull {0}`, or give the model's folder"
    )]
    NotPulled(String),
    /// A folder lacks one of the two files.
    #[error("{} has no {file}: a pretrained model is a folder with config.json and model.safetensors", dir.display())]
    MissingFile { dir: PathBuf, file: &'static str },
    /// A file could not be read or written.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// The configuration is that of another architecture, or invalid.
    #[error("{place}: {what}; Tidewire runs Chronos-Bolt models, such as chronos-bolt-tiny")]
    Unsupported { place: String, what: String },
    /// The weights are damaged, or do not match the configuration.
    #[error("{place}: {what}; pull, copy or train the model again")]
    Damaged { place: String, what: String },
    /// The hub cannot be reached, or refuses.
    #[error("cannot download {url}: {what}")]
    Download { url: String, what: String },
    /// No series is long enough to hold rows back.
    #[error(
        "too little history to fine-tune: a series needs {needed} steps with varying values, from \
         its start to its end, and the longest has {longest}: record for longer, or choose a shorter step"
    )]
    TooLittleData { longest: usize, needed: usize },
    /// The tensor library failed.
    #[error("tensor computation failed: {0}")]
    Tensor(String),
}

impl BoltError {
    pub(super) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::Io { path: path.to_owned(), source }
    }
}
