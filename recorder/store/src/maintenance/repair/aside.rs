//! The quarantine folder: keeps damaged files as they were, with a list of the losses.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::Damage;
use crate::base::StoreError;
use crate::files::{OsFiles, sync_names};

/// Folder inside a recording: each repair has a numbered one in it.
pub const ASIDE: &str = "damaged";

/// What was lost, one object in a line. An empty line ends it.
const LIST: &str = "lost.jsonl";

pub struct Quarantine {
    recording: PathBuf,
    /// `None` until there is something to keep.
    dir: Option<PathBuf>,
    number: u64,
    noted: Vec<Damage>,
}

impl Quarantine {
    /// Resumes the folder of an interrupted repair, if there is one.
    pub fn open(recording: &Path) -> Result<Self, StoreError> {
        let all = recording.join(ASIDE);
        let numbers = fs::read_dir(&all).into_iter().flatten().flatten();
        let numbers = numbers.filter_map(|entry| entry.file_name().to_str()?.parse::<u64>().ok());
        let mut new = Self {
            recording: recording.to_owned(),
            dir: None,
            number: numbers.max().unwrap_or_default() + 1,
            noted: Vec::new(),
        };
        let last = all.join((new.number - 1).to_string());
        if last.is_dir() {
            let list = fs::read_to_string(last.join(LIST)).unwrap_or_default();
            if !list.ends_with("\n\n") {
                new.noted = list.lines().filter_map(|it| serde_json::from_str(it).ok()).collect();
                new.dir = Some(last);
            }
        }
        Ok(new)
    }

    pub fn dir(&self) -> Option<&Path> {
        self.dir.as_deref()
    }

    /// Saves the current contents of a file, unless it was saved before.
    pub fn keep(&mut self, file: &Path) -> Result<(), StoreError> {
        let number = self.number;
        let dir =
            self.dir.get_or_insert_with(|| self.recording.join(ASIDE).join(number.to_string()));
        let to = dir.join(file.strip_prefix(&self.recording).unwrap_or(file));
        let parent = to.parent().unwrap_or(dir);
        fs::create_dir_all(parent).map_err(StoreError::io(parent, "create"))?;
        if to.exists() || !file.exists() {
            return Ok(());
        }
        // A data file is immutable, so a hard link is enough. Other files are copied.
        let is_fixed = file.extension().is_some_and(|kind| kind == "twp" || kind == "tws");
        if !is_fixed || fs::hard_link(file, &to).is_err() {
            let temporary = to.with_extension("tmp");
            let copied =
                fs::copy(file, &temporary).and_then(|_| File::open(&temporary)?.sync_all());
            copied
                .and_then(|()| fs::rename(&temporary, &to))
                .map_err(StoreError::io(&to, "write"))?;
        }
        sync_names(&OsFiles, &self.recording, &to).map_err(StoreError::io(&to, "sync"))
    }

    /// Records losses durably.
    pub fn note(&mut self, damage: &[Damage]) -> Result<(), StoreError> {
        let new: Vec<&Damage> = damage.iter().filter(|it| !self.noted.contains(it)).collect();
        if new.is_empty() {
            return Ok(());
        }
        let lines: Vec<String> =
            new.iter().filter_map(|it| serde_json::to_string(it).ok()).collect();
        self.write(&lines.join("\n"))
    }

    /// What an interrupted repair has noted, and this one has not found again.
    pub fn earlier(&self, now: &[Damage]) -> Vec<Damage> {
        self.noted.iter().filter(|it| !now.contains(it)).cloned().collect()
    }

    /// Ends the list and returns its folder.
    pub fn finish(mut self) -> Result<PathBuf, StoreError> {
        self.write("")?;
        Ok(self.dir.unwrap_or(self.recording))
    }

    fn write(&mut self, text: &str) -> Result<(), StoreError> {
        let Some(dir) = &self.dir else { return Ok(()) };
        let path = dir.join(LIST);
        let append = || -> io::Result<()> {
            let mut file = OpenOptions::new().append(true).create(true).open(&path)?;
            // One write, so that a crash leaves a line that is cut at most.
            file.write_all(format!("{text}\n").as_bytes())?;
            file.sync_all()?;
            sync_names(&OsFiles, &self.recording, &path)
        };
        append().map_err(StoreError::io(&path, "write"))
    }
}
