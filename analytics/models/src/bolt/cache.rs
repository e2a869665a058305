//! The names of pretrained models on the Hugging Face hub, and the folders that hold downloaded
//! ones.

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
    /// The text is neither.
    pub fn parse(text: &str) -> Result<Self, BoltError> {
        let size = text.strip_prefix("chronos-bolt-");
        let is_short_name = matches!(size, Some("tiny" | "mini" | "small" | "base"));
        let parts = if is_short_name { Some(("amazon", text)) } else { text.split_once('/') };
        match parts {
            Some((owner, model)) if is_safe(owner) && is_safe(model) => {
                Ok(Self { owner: owner.into(), model: model.into() })
            }
            _ => Err(BoltError::BadName(text.into())),
        }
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

/// Whether a part of a name can stand in a path and a URL. The rule for its start excludes `..`.
fn is_safe(part: &str) -> bool {
    part.starts_with(|c: char| c.is_ascii_alphanumeric())
        && part.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

/// The folders in which models are looked up by name.
#[derive(Clone, Debug, Default)]
pub struct Cache {
    /// Tidewire's cache, with a folder `OWNER/NAME` for each model.
    pub own: Option<PathBuf>,
    /// The cache of Hugging Face's clients. It is only read.
    pub hugging_face: Option<PathBuf>,
}

impl Cache {
    /// The caches that `XDG_CACHE_HOME`, `HOME`, `HF_HUB_CACHE` and `HF_HOME` name.
    pub fn of_user() -> Self {
        let root = match env_path("XDG_CACHE_HOME") {
            Some(root) if root.is_absolute() => Some(root),
            _ => env_path("HOME").map(|home| home.join(".cache")),
        };
        Self {
            own: root.as_ref().map(|root| root.join("tidewire/models")),
            hugging_face: hugging_face_cache(root.as_deref()),
        }
    }

    /// The folder of a model, if a cache has both of its files.
    pub fn find(&self, name: &Name) -> Option<PathBuf> {
        if let Some(dir) = self.own_folder(name)
            && is_complete(&dir)
        {
            return Some(dir);
        }
        let dir = snapshot(self.hugging_face.as_ref()?, name)?;
        is_complete(&dir).then_some(dir)
    }

    pub(super) fn own_folder(&self, name: &Name) -> Option<PathBuf> {
        Some(self.own.as_ref()?.join(&name.owner).join(&name.model))
    }
}

/// An empty variable counts as unset.
fn env_path(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

fn hugging_face_cache(cache_root: Option<&Path>) -> Option<PathBuf> {
    if let Some(cache) = env_path("HF_HUB_CACHE") {
        return Some(cache);
    }
    let home = match env_path("HF_HOME") {
        Some(home) => home,
        None => cache_root?.join("huggingface"),
    };
    Some(home.join("hub"))
}

fn is_complete(dir: &Path) -> bool {
    dir.join(CONFIG).is_file() && dir.join(WEIGHTS).is_file()
}

/// The snapshot of the main branch in a Hugging Face cache.
fn snapshot(cache: &Path, name: &Name) -> Option<PathBuf> {
    let repository = cache.join(format!("models--{}--{}", name.owner, name.model));
    let commit = std::fs::read_to_string(repository.join("refs/main")).ok()?;
    Some(repository.join("snapshots").join(commit.trim()))
}
