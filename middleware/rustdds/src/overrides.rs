//! Replaces two functions of glibc, since RustDDS owns its event loop and sockets and has no hooks.
//!
//! The linker prefers these definitions to glibc's, so every call in the program comes here. On
//! other threads than RustDDS's, both are the plain system calls.

use std::cell::Cell;
use std::ffi::c_int;

use crate::fragments::Interception;
use crate::health::THREAD_NAME_PREFIX;

// The overrides apply within the executable or library that contains RustDDS, and nowhere else. If
// they were exported, a library that is loaded at run time, such as the Python module, would bind
// its own calls to glibc's.
std::arch::global_asm!(".hidden epoll_wait", ".hidden recvmsg");

/// The system call, except that an interrupted RustDDS thread gets "no events".
///
/// It fails with EINTR in a process that was stopped and continued (signal(7)), and RustDDS 0.15.1
/// then ends its event loop. See `docs/decisions/0009-interrupted-rustdds.md`.
///
/// # Safety
/// As for epoll_wait(2): `events` has space for `max_events` events.
// SAFETY: the name is libc's, and so are type and meaning.
#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(
    epoll: c_int,
    events: *mut libc::epoll_event,
    max_events: c_int,
    timeout: c_int,
) -> c_int {
    // A call of `libc::epoll_wait` would come back to this function.
    // SAFETY: these are the caller's own arguments. Without a signal mask, the call is
    // epoll_wait(2).
    let ready = unsafe {
        libc::syscall(
            libc::SYS_epoll_pwait,
            epoll,
            events,
            max_events,
            timeout,
            std::ptr::null::<libc::sigset_t>(),
            0_usize,
        )
    };
    if ready < 0 && was_interrupted() && is_rustdds_thread() {
        return 0;
    }
    ready as c_int
}

/// The system call, except that the datagrams of our RustDDS participants pass through
/// [`crate::fragments`].
///
/// # Safety
/// As for recvmsg(2): `message` and the buffers that it names are valid.
// SAFETY: the name is libc's, and so are type and meaning.
#[unsafe(no_mangle)]
unsafe extern "C" fn recvmsg(socket: c_int, message: *mut libc::msghdr, flags: c_int) -> isize {
    // SAFETY: these are the caller's own arguments.
    let received = unsafe { libc::syscall(libc::SYS_recvmsg, socket, message, flags) } as isize;

    // RustDDS passes no flags and one buffer.
    if received > 0
        && flags == 0
        && let Some(reassembler) = Interception::reassembler_of(thread_id())
        // SAFETY: the kernel has just used this header.
        && let libc::msghdr { msg_iov, msg_iovlen: 1, .. } = unsafe { *message }
    {
        // SAFETY: the kernel has written `received` bytes to the only buffer, which the caller
        // lends for this call.
        let datagram = unsafe {
            std::slice::from_raw_parts_mut((*msg_iov).iov_base.cast(), received as usize)
        };
        return reassembler.rewrite(datagram) as isize;
    }
    received
}

fn was_interrupted() -> bool {
    std::io::Error::last_os_error().kind() == std::io::ErrorKind::Interrupted
}

/// Whether this thread is one of RustDDS's own, which all bear its name. `errno` stays as it is.
fn is_rustdds_thread() -> bool {
    let mut name = [0_u8; 16];
    // SAFETY: PR_GET_NAME writes at most 16 bytes, as many as there are.
    let result = unsafe { libc::prctl(libc::PR_GET_NAME, name.as_mut_ptr()) };
    result == 0 && name.starts_with(THREAD_NAME_PREFIX.as_bytes())
}

/// The kernel's id of this thread, without a system call after the first.
fn thread_id() -> u32 {
    // No thread has the id 0.
    thread_local!(static ID: Cell<u32> = const { Cell::new(0) });
    if ID.get() == 0 {
        ID.set(rustix::thread::gettid().as_raw_nonzero().get() as u32);
    }
    ID.get()
}

/// References the functions where participants are created, so that every such program links them.
#[inline(never)]
pub(crate) fn ensure_linked() {
    std::hint::black_box([epoll_wait as *const (), recvmsg as *const ()]);
}
