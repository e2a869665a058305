//! Identifies the process at the other end of a Unix socket, and decides whether it may connect.
//!
//! The kernel supplies the credentials, so a client cannot claim those of another user.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};

use rustix::process::geteuid;

use crate::{IngressOptions, Reason, Reject};

/// The users and the groups that may connect. A match in either list suffices.
pub(super) struct AllowedPeers {
    uids: Vec<u32>,
    gids: Vec<u32>,
}

/// The most groups a process can have (NGROUPS_MAX of Linux).
const MAX_GROUPS: usize = 65536;

/// The first request for a peer's groups has space for this many.
const INITIAL_GROUP_CAPACITY: usize = 64;

impl AllowedPeers {
    /// Takes the lists from the options. If both are empty, only our own user may connect.
    pub fn new(options: &IngressOptions) -> Self {
        let mut uids = options.uids.clone();
        let gids = options.gids.clone();
        if uids.is_empty() && gids.is_empty() {
            uids.push(geteuid().as_raw());
        }
        Self { uids, gids }
    }

    /// Authorises the peer by its kernel credentials (SO_PEERCRED, SO_PEERGROUPS).
    pub fn check(&self, fd: BorrowedFd<'_>) -> Result<(), Reject> {
        let libc::ucred { uid, gid, .. } = credentials(fd).map_err(|error| {
            Reject::new(Reason::Peer, format!("cannot read the peer's credentials: {error}"))
        })?;
        if self.uids.contains(&uid) || self.gids.contains(&gid) {
            return Ok(());
        }
        if !self.gids.is_empty()
            && supplementary_groups(fd).iter().any(|group| self.gids.contains(group))
        {
            return Ok(());
        }

        let text = format!(
            "user {uid}, group {gid} may not connect; allowed are users {:?}, groups {:?} (uids, gids)",
            self.uids, self.gids
        );
        Err(Reject::new(Reason::Peer, text))
    }
}

/// Describes the peer for the log.
pub(super) fn name(fd: BorrowedFd<'_>) -> String {
    match credentials(fd) {
        Ok(libc::ucred { pid: 0, uid, .. }) => format!("a process of user {uid}"),
        Ok(libc::ucred { pid, uid, .. }) => format!("process {pid} of user {uid}"),
        Err(_) => "a client".to_owned(),
    }
}

/// The peer's credentials. The pid is 0 if its PID namespace is invisible to us, which rustix
/// cannot represent.
fn credentials(fd: BorrowedFd<'_>) -> io::Result<libc::ucred> {
    crate::sockopt::get(fd, libc::SOL_SOCKET, libc::SO_PEERCRED)
}

/// The peer's supplementary groups; empty before Linux 4.13.
fn supplementary_groups(fd: BorrowedFd<'_>) -> Vec<u32> {
    let mut groups = vec![0_u32; INITIAL_GROUP_CAPACITY];
    loop {
        let mut bytes = (groups.len() * size_of::<u32>()) as libc::socklen_t;
        // SAFETY: `groups` holds `bytes` bytes, and the kernel writes at most as many; it sets
        // `bytes` to what it wrote, or to what it would take.
        let result = unsafe {
            libc::getsockopt(
                fd.as_raw_fd(),
                libc::SOL_SOCKET,
                libc::SO_PEERGROUPS,
                groups.as_mut_ptr().cast(),
                &mut bytes,
            )
        };
        let count = bytes as usize / size_of::<u32>();
        if result == 0 {
            groups.truncate(count);
            return groups;
        }

        // Another attempt helps only if the kernel has asked for more space.
        if count <= groups.len() || count > MAX_GROUPS {
            return Vec::new();
        }
        groups.resize(count, 0);
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::{AsFd, OwnedFd};
    use std::os::unix::net::UnixStream;
    use std::process::Command;

    use super::*;

    #[test]
    fn our_user_may_connect_and_others_get_a_reason() {
        let (ours, _theirs) = UnixStream::pair().unwrap();
        AllowedPeers::new(&IngressOptions::default()).check(ours.as_fd()).unwrap();
        let stranger = AllowedPeers { uids: vec![54_321], gids: vec![54_321] };
        let reject = stranger.check(ours.as_fd()).unwrap_err();
        assert!(
            reject.text.contains("may not connect") && reject.text.contains("54321"),
            "{reject}"
        );
        let group = rustix::process::getegid().as_raw();
        AllowedPeers { uids: vec![], gids: vec![group] }.check(ours.as_fd()).unwrap();
        let me = format!("process {} of user {}", std::process::id(), geteuid().as_raw());
        assert_eq!(name(ours.as_fd()), me);
    }

    /// The ingress, whose standard input is a socket to a client that it cannot see.
    fn accept_an_invisible_client() {
        let stdin = std::io::stdin();
        AllowedPeers::new(&IngressOptions::default()).check(stdin.as_fd()).unwrap();
        println!("{}", name(stdin.as_fd()));
    }

    /// This process is the client, and the ingress runs in a new PID namespace.
    #[test]
    fn a_client_of_another_pid_namespace_may_connect() {
        let ingress = tidewire_skip::ChildProgram::new(accept_an_invisible_client);
        let inside = |program: &str| {
            let mut command = Command::new("unshare");
            command.args(["--pid", "--fork", program]);
            command
        };
        if !inside("true").output().is_ok_and(|output| output.status.success()) {
            return tidewire_skip::skip!("a PID namespace takes root and the program unshare");
        }

        let (theirs, _ours) = UnixStream::pair().unwrap();
        let mut command = inside(std::env::current_exe().unwrap().to_str().unwrap());
        let output = ingress.append_to(&mut command).stdin(OwnedFd::from(theirs)).output().unwrap();

        assert!(output.status.success(), "{output:?}");
        let last_line = format!("\na process of user {}\n", geteuid().as_raw());
        assert!(output.stdout.ends_with(last_line.as_bytes()), "{output:?}");
    }
}
