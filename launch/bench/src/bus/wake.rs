//! The contenders that show what it costs to wake a reader in another process: a bare futex, and
//! iceoryx2's samples with its events.

use std::fs::OpenOptions;
use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU32, Ordering};

use iceoryx2::port::listener::Listener;
use iceoryx2::port::notifier::Notifier;
use iceoryx2::prelude::*;

use super::WAIT_TIMEOUT;
use super::iceoryx::{Raw, node};
use crate::BenchError;
use crate::contender::{Contender, Endpoint, Role};
use crate::process::fail;

/// Two words in a shared file: the cheapest wake-up between two processes. It carries no data.
pub struct Futex {
    /// Distinguishes runs.
    pub run: u32,
}

const CACHE_LINE_BYTES: usize = 64;
const PAGE_BYTES: usize = 4096;

/// Each side counts its sends in a word of the shared page, and waits for the other's to change.
struct FutexEndpoint {
    page: NonNull<u8>,
    path: PathBuf,
    role: Role,
    /// The other side's count at the last poll.
    seen: u32,
}

impl Contender for Futex {
    fn endpoint(&self, role: Role) -> Result<Box<dyn Endpoint + '_>, BenchError> {
        let path = PathBuf::from(format!("/dev/shm/tidewire-bench-{}", self.run));
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create(true).truncate(false).open(&path);
        let file = file.map_err(fail)?;
        file.set_len(PAGE_BYTES as u64).map_err(fail)?;
        // SAFETY: a new mapping of a file that is as long, at an address the kernel chooses.
        let page = unsafe {
            let protection = libc::PROT_READ | libc::PROT_WRITE;
            libc::mmap(
                std::ptr::null_mut(),
                PAGE_BYTES,
                protection,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                0,
            )
        };
        let page = (page != libc::MAP_FAILED).then_some(page.cast()).and_then(NonNull::new);
        let page = page.ok_or_else(|| fail(std::io::Error::last_os_error()))?;
        Ok(Box::new(FutexEndpoint { page, path, role, seen: 0 }))
    }
}

impl FutexEndpoint {
    /// The word that `role` writes, on a cache line of its own.
    fn word(&self, role: Role) -> &AtomicU32 {
        let offset = if role == Role::Ping { 0 } else { CACHE_LINE_BYTES };
        // SAFETY: within the mapping, aligned, and only ever used as an atomic.
        unsafe { AtomicU32::from_ptr(self.page.as_ptr().add(offset).cast()) }
    }
}

impl Endpoint for FutexEndpoint {
    fn send(&mut self, _fill: u8) -> Result<(), BenchError> {
        let word = self.word(self.role);
        word.fetch_add(1, Ordering::SeqCst);
        // SAFETY: a wake-up on a mapped word; it touches nothing else.
        unsafe { libc::syscall(libc::SYS_futex, word.as_ptr(), libc::FUTEX_WAKE, 1) };
        Ok(())
    }

    fn poll(&mut self) -> Result<Option<u64>, BenchError> {
        let word = self.word(if self.role == Role::Ping { Role::Pong } else { Role::Ping });
        if word.load(Ordering::SeqCst) == self.seen {
            let timeout =
                libc::timespec { tv_sec: 0, tv_nsec: WAIT_TIMEOUT.as_nanos() as libc::c_long };
            // SAFETY: a wait on a mapped word, with a time that lives until it returns.
            unsafe {
                let address = word.as_ptr();
                libc::syscall(
                    libc::SYS_futex,
                    address,
                    libc::FUTEX_WAIT,
                    self.seen,
                    &raw const timeout,
                )
            };
        }
        let count = word.load(Ordering::SeqCst);
        let has_changed = count != self.seen;
        self.seen = count;
        Ok(has_changed.then_some(0))
    }

    fn connected(&mut self) -> bool {
        true
    }
}

impl Drop for FutexEndpoint {
    fn drop(&mut self) {
        // SAFETY: the mapping made in `endpoint`, which nothing refers to any more.
        unsafe { libc::munmap(self.page.as_ptr().cast(), PAGE_BYTES) };
        let _ = std::fs::remove_file(&self.path);
    }
}

/// iceoryx2's samples with its event service to wake their reader.
pub struct Events {
    /// Distinguishes runs.
    pub run: u32,
}

struct EventEndpoint {
    samples: Box<dyn Endpoint>,
    notifier: Notifier<ipc::Service>,
    listener: Listener<ipc::Service>,
    _node: Node<ipc::Service>,
}

impl Contender for Events {
    fn endpoint(&self, role: Role) -> Result<Box<dyn Endpoint + '_>, BenchError> {
        let samples = Raw::<64>(self.run).owned_endpoint(role)?;
        let node = node()?;
        let service = |topic: &str| {
            let name = format!("tidewire-bench/{}/event/{topic}", self.run);
            node.service_builder(&name.as_str().try_into().map_err(fail)?)
                .event()
                .open_or_create()
                .map_err(fail)
        };
        let (outgoing, incoming) = role.topics();
        let notifier = service(outgoing)?.notifier_builder().create().map_err(fail)?;
        let listener = service(incoming)?.listener_builder().create().map_err(fail)?;
        Ok(Box::new(EventEndpoint { samples, notifier, listener, _node: node }))
    }
}

impl Endpoint for EventEndpoint {
    fn send(&mut self, fill: u8) -> Result<(), BenchError> {
        self.samples.send(fill)?;
        self.notifier.notify().map(drop).map_err(fail)
    }

    fn poll(&mut self) -> Result<Option<u64>, BenchError> {
        if let Some(sum) = self.samples.poll()? {
            return Ok(Some(sum));
        }
        self.listener.timed_wait(|_| {}, WAIT_TIMEOUT).map_err(fail)?;
        self.samples.poll()
    }

    fn connected(&mut self) -> bool {
        self.samples.connected()
    }
}
