//! The quarantine folder, which keeps damaged files as they were, with a list of the losses.
//!
//! Each repair that finds damage gets a numbered folder. A list without its ending shows that the
//! repair was interrupted. The next one then continues in that folder and reports its losses too,
//! since it cannot find what has been repaired already.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::Damage;
use crate::base::StoreError;
use crate::files::{OsFiles, sync_names};

/// The folder of a recording in which each repair creates a numbered one.
pub const ASIDE: &str = "damaged";

/// The list of losses, with one JSON object per line. An empty line ends it.
const LIST: &str = "lost.jsonl";

pub struct Quarantine {
    recording: PathBuf,
    /// The folder of this repair. It is `None` until there is something to keep.
    dir: Option<PathBuf>,
    /// The number for a new folder.
    number: u64,
    /// What an interrupted repair has written to the list.
    noted: Vec<Damage>,
}

impl Quarantine {
    /// Resumes the folder of an interrupted repair, if there is one.
    pub fn open(recording: &Path) -> Result<Self, StoreError> {
        let root = recording.join(ASIDE);
        let folders = fs::read_dir(&root).into_iter().flatten().flatten();
        let numbers = folders.filter_map(|entry| entry.file_name().to_str()?.parse::<u64>().ok());
        let last_number = numbers.max().unwrap_or_default();
        let mut quarantine = Self {
            recording: recording.to_owned(),
            dir: None,
            number: last_number + 1,
            noted: Vec::new(),
        };

        let last_dir = root.join(last_number.to_string());
        if last_dir.is_dir() {
            let list = fs::read_to_string(last_dir.join(LIST)).unwrap_or_default();
            let is_finished = list.ends_with("\n\n");
            if !is_finished {
                quarantine.noted =
                    list.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
                quarantine.dir = Some(last_dir);
            }
        }
        Ok(quarantine)
    }

    /// Whether neither this repair nor an interrupted one has found damage.
    pub fn is_empty(&self) -> bool {
        self.dir.is_none()
    }

    /// Saves the current contents of a file, unless it was saved before.
    pub fn keep(&mut self, file: &Path) -> Result<(), StoreError> {
        let number = self.number;
        let dir =
            self.dir.get_or_insert_with(|| self.recording.join(ASIDE).join(number.to_string()));
        let saved = dir.join(file.strip_prefix(&self.recording).unwrap_or(file));
        let parent = saved.parent().unwrap_or(dir);
        fs::create_dir_all(parent).map_err(StoreError::io(parent, "create"))?;
        if saved.exists() || !file.exists() {
            return Ok(());
        }

        // A data file is immutable, so a hard link is enough. Other files are copied.
        let is_data_file = file.extension().is_some_and(|kind| kind == "twp" || kind == "tws");
        let is_linked = is_data_file && fs::hard_link(file, &saved).is_ok();
        if !is_linked {
            copy_atomically(file, &saved).map_err(StoreError::io(&saved, "write"))?;
        }
        sync_names(&OsFiles, &self.recording, &saved).map_err(StoreError::io(&saved, "sync"))
    }

    /// Records losses durably.
    pub fn note(&mut self, damage: &[Damage]) -> Result<(), StoreError> {
        let new: Vec<&Damage> = damage.iter().filter(|loss| !self.noted.contains(loss)).collect();
        if new.is_empty() {
            return Ok(());
        }
        let lines: Vec<String> =
            new.iter().filter_map(|loss| serde_json::to_string(loss).ok()).collect();
        self.append_line(&lines.join("\n"))
    }

    /// What an interrupted repair has noted, and this one has not found again.
    pub fn earlier(&self, found: &[Damage]) -> Vec<Damage> {
        self.noted.iter().filter(|loss| !found.contains(loss)).cloned().collect()
    }

    /// Ends the list and returns its folder.
    pub fn finish(mut self) -> Result<PathBuf, StoreError> {
        self.append_line("")?;
        Ok(self.dir.unwrap_or(self.recording))
    }

    fn append_line(&mut self, text: &str) -> Result<(), StoreError> {
        let Some(dir) = &self.dir else { return Ok(()) };
        let path = dir.join(LIST);
        let append = || -> io::Result<()> {
            let mut file = OpenOptions::new().append(true).create(true).open(&path)?;
            // With a single write, a crash can at worst cut a line short.
            file.write_all(format!("{text}\n").as_bytes())?;
            file.sync_all()?;
            sync_names(&OsFiles, &self.recording, &path)
        };
        append().map_err(StoreError::io(&path, "write"))
    }
}

fn copy_atomically(from: &Path, to: &Path) -> io::Result<()> {
    let temporary = to.with_extension("tmp");
    fs::copy(from, &temporary)?;
    File::open(&temporary)?.sync_all()?;
    fs::rename(&temporary, to)
}
