//! Writes a file so that readers see either all of it or nothing. Exports use this.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Seek};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Mode, OFlags, linkat, open};
use tempfile::{Builder, TempPath};
use tidewire_log::output::sync_name;

const HIDDEN_PREFIX: &str = ".export-";

/// This is the mode of any new file, which the umask then narrows.
const DEFAULT_MODE: u32 = 0o666;

/// A file that gets its name atomically when it is complete. Until then it is anonymous, so a crash
/// leaves nothing.
///
/// ```
/// use std::io::Write;
/// use tidewire_files::Draft;
///
/// let dir = tempfile::tempdir()?;
/// let path = dir.path().join("tank.csv");
/// let draft = Draft::new(&path)?;
/// draft.file().write_all(b"time,level\n")?;
/// assert_eq!(std::fs::read_dir(&dir)?.count(), 0);
/// draft.finish()?;
/// assert_eq!(std::fs::read(&path)?, b"time,level\n");
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Debug)]
pub struct Draft {
    path: PathBuf,
    file: File,
    backing: DraftBacking,
}

/// Where the bytes of a draft are until it is finished.
#[derive(Debug)]
enum DraftBacking {
    /// The destination is a pipe or a device, which is written directly.
    Direct,
    /// The destination is this pipe or device, which gets a copy of the complete file.
    Copied(File),
    /// The file was opened with `O_TMPFILE` in the destination's folder.
    Anonymous,
    /// The file has a hidden name, because the system has no anonymous files.
    Hidden(TempPath),
}

impl Draft {
    /// Begins a file, with default permissions or those of the file that it replaces.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn new(path: &Path) -> io::Result<Self> {
        let existing = fs::metadata(path).ok();
        if existing.as_ref().is_some_and(|existing| !existing.is_file()) {
            let file = OpenOptions::new().write(true).open(path)?;
            return Ok(Self { path: path.to_owned(), file, backing: DraftBacking::Direct });
        }

        let (file, backing) = create_invisible(parent_folder(path))?;
        let draft = Self { path: path.to_owned(), file, backing };
        if let Some(existing) = existing {
            draft.file.set_permissions(existing.permissions())?;
        }
        Ok(draft)
    }

    /// Begins a file for a writer that goes back in it, which a pipe does not allow.
    pub(crate) fn seekable(path: &Path) -> io::Result<Self> {
        let mut draft = Self::new(path)?;
        if draft.file.stream_position().is_err() {
            let pipe = std::mem::replace(&mut draft.file, tempfile::tempfile()?);
            draft.backing = DraftBacking::Copied(pipe);
        }
        Ok(draft)
    }

    pub fn file(&self) -> &File {
        &self.file
    }

    /// Gives the file its name, and returns once both are on disk.
    ///
    /// # Errors
    /// An I/O error.
    pub fn finish(self) -> io::Result<()> {
        let Self { path, mut file, backing } = self;
        match backing {
            DraftBacking::Direct => {}
            DraftBacking::Copied(mut pipe) => {
                file.rewind()?;
                io::copy(&mut file, &mut pipe)?;
            }
            DraftBacking::Hidden(hidden) => {
                file.sync_all()?;
                hidden.persist(&path)?;
                sync_name(&path)?;
            }
            DraftBacking::Anonymous => {
                file.sync_all()?;
                link_anonymous(&file, &path)?;
                // Without a journal, a file system keeps the count of links only with the file.
                file.sync_all()?;
                sync_name(&path)?;
            }
        }
        Ok(())
    }
}

/// Creates an anonymous file in `dir` if possible, and otherwise a hidden one.
fn create_invisible(dir: &Path) -> io::Result<(File, DraftBacking)> {
    let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
    match open(dir, flags, Mode::from_raw_mode(DEFAULT_MODE)) {
        // Without `/proc`, `link_anonymous` could not name the file.
        Ok(file) if Path::new("/proc/self/fd").exists() => {
            Ok((File::from(file), DraftBacking::Anonymous))
        }
        _ => {
            let permissions = Permissions::from_mode(DEFAULT_MODE);
            let named =
                Builder::new().prefix(HIDDEN_PREFIX).permissions(permissions).tempfile_in(dir)?;
            let (file, hidden) = named.into_parts();
            Ok((file, DraftBacking::Hidden(hidden)))
        }
    }
}

/// Gives an anonymous file the name `path`, replacing any file of that name.
fn link_anonymous(file: &File, path: &Path) -> io::Result<()> {
    let descriptor_path = format!("/proc/self/fd/{}", file.as_raw_fd());
    let link = |to: &Path| linkat(CWD, &*descriptor_path, CWD, to, AtFlags::SYMLINK_FOLLOW);
    match link(path) {
        Err(rustix::io::Errno::EXIST) => {}
        linked => return Ok(linked?),
    }

    // The name exists, and only a named file can replace it atomically.
    let hidden =
        Builder::new().prefix(HIDDEN_PREFIX).make_in(parent_folder(path), |to| Ok(link(to)?))?;
    Ok(hidden.into_temp_path().persist(path)?)
}

fn parent_folder(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
