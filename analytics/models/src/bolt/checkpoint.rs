//! Reads and writes the files of a Chronos-Bolt model.
//!
//! A *checkpoint* is a folder with `config.json` and `model.safetensors`, as on the Hugging Face
//! hub. It is not a `.twm` file, which holds an anomaly detector.

use std::path::{Path, PathBuf};
use std::{fmt, fs};

use serde::Serialize;
use tidewire_log::files::{OsFiles, if_exists, make_root, replace_via};

use super::cache::{Cache, Name};
use super::config::BoltConfig;
use super::error::BoltError;
use super::safetensors::Safetensors;

pub(super) const CONFIG: &str = "config.json";
pub(super) const WEIGHTS: &str = "model.safetensors";

/// The key in the weights' metadata under which fine-tuning leaves its report.
pub(super) const REPORT_KEY: &str = "tidewire.fine_tuned";

/// The files of a model, in memory.
#[derive(Clone)]
pub struct Checkpoint {
    pub(super) name: String,
    pub(super) dir: PathBuf,
    pub(super) config: BoltConfig,
    /// The file is saved as it was read, because other programs need keys that [`BoltConfig`]
    /// lacks.
    pub(super) config_text: Vec<u8>,
    pub(super) tensors: Safetensors,
}

/// What `tidewire model show` prints. The fields' names are keys of the JSON output.
#[derive(Clone, Debug, Serialize)]
pub struct Description {
    pub id: String,
    pub kind: &'static str,
    pub parameters: usize,
    /// The most steps of history that it reads.
    pub context: usize,
    /// The steps of one forward pass.
    pub horizon: usize,
    /// The [`TuneReport`](super::TuneReport), if it was fine-tuned.
    pub fine_tuned: Option<serde_json::Value>,
}

impl Checkpoint {
    /// Reads a folder or, if there is none, the cached model of that name. It never downloads.
    ///
    /// # Errors
    /// There is no such model, or its files are damaged or of another architecture.
    pub fn open(name_or_dir: impl AsRef<Path>) -> Result<Self, BoltError> {
        let path = name_or_dir.as_ref();
        if path.is_dir() {
            let absolute = std::path::absolute(path).map_err(BoltError::io(path))?;
            let name = absolute.file_name().unwrap_or(path.as_os_str()).to_string_lossy();
            return Self::read(&name, path);
        }

        let text = path.to_string_lossy();
        let name = match Name::parse(&text) {
            Ok(name) if !path.exists() => name,
            _ => return Err(BoltError::NotFound(text.into())),
        };
        let dir = Cache::of_user().find(&name).ok_or_else(|| BoltError::NotPulled(text.into()))?;
        Self::read(name.model(), &dir)
    }

    /// Whether [`open`](Self::open) is meant by this argument, rather than a `.twm` file.
    pub fn is_meant_by(path: &Path) -> bool {
        // A misspelt name counts too, because the error of `open` then lists the right ones.
        let is_name = path
            .to_str()
            .is_some_and(|text| text.starts_with("chronos") || Name::parse(text).is_ok());
        let is_twm =
            path.extension().is_some_and(|extension| extension == "twm" || extension == "previous");
        let is_checkpoint_file = path.ends_with(CONFIG) || path.ends_with(WEIGHTS);
        path.is_dir() || is_checkpoint_file || (is_name && !is_twm && !path.exists())
    }

    /// Whether a folder holds a model already.
    ///
    /// # Errors
    /// [`save`](Self::save) would overwrite something that is not a Chronos-Bolt model.
    pub fn is_in(dir: &Path) -> Result<bool, BoltError> {
        let path = dir.join(CONFIG);
        let Some(text) = if_exists(fs::read(&path)).map_err(BoltError::io(dir))? else {
            return Ok(false);
        };
        parse_config(&text, &path.display())?;
        Ok(dir.join(WEIGHTS).is_file())
    }

    pub(super) fn read(name: &str, dir: &Path) -> Result<Self, BoltError> {
        // The configuration is checked first, because the weights of another model may be huge.
        let config_text = read_file(dir, CONFIG)?;
        let config = parse_config(&config_text, &dir.join(CONFIG).display())?;

        let weights = read_file(dir, WEIGHTS)?;
        let tensors = Safetensors::parse(weights).map_err(|error| damaged(dir, error))?;
        Ok(Self { name: name.into(), dir: dir.into(), config, config_text, tensors })
    }

    /// Writes both files into `dir`, each atomically, and returns their size.
    ///
    /// # Errors
    /// The folder or a file cannot be written.
    pub fn save(&self, dir: &Path) -> Result<u64, BoltError> {
        make_root(&OsFiles, dir).map_err(BoltError::io(dir))?;
        let files = [(WEIGHTS, self.tensors.bytes()), (CONFIG, &self.config_text)];
        for (file, bytes) in files {
            let path = dir.join(file);
            let temp = dir.join(format!("{file}.{}.tmp", std::process::id()));
            if let Err(error) = replace_via(&OsFiles, &path, &temp, bytes) {
                let _ = fs::remove_file(temp);
                return Err(BoltError::io(&path)(error));
            }
        }
        Ok(files.iter().map(|(_, bytes)| bytes.len() as u64).sum())
    }

    /// The folder that it was read from.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The model's name and sizes.
    pub fn describe(&self) -> Description {
        let report = self.tensors.metadata(REPORT_KEY);
        Description {
            id: self.name.clone(),
            kind: "chronos-bolt",
            parameters: self.tensors.count(),
            context: self.config.chronos.context_length,
            horizon: self.config.chronos.prediction_length,
            fine_tuned: report.and_then(|text| serde_json::from_str(text).ok()),
        }
    }

    /// The values of the tensor `name`, which must have this shape and be finite.
    pub(super) fn values(&self, name: &str, shape: &[usize]) -> Result<Vec<f32>, BoltError> {
        self.tensors.values(name, shape).map_err(|what| damaged(&self.dir, what))
    }
}

impl fmt::Debug for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Checkpoint").field("dir", &self.dir).finish_non_exhaustive()
    }
}

fn read_file(dir: &Path, file: &'static str) -> Result<Vec<u8>, BoltError> {
    let path = dir.join(file);
    let bytes = if_exists(fs::read(&path)).map_err(BoltError::io(&path))?;
    bytes.ok_or_else(|| BoltError::MissingFile { dir: dir.to_owned(), file })
}

/// `place` is the path or URL that an error names.
pub(super) fn parse_config(text: &[u8], place: &dyn fmt::Display) -> Result<BoltConfig, BoltError> {
    BoltConfig::parse(text).map_err(|error| BoltError::Unsupported {
        place: place.to_string(),
        what: error.to_string(),
    })
}

/// The error for unusable weights in the folder `dir`.
pub(super) fn damaged(dir: &Path, what: impl ToString) -> BoltError {
    BoltError::Damaged { place: dir.join(WEIGHTS).display().to_string(), what: what.to_string() }
}
