//! Prepares a node to run on another host: maps its paths, and copies its input files there.
//!
//! The launcher [packs](Folders::pack) the files into the request that starts the node, and the
//! other host [unpacks](unpack) them.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use tidewire_graph::ParamType;

use super::plan::Program;
use super::protocol::{StagedFile, Start};
use crate::base::NodeSpec;
use crate::kinds;
use crate::kinds::kind::NodeKind;

// The files of one node travel in a single message, which these limits keep small.
const MAX_BYTES: u64 = 64 << 20;
const MAX_FILES: usize = 10_000;
const MAX_DEPTH: usize = 16;

/// These parameters name what a node writes, and point into the run's folder by default.
const OUTPUT_PARAMS: [&str; 2] = ["dir", "state"];

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Folders {
    /// The folder that holds the launch file.
    pub launch: PathBuf,
    /// The run's folder, for recordings and logs.
    pub output: PathBuf,
    /// The run's folder on other hosts, relative to the folder of their agent.
    pub remote: PathBuf,
}

impl Folders {
    /// Maps a path in the run's folder to another host. Other paths are unchanged.
    pub fn remote(&self, path: &Path) -> PathBuf {
        match path.strip_prefix(&self.output) {
            Ok(relative) => self.remote.join(relative),
            Err(_) => path.to_owned(),
        }
    }

    /// The folder with the logs of all nodes.
    pub fn logs(&self) -> PathBuf {
        self.output.join("logs")
    }

    /// Adapts a start request to another host. It includes the node's input files, except those
    /// with an absolute path outside the launch file's folder.
    pub fn pack(&self, start: &mut Start) -> anyhow::Result<()> {
        let Program::Builtin(spec) = &mut start.program else { return Ok(()) };
        let mut staging = FileStaging {
            launch_dir: &self.launch,
            remote_dir: self.remote.join("files").join(start.node.replace('/', "-")),
            files: Vec::new(),
            bytes: 0,
        };

        self.map_params(spec, &mut staging)?;
        for path in &mut spec.types {
            *path = staging.stage(path)?;
        }
        // The QoS is `FILE.xml[::PROFILE]`, or a shipped profile, which needs no file.
        if let Some(qos) = &mut spec.qos
            && let Some(extension_start) = qos.find(".xml")
        {
            let (file, profile) = qos.split_at(extension_start + ".xml".len());
            *qos = format!("{}{profile}", staging.stage(file.as_ref())?.display());
        }
        if let Some(bus) = &mut start.bus {
            bus.qos.clone_from(&spec.qos);
        }

        start.files = staging.files;
        Ok(())
    }

    /// Replaces the paths among a node's parameters with those on the other host.
    fn map_params(&self, spec: &mut NodeSpec, staging: &mut FileStaging) -> anyhow::Result<()> {
        let Some(params) = spec.params.as_object_mut() else { return Ok(()) };
        let kind = kinds::find(&spec.kind).map(NodeKind::schema);
        for (name, value) in params {
            let ty = kind.as_ref().and_then(|kind| kind.param(name)).map(|param| param.ty);
            let is_input =
                matches!(ty, Some(ParamType::InputFile | ParamType::List(ParamType::InputFile)));
            let items = match value {
                Value::Array(items) => &mut items[..],
                single => std::slice::from_mut(single),
            };
            for item in items {
                let Some(path) = item.as_str().map(Path::new) else { continue };
                if is_input {
                    *item = staging.stage(path)?.display().to_string().into();
                } else if OUTPUT_PARAMS.contains(&name.as_str()) {
                    *item = self.remote(path).display().to_string().into();
                }
            }
        }
        Ok(())
    }
}

/// Collects the input files of one node.
struct FileStaging<'a> {
    launch_dir: &'a Path,
    /// Where the copies go on the other host.
    remote_dir: PathBuf,
    files: Vec<StagedFile>,
    bytes: u64,
}

impl FileStaging<'_> {
    /// Adds a file or folder, and returns its path on the other host. A path that is not copied is
    /// expected to exist there.
    fn stage(&mut self, path: &Path) -> anyhow::Result<PathBuf> {
        let is_outside_launch_dir = path.is_absolute() && !path.starts_with(self.launch_dir);
        if is_outside_launch_dir || !path.exists() {
            return Ok(path.to_owned());
        }

        // Each input gets a numbered folder, so that it can keep its name without a collision.
        let numbered_dir = self.remote_dir.join(self.files.len().to_string());
        let target = numbered_dir.join(path.file_name().unwrap_or("folder".as_ref()));
        let remedy = "put it onto that host, and name it by its absolute path there";
        self.add(path, target.clone(), 0)
            .with_context(|| format!("{} cannot be copied; {remedy}", path.display()))?;
        Ok(target)
    }

    fn add(&mut self, path: &Path, target: PathBuf, depth: usize) -> anyhow::Result<()> {
        ensure!(target.to_str().is_some(), "the name of {} is not UTF-8", path.display());
        let metadata = fs::metadata(path)?;
        self.bytes += if metadata.is_file() { metadata.len() } else { 0 };
        ensure!(
            self.bytes <= MAX_BYTES && self.files.len() < MAX_FILES && depth < MAX_DEPTH,
            "a node's files are limited to 64 MiB in 10,000 files"
        );

        if metadata.is_file() {
            self.files.push((target, Some(STANDARD.encode(fs::read(path)?))));
        } else if metadata.is_dir() {
            self.files.push((target.clone(), None));
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                self.add(&entry.path(), target.join(entry.file_name()), depth + 1)?;
            }
        }
        Ok(())
    }
}

/// Writes the files, readable only by this user, since keys may be among them.
pub fn unpack(files: &[StagedFile]) -> anyhow::Result<()> {
    for (path, content) in files {
        unpack_one(path, content.as_deref())
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

fn unpack_one(path: &Path, base64: Option<&str>) -> anyhow::Result<()> {
    let create_private_dir = |dir| DirBuilder::new().recursive(true).mode(0o700).create(dir);
    match base64 {
        Some(base64) => {
            create_private_dir(path.parent().unwrap_or(path))?;
            fs::write(path, STANDARD.decode(base64)?)?;
        }
        None => create_private_dir(path)?,
    }
    Ok(())
}
