//! The listening Unix socket of an endpoint, and the file that stands for it.
//!
//! A process that is killed leaves its socket file behind. Such a *stale* file, at which nothing
//! listens, is replaced. Any other file at the path is left alone, and is an error.

use std::fs;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, fchmod};
use rustix::io::Errno;
use rustix::net::{
    AddressFamily, SocketAddrUnix, SocketFlags, accept_with, bind, connect, listen, socket_with,
};

use super::SocketKind;
use crate::{IngressError, IngressOptions};

/// How many clients the kernel queues until they are accepted.
const BACKLOG: i32 = 128;

/// A listening socket, whose file is removed on drop.
pub(crate) struct Listener {
    fd: OwnedFd,
    path: PathBuf,
    kind: SocketKind,
    /// The file that binding the socket has created.
    file: FileIdentity,
}

/// Tells a file from another that later has the same path.
#[derive(PartialEq, Eq)]
struct FileIdentity {
    device: u64,
    inode: u64,
}

impl FileIdentity {
    fn read(path: &Path) -> io::Result<Self> {
        let metadata = fs::symlink_metadata(path)?;
        Ok(Self { device: metadata.dev(), inode: metadata.ino() })
    }
}

impl Listener {
    /// Listens at `path`, with the permissions of `options.mode`.
    pub fn open(
        path: &Path,
        kind: SocketKind,
        options: &IngressOptions,
    ) -> Result<Self, IngressError> {
        let endpoint = &path.display();
        let mode = options.mode_bits()?;
        let fd = new_socket(kind).map_err(IngressError::system(endpoint, "socket"))?;
        let address =
            SocketAddrUnix::new(path).map_err(IngressError::system(endpoint, "the path"))?;
        remove_stale_socket(path, &address, kind).map_err(|error| IngressError::Path {
            path: path.to_owned(),
            what: error.to_string(),
        })?;

        // The file is created with this mode less the umask, so it never admits more clients than
        // it should. The chmod below adds what the umask has taken.
        fchmod(&fd, Mode::from_raw_mode(mode)).map_err(IngressError::system(endpoint, "fchmod"))?;
        let what = "bind; does the folder exist, and may we write to it?";
        bind(&fd, &address).map_err(IngressError::system(endpoint, what))?;
        let file = FileIdentity::read(path).map_err(IngressError::system(endpoint, "stat"))?;

        // From here on, a failure drops the listener, which removes the file again.
        let listener = Self { fd, path: path.to_owned(), kind, file };
        fs::set_permissions(path, fs::Permissions::from_mode(mode))
            .map_err(IngressError::system(endpoint, "chmod"))?;
        listen(&listener.fd, BACKLOG).map_err(IngressError::system(endpoint, "listen"))?;
        Ok(listener)
    }

    pub fn kind(&self) -> SocketKind {
        self.kind
    }

    pub fn accept(&self) -> rustix::io::Result<OwnedFd> {
        accept_with(&self.fd, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK)
    }
}

impl AsFd for Listener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        // Another process may have replaced the file.
        if FileIdentity::read(&self.path).is_ok_and(|file| file == self.file) {
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn new_socket(kind: SocketKind) -> rustix::io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    socket_with(AddressFamily::UNIX, kind.socket_type(), flags, None)
}

/// Why a path cannot be freed for a new socket.
#[derive(Debug, thiserror::Error)]
enum OccupiedPath {
    #[error("{0}")]
    CannotInspect(io::Error),
    #[error("a file that is not a socket is there; remove it or choose another path")]
    NotASocket,
    #[error("another program listens there; stop it or choose another path")]
    InUse,
    #[error("a socket is there that cannot be probed: {0}")]
    CannotProbe(Errno),
    #[error("a stale socket is there and cannot be removed: {0}")]
    CannotRemove(io::Error),
}

/// Succeeds if `path` is free afterwards.
fn remove_stale_socket(
    path: &Path,
    address: &SocketAddrUnix,
    kind: SocketKind,
) -> Result<(), OccupiedPath> {
    let metadata = match fs::symlink_metadata(path) {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(OccupiedPath::CannotInspect(error)),
    };
    if !metadata.file_type().is_socket() {
        return Err(OccupiedPath::NotASocket);
    }

    // Only a refused connection means stale. A listener of another socket type gives EPROTOTYPE,
    // and one with a full backlog EAGAIN.
    match new_socket(kind).and_then(|probe| connect(probe, address)) {
        Err(Errno::CONNREFUSED) => {}
        Ok(()) | Err(Errno::PROTOTYPE | Errno::AGAIN) => return Err(OccupiedPath::InUse),
        Err(error) => return Err(OccupiedPath::CannotProbe(error)),
    }

    match fs::remove_file(path) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(OccupiedPath::CannotRemove(error)),
    }
}
