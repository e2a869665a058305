//! The calls of bpf(2) that AF_XDP needs.
//!
//! A *map* holds the AF_XDP socket of each receive queue, a *program* redirects packets to the
//! sockets in that map, and a *link* keeps the program attached to a network interface.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use super::program::Instruction;

// These are from the enums bpf_cmd, bpf_map_type, bpf_prog_type and bpf_attach_type of linux/bpf.h.
const MAP_CREATE: libc::c_long = 0;
const MAP_UPDATE_ELEM: libc::c_long = 2;
const PROG_LOAD: libc::c_long = 5;
const LINK_CREATE: libc::c_long = 28;
const MAP_TYPE_XSKMAP: u32 = 17;
const PROG_TYPE_XDP: u32 = 6;
const ATTACH_XDP: u32 = 37;

/// The name under which the kernel lists the program.
const PROGRAM_NAME: &[u8] = b"tidewire_";

// Each struct is the leading part of `union bpf_attr` for one command, and the kernel takes the
// rest as zero. Descriptors are passed as `u32`, and pointers as `u64`.

#[repr(C)]
struct MapCreate {
    map_type: u32,
    key_size: u32,
    value_size: u32,
    max_entries: u32,
}

#[repr(C)]
struct MapUpdate {
    map: u32,
    padding: u32,
    key: u64,
    value: u64,
    flags: u64,
}

#[repr(C)]
struct ProgLoad {
    prog_type: u32,
    instruction_count: u32,
    instructions_address: u64,
    license: u64,
    log_level: u32,
    log_size: u32,
    log: u64,
    kernel_version: u32,
    flags: u32,
    name: [u8; 16],
    interface: u32,
    expected_attach_type: u32,
}

#[repr(C)]
struct LinkCreate {
    program: u32,
    interface: u32,
    attach_type: u32,
    flags: u32,
}

/// Makes the system call, and returns its result unless that is an error.
///
/// # Safety
/// `A` is the part of `bpf_attr` that `command` reads, without padding, and whatever its pointers
/// point to is as long as it says.
unsafe fn bpf<A>(command: libc::c_long, attribute: &A) -> io::Result<libc::c_long> {
    let size = size_of::<A>() as libc::c_long;
    // SAFETY: the kernel reads `size` bytes at `attribute`; the rest is the caller's promise.
    let result = unsafe { libc::syscall(libc::SYS_bpf, command, &raw const *attribute, size) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// Takes ownership of the descriptor that a successful call of [`bpf`] has just returned.
fn into_owned_fd(fd: libc::c_long) -> io::Result<OwnedFd> {
    let fd = i32::try_from(fd).map_err(|_| io::Error::other("bpf gave no descriptor"))?;
    // SAFETY: the successful call created this descriptor, and we are its only owner.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

fn fd_number(fd: BorrowedFd<'_>) -> u32 {
    fd.as_raw_fd().cast_unsigned()
}

/// Creates an empty map from the number of a queue to the descriptor of a socket, both `u32`.
pub fn create_socket_map(queues: u32) -> io::Result<OwnedFd> {
    let attribute =
        MapCreate { map_type: MAP_TYPE_XSKMAP, key_size: 4, value_size: 4, max_entries: queues };
    // SAFETY: the attribute has four numbers and no pointers.
    into_owned_fd(unsafe { bpf(MAP_CREATE, &attribute)? })
}

/// Makes `socket` the destination of the packets that the program redirects from `queue`.
pub fn set_socket(map: BorrowedFd<'_>, queue: u32, socket: BorrowedFd<'_>) -> io::Result<()> {
    let value = fd_number(socket);
    let attribute = MapUpdate {
        map: fd_number(map),
        padding: 0,
        key: (&raw const queue).addr() as u64,
        value: (&raw const value).addr() as u64,
        flags: 0,
    };
    // SAFETY: key and value are the four bytes each that the map was made for, and outlive the
    // call.
    unsafe { bpf(MAP_UPDATE_ELEM, &attribute)? };
    Ok(())
}

/// Has the kernel check and compile a program.
pub fn load(program: &[Instruction]) -> io::Result<OwnedFd> {
    let mut name = [0; 16];
    name[..PROGRAM_NAME.len()].copy_from_slice(PROGRAM_NAME);

    let attribute = ProgLoad {
        prog_type: PROG_TYPE_XDP,
        instruction_count: program.len() as u32,
        instructions_address: program.as_ptr().addr() as u64,
        license: c"Dual MIT/GPL".as_ptr().addr() as u64,
        log_level: 0,
        log_size: 0,
        log: 0,
        kernel_version: 0,
        flags: 0,
        name,
        interface: 0,
        expected_attach_type: ATTACH_XDP,
    };
    // SAFETY: the program has as many instructions as it says, the licence ends with a NUL, and
    // both outlive the call.
    into_owned_fd(unsafe { bpf(PROG_LOAD, &attribute)? })
}

/// Attaches a program to the interface with this index, and returns the link. The program is
/// detached when the link is closed, however the process ends.
pub fn attach(program: BorrowedFd<'_>, interface: u32, flags: u32) -> io::Result<OwnedFd> {
    let attribute =
        LinkCreate { program: fd_number(program), interface, attach_type: ATTACH_XDP, flags };
    // SAFETY: the attribute has four numbers and no pointers.
    into_owned_fd(unsafe { bpf(LINK_CREATE, &attribute)? })
}
