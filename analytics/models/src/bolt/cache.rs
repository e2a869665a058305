//! Names of models, and where downloaded ones are.

use std::fmt;
use std::path::{Path, PathBuf};

use super::checkpoint::{CONFIG, WEIGHTS};
use super::error::BoltError;

/// `OWNER/NAME` on the hub. Both parts are safe as a file name and in a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    owner: String,
    model: String,
}

impl Name {
    /// Parses `OWNER/NAME`, or a short name such as `chronos-bolt-tiny`.
    ///
    /// # Errors
    /// It is neither.
    pub fn parse(text: &str) -> Result<Self, BoltError> {
        let is_valid = |part: &str| {
            part.starts_with(|c: char| c.is_ascii_alphanumeric())
                && part.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        };
        let size = text.strip_prefix("chronos-bolt-");
        let short = matches!(size, Some("tiny" | "mini" | "small" | "base"));
        let parts = if short { Some(("amazon", text)) } else { text.split_once('/') };
        let parts = parts.filter(|(owner, model)| is_valid(owner) && is_valid(model));
        let (owner, model) = parts.ok_or_else(|| BoltError::BadName(text.into()))?;
        Ok(Self { owner: owner.into(), model: model.into() })
    }

    /// The name without its owner.
    pub fn model(&self) -> &str {
        &self.model
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.owner, self.model)
    }
}

/// The folders in which models are looked up by name.
#[derive(Clone, Debug, Default)]
pub struct Cache {
    /// Tidewire's, with a folder `OWNER/NAME` for each model.
    pub own: Option<PathBuf>,
    /// That of Hugging Face's clients. It is only read.
    pub hugging_face: Option<PathBuf>,
}

impl Cache {
    /// The caches that `XDG_CACHE_HOME`, `HOME`, `HF_HUB_CACHE` and `HF_HOME` name.
    pub fn of_user() -> Self {
        let path = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
        let root = path("XDG_CACHE_HOME").filter(|it| it.is_absolute());
        let root = root.or_else(|| Some(path("HOME")?.join(".cache")));
        let home = path("HF_HOME").or_else(|| Some(root.as_ref()?.join("huggingface")));
        Self {
            own: root.map(|root| root.join("tidewire/models")),
            hugging_face: path("HF_HUB_CACHE").or_else(|| Some(home?.join("hub"))),
        }
    }

    /// The folder of a model, if a cache has both of its files.
    pub fn find(&self, name: &Name) -> Option<PathBuf> {
        let is_complete = |dir: &PathBuf| [CONFIG, WEIGHTS].iter().all(|it| dir.join(it).is_file());
        let theirs = || snapshot(self.hugging_face.as_ref()?, name).filter(is_complete);
        self.own_folder(name).filter(is_complete).or_else(theirs)
    }

    pub(super) fn own_folder(&self, name: &Name) -> Option<PathBuf> {
        Some(self.own.as_ref()?.join(&name.owner).join(&name.model))
    }
}

/// The snapshot of the main branch in a Hugging Face cache.
fn snapshot(cache: &Path, name: &Name) -> Option<PathBuf> {
    let repository = cache.join(format!("models--{}--{}", name.owner, name.model));
    let commit = std::fs::read_to_string(repository.join("refs/main")).ok()?;
    Some(repository.join("snapshots").join(commit.trim()))
}
