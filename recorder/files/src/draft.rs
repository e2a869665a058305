use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Mode, OFlags, linkat, open};
use tempfile::{Builder, TempPath};

/// A file that gets its name atomically when it is complete. Until then it is anonymous, so a crash leaves nothing.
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
    backing: Backing,
}

#[derive(Debug)]
enum Backing {
    /// A pipe or a device, which is written directly.
    Direct,
    /// A pipe or a device, which gets a copy of the complete file.
    Copied(File),
    Anonymous,
    /// The fallback where the file system has no anonymous files.
    Hidden(TempPath),
}

const HIDDEN_PREFIX: &str = ".export-";

impl Draft {
    /// Begins a file, with default permissions or those of the file that it replaces.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn new(path: &Path) -> io::Result<Self> {
        let draft = |file, backing| Self { path: path.to_owned(), file, backing };
        let there = fs::metadata(path).ok();
        if there.as_ref().is_some_and(|there| !there.is_file()) {
            return Ok(draft(OpenOptions::new().write(true).open(path)?, Backing::Direct));
        }
        let dir = folder(path);
        let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
        let draft = match open(dir, flags, Mode::from_raw_mode(0o666)) {
            Ok(file) if Path::new("/proc/self/fd").exists() => {
                draft(File::from(file), Backing::Anonymous)
            }
            _ => {
                let rights = std::os::unix::fs::PermissionsExt::from_mode(0o666);
                let file =
                    Builder::new().prefix(HIDDEN_PREFIX).permissions(rights).tempfile_in(dir)?;
                let (file, hidden) = file.into_parts();
                draft(file, Backing::Hidden(hidden))
            }
        };
        if let Some(there) = there {
            draft.file.set_permissions(there.permissions())?;
        }
        Ok(draft)
    }

    /// Begins a file for a writer that goes back in it, which a pipe does not allow.
    pub(crate) fn seekable(path: &Path) -> io::Result<Self> {
        let mut draft = Self::new(path)?;
        if draft.file.stream_position().is_err() {
            let pipe = std::mem::replace(&mut draft.file, tempfile::tempfile()?);
            draft.backing = Backing::Copied(pipe);
        }
        Ok(draft)
    }

    pub fn file(&self) -> &File {
        &self.file
    }

    /// Syncs the file, and gives it its name.
    ///
    /// # Errors
    /// An I/O error.
    pub fn finish(self) -> io::Result<()> {
        let Self { path, mut file, backing } = self;
        match backing {
            Backing::Direct => return Ok(()),
            Backing::Copied(mut pipe) => {
                file.rewind()?;
                return io::copy(&mut file, &mut pipe).map(drop);
            }
            Backing::Hidden(hidden) => {
                file.sync_all()?;
                return Ok(hidden.persist(path)?);
            }
            Backing::Anonymous => file.sync_all()?,
        }
        let own = format!("/proc/self/fd/{}", file.as_raw_fd());
        let link = |to: &Path| linkat(CWD, &*own, CWD, to, AtFlags::SYMLINK_FOLLOW);
        match link(&path) {
            Err(rustix::io::Errno::EXIST) => {}
            linked => return Ok(linked?),
        }
        // The name exists, and only a named file can replace it atomically.
        let hidden =
            Builder::new().prefix(HIDDEN_PREFIX).make_in(folder(&path), |to| Ok(link(to)?))?;
        Ok(hidden.into_temp_path().persist(path)?)
    }
}

fn folder(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
