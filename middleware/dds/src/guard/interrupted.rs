//! Keeps RustDDS alive through signals.
//!
//! `epoll_wait` fails with EINTR in a process that was stopped and continued, whatever signals it
//! handles (signal(7), "Interruption of system calls by stop signals"). The same happens after a
//! suspend, or when a debugger attaches. RustDDS 0.15.1 then ends its event loop, and its
//! participant receives nothing more. RustDDS owns the loop, so this module overrides `epoll_wait`
//! for the whole program and reports "no events" to RustDDS's threads. See
//! `docs/decisions/0009-interrupted-rustdds.md`.

use std::ffi::c_int;

/// The system call, except that an interrupted RustDDS thread gets "no events".
///
/// Other threads see what they would see without it: EINTR included.
///
/// # Safety
/// As for epoll_wait(2): `events` has space for `max_events` events.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
// SAFETY: the name is libc's, and so are type and meaning: any caller of `epoll_wait` gets what it
// expects of it.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn epoll_wait(
    epoll: c_int,
    events: *mut libc::epoll_event,
    max_events: c_int,
    timeout: c_int,
) -> c_int {
    // Not `libc::epoll_wait`, which is this function.
    // SAFETY: the caller's own arguments; no signal mask, so the call is epoll_wait(2).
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
    if ready < 0 && interrupted() && of_rustdds() {
        return 0;
    }
    ready as c_int
}

fn interrupted() -> bool {
    std::io::Error::last_os_error().kind() == std::io::ErrorKind::Interrupted
}

/// Whether this thread is one of RustDDS's own, which all bear its name. `errno` stays as it is.
fn of_rustdds() -> bool {
    let mut name = [0_u8; 16];
    // SAFETY: PR_GET_NAME writes at most 16 bytes, as many as there are.
    let result = unsafe { libc::prctl(libc::PR_GET_NAME, name.as_mut_ptr()) };
    result == 0 && name.starts_with(b"RustDDS")
}

/// References the function where participants are created, so that every such program links it.
#[inline(never)]
pub(crate) fn keep() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    std::hint::black_box(
        epoll_wait as unsafe extern "C" fn(c_int, *mut libc::epoll_event, c_int, c_int) -> c_int,
    );
}
