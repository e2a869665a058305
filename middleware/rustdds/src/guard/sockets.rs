//! Finds a participant's listening sockets, and sets their options and their filter.
//!
//! RustDDS exposes no socket. So this compares `/proc/self/fd` before and after it starts a
//! participant. Descriptor numbers are reused, so a socket is identified by its *link* there,
//! `socket:[inode]`.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::SocketAddrV4;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::path::{Path, PathBuf};

use rustix::net::{AddressFamily, SocketType, sockopt};
use tidewire_transport::rtps;

use super::assembler::Instruction;
use crate::procfs::numbered_entries;

/// Duplicates of RustDDS's socket descriptors, so that their numbers stay valid. They are closed
/// with the participant, which frees its ports.
pub(crate) struct ListeningSockets(Vec<OwnedFd>);

impl ListeningSockets {
    /// Runs `start`, and finds the sockets that it listens on. No other participant may start
    /// meanwhile.
    pub fn opened_by<R>(domain: u16, start: impl FnOnce() -> R) -> (R, Self) {
        let before = open_sockets();
        let result = start();

        // Other threads may have opened sockets meanwhile, so being new is not enough.
        let mut sockets = Vec::new();
        for (link, fd) in open_sockets() {
            if !before.contains_key(&link)
                && let Some(socket) = duplicate(&link, fd)
                && is_rustdds_listener(&socket, domain).unwrap_or(false)
            {
                sockets.push(socket);
            }
        }
        (result, Self(sockets))
    }

    /// Whether RustDDS listens on other ports, but not on this one.
    pub fn lack_port(&self, port: u32) -> bool {
        let has_port = self.0.iter().any(|socket| port_of(socket).is_ok_and(|own| own == port));
        // Without `/proc`, no socket is found at all.
        !has_port && !self.0.is_empty()
    }

    /// Gives the sockets the receive buffer that RustDDS has asked for, beyond `net.core.rmem_max`
    /// if this process may. What a full buffer drops of a large sample is sent again 2 KB at a
    /// time.
    pub fn enlarge_receive_buffers(&self) {
        let bytes = rustdds::DomainParticipantBuilder::DEFAULT_SOCKET_RECEIVE_BUFFER_SIZE;
        for socket in &self.0 {
            // Without CAP_NET_ADMIN the limit applies, which `tidewire doctor` reports.
            let _ = sockopt::set_socket_recv_buffer_size_force(socket, bytes);
        }
    }

    /// Ignores multicast groups that only other programs of this host have joined. RustDDS would
    /// reply to them by multicast, even without an interface for it, and never by unicast
    /// afterwards.
    pub fn ignore_foreign_multicast(&self) {
        for socket in &self.0 {
            // SAFETY: the option takes a number.
            let _ = unsafe { set_option(socket, libc::IPPROTO_IP, libc::IP_MULTICAST_ALL, &0) };
        }
    }

    /// Gives all sockets this filter in place of the one they have.
    pub(super) fn attach(&self, program: &[Instruction]) -> io::Result<()> {
        if self.0.is_empty() {
            return Err(io::Error::new(io::ErrorKind::NotFound, "no socket of RustDDS was found"));
        }
        let mut lines: Vec<libc::sock_filter> = program
            .iter()
            .map(|line| libc::sock_filter {
                code: line.code,
                jt: line.if_true,
                jf: line.if_false,
                k: line.k,
            })
            .collect();
        let program =
            libc::sock_fprog { len: lines.len() as libc::c_ushort, filter: lines.as_mut_ptr() };

        for socket in &self.0 {
            // SAFETY: `program` says where `lines` are and how many, and they outlive the call.
            unsafe { set_option(socket, libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, &program) }?;
        }
        Ok(())
    }

    /// Removes the filter from all sockets.
    pub(super) fn detach(&self) {
        for socket in &self.0 {
            // SAFETY: the option takes a number and does not look at it.
            // That fails where there is no filter, which is what is wanted.
            let _ = unsafe { set_option(socket, libc::SOL_SOCKET, libc::SO_DETACH_FILTER, &0) };
        }
    }
}

#[cfg(test)]
impl From<OwnedFd> for ListeningSockets {
    fn from(socket: OwnedFd) -> Self {
        Self(vec![socket])
    }
}

/// What a descriptor refers to.
fn link_of(fd: RawFd) -> Option<PathBuf> {
    fs::read_link(format!("/proc/self/fd/{fd}")).ok()
}

/// The sockets of this process by their links. There are none without `/proc`.
fn open_sockets() -> BTreeMap<PathBuf, RawFd> {
    let mut sockets = BTreeMap::new();
    for fd in numbered_entries("/proc/self/fd") {
        if let Some(link) = link_of(fd)
            && link.to_string_lossy().starts_with("socket:")
        {
            sockets.insert(link, fd);
        }
    }
    sockets
}

/// Duplicates a descriptor, if it still refers to the socket with this link.
fn duplicate(link: &Path, fd: RawFd) -> Option<OwnedFd> {
    // SAFETY: the descriptor was open a moment ago and is only passed to the kernel, once. If it
    // was closed since, the call fails. If it was reused, the check of its link detects that.
    let borrowed = unsafe { BorrowedFd::borrow_raw(fd) };
    let copy = rustix::io::fcntl_dupfd_cloexec(borrowed, 0).ok()?;
    (link_of(copy.as_raw_fd())? == link).then_some(copy)
}

/// Whether this is a listening socket of RustDDS, by its port. Where its second port is taken,
/// RustDDS takes any; but it always asks for the interface each datagram came in by.
fn is_rustdds_listener(socket: &OwnedFd, domain: u16) -> io::Result<bool> {
    if sockopt::socket_domain(socket)? != AddressFamily::INET
        || sockopt::socket_type(socket)? != SocketType::DGRAM
    {
        return Ok(false);
    }

    let first_port = rtps::first_port(domain);
    let domain_ports = first_port..first_port + u32::from(rtps::DOMAIN_GAIN);
    Ok(domain_ports.contains(&port_of(socket)?) || asks_for_interface(socket)?)
}

fn port_of(socket: &OwnedFd) -> io::Result<u32> {
    let address = SocketAddrV4::try_from(rustix::net::getsockname(socket)?)?;
    Ok(address.port().into())
}

/// Whether the socket has the option IP_PKTINFO.
fn asks_for_interface(socket: &OwnedFd) -> io::Result<bool> {
    let mut value: libc::c_int = 0;
    let mut size = size_of_val(&value) as libc::socklen_t;
    // SAFETY: the kernel writes at most `size` bytes to `value` and their number to `size`; both
    // outlive the call.
    let result = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_IP,
            libc::IP_PKTINFO,
            (&raw mut value).cast(),
            &mut size,
        )
    };
    if result == 0 { Ok(value != 0) } else { Err(io::Error::last_os_error()) }
}

/// Calls setsockopt(2).
///
/// # Safety
/// `value` must have the type that `option` takes, and any pointer in it must be valid.
unsafe fn set_option<T>(
    socket: &OwnedFd,
    level: libc::c_int,
    option: libc::c_int,
    value: &T,
) -> io::Result<()> {
    // SAFETY: the kernel reads `size_of::<T>()` bytes of `value` and, as the caller promises, what
    // it points to.
    let result = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            option,
            std::ptr::from_ref(value).cast(),
            size_of::<T>() as libc::socklen_t,
        )
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
