//! The side of `tidewire import`: hands files to the "writer", the `serve` or `record` process that
//! has the recording open. Each file takes one connection, on which the writer leads the exchange.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::net::Shutdown;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use tidewire_edge::base::{control, stdio};
use tidewire_files::rows::{Kind, Rejects};

use super::job::{FileOutcome, ImportOptions, PartOutcome, causes_of, error_of};
use super::protocol::{self, FileIdentity, Reply, Request, STOPPED};
use crate::kinds::shared::rules;

/// A `serve` or `record` of this machine, and what to ask of it.
pub struct RunningWriter {
    dir: PathBuf,
    options: ImportOptions,
    /// The content of `--rules`, or null. The writer refuses the import if its own rules differ.
    rules: serde_json::Value,
    /// How many errors the writer's rules have found during the imports.
    pub rule_failures: u64,
}

impl RunningWriter {
    /// Returns `None` if no process takes imports for this recording.
    pub fn find(
        dir: &Path,
        options: &ImportOptions,
        rules_file: Option<&PathBuf>,
    ) -> anyhow::Result<Option<Self>> {
        if connect(dir).is_err() {
            return Ok(None);
        }

        // The writer has another working folder and another standard input.
        let mut options = options.clone();
        for path in &mut options.types {
            ensure!(
                !stdio::is_input(path),
                "the running recorder reads --types by itself, so it cannot be `-`: give a path"
            );
            *path = std::path::absolute(&*path)?;
        }
        let rules = rules::export(rules_file)?;
        Ok(Some(Self { dir: dir.to_owned(), options, rules, rule_failures: 0 }))
    }

    /// Imports one file. An error, unlike a failed part of the outcome, would repeat with the next
    /// file.
    pub fn import(
        &mut self,
        path: &Path,
        rejects: Option<&mut Rejects>,
        progress: &mut dyn FnMut(&str, u64),
    ) -> anyhow::Result<FileOutcome> {
        let file = match open(path) {
            Ok(file) => file,
            Err(error) => return Ok(unreadable(path, &error)),
        };
        let metadata = file.metadata()?;
        let request = Request {
            path: std::path::absolute(path)?.into(),
            name: path.into(),
            identity: FileIdentity::of(&metadata),
            bytes: metadata.is_file().then_some(metadata.len()),
            options: self.options.clone(),
            rules: self.rules.clone(),
            wants_rejects: rejects.is_some(),
        };

        let stream = connect(&self.dir).context(STOPPED)?;
        let mut replies = BufReader::new(&stream);
        loop {
            match protocol::receive(&mut replies).map_err(|_| anyhow!(STOPPED))? {
                Reply::Ready => control::send(&stream, &request)?,
                Reply::SendContent => {
                    // If this fails, the writer's next reply says why.
                    let _ = io::copy(&mut (&file).take(metadata.len()), &mut &stream);
                    let _ = stream.shutdown(Shutdown::Write);
                }
                Reply::Progress { unit, count } => progress(&unit, count),
                Reply::Failed { causes } => return Err(error_of(causes)),
                Reply::Done { outcome, rule_failures } => {
                    self.rule_failures += rule_failures;
                    if let Some(rejects) = rejects {
                        // The rest of the stream is the rejected rows.
                        rejects.append(replies)?;
                    }
                    return Ok(outcome);
                }
            }
        }
    }
}

fn connect(dir: &Path) -> io::Result<UnixStream> {
    let folder = dir.metadata()?;
    let stream = UnixStream::connect_addr(&protocol::address(&folder)?)?;
    let user = protocol::peer_user(&stream)?;
    // A stranger who has taken the socket's name must not get the data.
    if !protocol::is_root_or_own(user) && user != folder.uid() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    Ok(stream)
}

fn open(path: &Path) -> anyhow::Result<File> {
    // This refuses pipes and foreign formats in the words of an import without a recorder.
    Kind::of(path)?;
    File::open(path).with_context(|| format!("cannot open {}", path.display()))
}

/// The outcome for a file that cannot be opened. It does not keep other files from being imported.
fn unreadable(path: &Path, error: &anyhow::Error) -> FileOutcome {
    let failure = PartOutcome::Failed { causes: causes_of(error), is_fatal: false };
    FileOutcome { parts: vec![(path.display().to_string(), failure)], skipped: Vec::new() }
}
