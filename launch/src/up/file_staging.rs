//! Maps the paths of a node on another host, and copies its input files there.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use tidewire_graph::ParamType;

use super::plan::Program;
use super::protocol::Start;
use crate::kinds;

/// Limits of one node's files: bytes, number, and depth of folders.
const MAX_BYTES: u64 = 64 << 20;
const MAX_FILES: usize = 10_000;
const MAX_DEPTH: usize = 16;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Folders {
    /// Of the launch file.
    pub launch: PathBuf,
    /// Of recordings and logs.
    pub output: PathBuf,
    /// The same on other hosts, relative to the folder of their agent.
    pub remote: PathBuf,
}

impl Folders {
    /// Maps a path in the run's folder to another host. Other paths are unchanged.
    pub fn remote(&self, path: &Path) -> PathBuf {
        path.strip_prefix(&self.output)
            .map_or_else(|_| path.to_owned(), |rest| self.remote.join(rest))
    }

    /// Adapts a start request to another host. It includes the node's input files, except those with an absolute path outside the launch
    /// file's folder.
    pub fn pack(&self, start: &mut Start) -> anyhow::Result<()> {
        let Program::Builtin(spec) = &mut start.program else { return Ok(()) };
        let to = self.remote.join("files").join(start.node.replace('/', "-"));
        let mut staging = Staging { launch: &self.launch, to, files: Vec::new(), bytes: 0 };
        let kind = kinds::SCHEMAS.iter().find(|kind| kind.name == spec.kind);
        for (name, value) in spec.params.as_object_mut().into_iter().flatten() {
            let ty = kind.and_then(|kind| kind.param(name)).map(|param| param.ty);
            let is_read =
                matches!(ty, Some(ParamType::InputFile | ParamType::List(ParamType::InputFile)));
            let values = match value {
                Value::Array(all) => &mut all[..],
                one => std::slice::from_mut(one),
            };
            for value in values {
                let Some(path) = value.as_str().map(Path::new) else { continue };
                if is_read {
                    *value = staging.take(path)?.display().to_string().into();
                } else if ["dir", "state"].contains(&name.as_str()) {
                    *value = self.remote(path).display().to_string().into();
                }
            }
        }
        for path in &mut spec.types {
            *path = staging.take(path)?;
        }
        if let Some(qos) = &mut spec.qos
            && let Some(at) = qos.find(".xml")
        {
            let (file, profile) = qos.split_at(at + ".xml".len());
            *qos = format!("{}{profile}", staging.take(file.as_ref())?.display());
        }
        start.bus.iter_mut().for_each(|bus| bus.qos.clone_from(&spec.qos));
        start.files = staging.files;
        Ok(())
    }
}

struct Staging<'a> {
    launch: &'a Path,
    to: PathBuf,
    files: Vec<(PathBuf, Option<String>)>,
    bytes: u64,
}

impl Staging<'_> {
    /// Adds a file or folder, and returns its path on the other host.
    fn take(&mut self, path: &Path) -> anyhow::Result<PathBuf> {
        if path.is_absolute() && !path.starts_with(self.launch) || !path.exists() {
            return Ok(path.to_owned());
        }
        let to = self
            .to
            .join(self.files.len().to_string())
            .join(path.file_name().unwrap_or("folder".as_ref()));
        let remedy = "put it onto that host, and name it by its absolute path there";
        self.add(path, to.clone(), 0)
            .with_context(|| format!("{} cannot be copied; {remedy}", path.display()))?;
        Ok(to)
    }

    fn add(&mut self, path: &Path, to: PathBuf, depth: usize) -> anyhow::Result<()> {
        ensure!(to.to_str().is_some(), "the name of {} is not UTF-8", path.display());
        let file = fs::metadata(path)?;
        self.bytes += if file.is_file() { file.len() } else { 0 };
        ensure!(
            self.bytes <= MAX_BYTES && self.files.len() < MAX_FILES && depth < MAX_DEPTH,
            "a node's files are limited to 64 MiB in 10,000 files"
        );
        if file.is_file() {
            self.files.push((to, Some(STANDARD.encode(fs::read(path)?))));
        } else if file.is_dir() {
            self.files.push((to.clone(), None));
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                self.add(&entry.path(), to.join(entry.file_name()), depth + 1)?;
            }
        }
        Ok(())
    }
}

/// Writes the files, readable only by this user, since keys may be among them.
pub fn unpack(files: &[(PathBuf, Option<String>)]) -> anyhow::Result<()> {
    files.iter().try_for_each(|(path, content)| {
        let write = || {
            let dir = path.parent().filter(|_| content.is_some()).unwrap_or(path);
            DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
            content
                .iter()
                .try_for_each(|content| anyhow::Ok(fs::write(path, STANDARD.decode(content)?)?))
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    })
}
