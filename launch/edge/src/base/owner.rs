//! What a command creates as root gets the owner of the folder that it is in.
//!
//! Otherwise `sudo tidewire import` would leave files in a service's recording that the service
//! cannot write. The command keeps root's rights while it runs, since its input may need them, and
//! hands its files over when the process exits.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::fs::{
    AtFlags, CWD, Dir, FileType, Gid, Mode, OFlags, Statx, StatxFlags, Uid, chownat, openat, statx,
};
use rustix::time::{ClockId, Timespec, clock_gettime};

use super::output;

static PLACES: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// When the command began, on the clock that gives files their times.
static BEGAN: OnceLock<Timespec> = OnceLock::new();

/// Hands over what root creates from now on at or below these paths. Words that turn out to be no
/// paths do no harm.
pub(crate) fn hand_over_at_exit(places: impl IntoIterator<Item = impl Into<PathBuf>>) {
    if !rustix::process::geteuid().is_root() {
        return;
    }
    BEGAN.get_or_init(|| {
        // Commands also end by `exit`, as on Ctrl-C or a closed pipe.
        // SAFETY: the handler is a function of this program, and has no preconditions.
        unsafe { libc::atexit(hand_over_places) };
        next_tick()
    });
    PLACES.lock().extend(places.into_iter().map(Into::into));
}

/// Waits a few milliseconds at most, for a time that no existing file has.
fn next_tick() -> Timespec {
    let before = clock_gettime(ClockId::RealtimeCoarse);
    loop {
        let now = clock_gettime(ClockId::RealtimeCoarse);
        if now != before {
            return now;
        }
        std::thread::sleep(Duration::from_micros(500));
    }
}

/// The words of a command line that may be paths, also within `-dDIR`, `--dir=DIR` and `DIR=30d`.
pub(crate) fn possible_paths(args: &[OsString]) -> Vec<&OsStr> {
    let mut paths = Vec::new();
    for word in args.iter().skip(1).map(|word| word.as_bytes()) {
        paths.push(word);
        paths.extend(word.split(|byte| *byte == b'='));
        if let [b'-', _, joined_value @ ..] = word {
            paths.push(joined_value);
        }
    }
    paths.into_iter().map(OsStr::from_bytes).collect()
}

extern "C" fn hand_over_places() {
    let Some(&began) = BEGAN.get() else { return };
    let mut places: Vec<PathBuf> =
        PLACES.lock().iter().filter_map(|place| place.canonicalize().ok()).collect();
    places.sort_unstable();
    places.dedup();
    for place in places {
        if let Err(error) = (Handover { began, has_changed: false }).run(&place) {
            let place = place.display();
            output::note(&format!("warning: files in {place} may still belong to root: {error}"));
        }
    }
}

struct Handover {
    began: Timespec,
    has_changed: bool,
}

/// A file or folder that is held open. The folder's owner can replace any name meanwhile, so each
/// step goes through a descriptor and follows no link.
struct Entry {
    fd: OwnedFd,
    status: Statx,
}

impl Entry {
    fn open(folder: impl rustix::fd::AsFd, name: impl rustix::path::Arg) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let fd = openat(folder, name, flags, Mode::empty())?;
        let wanted = StatxFlags::BASIC_STATS | StatxFlags::BTIME;
        let status = statx(&fd, "", AtFlags::EMPTY_PATH, wanted)?;
        Ok(Self { fd, status })
    }

    fn is_of_root(&self) -> bool {
        self.status.stx_uid == 0
    }

    fn is_folder(&self) -> bool {
        FileType::from_raw_mode(self.status.stx_mode.into()) == FileType::Directory
    }

    /// The time of the last change stands in where a file system does not note births.
    fn is_born_since(&self, time: Timespec) -> bool {
        let has_birth = self.status.stx_mask & StatxFlags::BTIME.bits() != 0;
        let birth = if has_birth { self.status.stx_btime } else { self.status.stx_ctime };
        // Some file systems have only whole seconds.
        let is_late_in_second = birth.tv_nsec == 0 || i64::from(birth.tv_nsec) >= time.tv_nsec;
        birth.tv_sec > time.tv_sec || (birth.tv_sec == time.tv_sec && is_late_in_second)
    }

    fn open_for_reading(&self) -> io::Result<OwnedFd> {
        Ok(openat(&self.fd, ".", OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?)
    }
}

impl Handover {
    fn run(mut self, place: &Path) -> io::Result<()> {
        // The command may also have created the folders that lead to the place.
        let created = place.ancestors().take_while(|path| {
            Entry::open(CWD, *path).is_ok_and(|entry| self.is_new_of_root(&entry))
        });
        let top = created.last().unwrap_or(place);
        let (Some(parent), Some(name)) = (top.parent(), top.file_name()) else { return Ok(()) };
        // A path that has become unreachable, such as that of a pipe, holds nothing to hand over.
        let Ok(folder) = Entry::open(CWD, parent) else { return Ok(()) };

        self.visit(&folder, name)?;
        if self.has_changed {
            rustix::fs::syncfs(folder.open_for_reading()?)?;
        }
        Ok(())
    }

    fn is_new_of_root(&self, entry: &Entry) -> bool {
        // A second link could make a file from elsewhere appear here.
        let is_only_here = entry.is_folder() || entry.status.stx_nlink == 1;
        entry.is_of_root() && is_only_here && entry.is_born_since(self.began)
    }

    fn visit(&mut self, folder: &Entry, name: &OsStr) -> io::Result<()> {
        let mut entry = match Entry::open(&folder.fd, name) {
            // A running server removes files all the time.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            opened => opened?,
        };
        if !folder.is_of_root() && self.is_new_of_root(&entry) {
            let Statx { stx_uid, stx_gid, .. } = folder.status;
            let owner = Some(Uid::from_raw(stx_uid));
            chownat(&entry.fd, "", owner, Some(Gid::from_raw(stx_gid)), AtFlags::EMPTY_PATH)?;
            entry.status.stx_uid = stx_uid;
            entry.status.stx_gid = stx_gid;
            self.has_changed = true;
        }

        // What lies in root's own folders stays root's.
        if entry.is_folder() && !entry.is_of_root() {
            self.visit_contents(&entry)?;
        }
        Ok(())
    }

    fn visit_contents(&mut self, folder: &Entry) -> io::Result<()> {
        for listed in Dir::new(folder.open_for_reading()?)? {
            let listed = listed?;
            let name = OsStr::from_bytes(listed.file_name().to_bytes());
            if name != "." && name != ".." {
                self.visit(folder, name)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, chown, symlink};

    use super::*;

    const NOBODY: u32 = 65534;

    #[test]
    fn older_files_and_the_targets_of_links_stay_with_root() {
        if !rustix::process::geteuid().is_root() {
            tidewire_skip::skip!("it takes root to give files away");
            return;
        }
        let scratch = tempfile::tempdir().unwrap();
        let path = |name: &str| scratch.path().join(name);
        let owner = |name: &str| path(name).metadata().unwrap().uid();
        std::fs::create_dir(path("home")).unwrap();
        chown(path("home"), Some(NOBODY), Some(NOBODY)).unwrap();
        for name in ["pointed-at", "linked", "home/file"] {
            std::fs::write(path(name), "").unwrap();
        }
        symlink(path("pointed-at"), path("home/pointer")).unwrap();
        std::fs::hard_link(path("linked"), path("home/link")).unwrap();

        Handover { began: next_tick(), has_changed: false }.run(&path("home")).unwrap();
        assert_eq!(owner("home/file"), 0);

        Handover { began: Timespec::default(), has_changed: false }.run(&path("home")).unwrap();
        assert_eq!(["home/file", "pointed-at", "linked"].map(owner), [NOBODY, 0, 0]);
    }
}
