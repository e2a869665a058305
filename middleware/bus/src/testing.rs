//! Allocates domain ids to concurrent tests.
//!
//! ```
//! use tidewire_bus::testing::{Domain, free_domain};
//!
//! assert_ne!(free_domain(), free_domain());
//! let numbers: Vec<u16> = (0..500).map(|_| Ok(Domain::borrow()?.id())).collect::<std::io::Result<_>>()?;
//! assert_ne!(numbers[0], numbers[1], "one that was given back rests for a while");
//! # Ok::<(), std::io::Error>(())
//! ```

use std::fs::{File, OpenOptions};
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use tidewire_transport::rtps;

/// Tests use the domains from 20 to 229.
const FIRST_DOMAIN: u32 = 20;
const DOMAIN_COUNT: u32 = 210;

/// The distance between two domains that a process tries in turn. It has no common factor with
/// [`DOMAIN_COUNT`], so all others are tried before one comes up again.
const DOMAIN_STRIDE: u32 = 37;

/// The domains of the shipped launch files, which do not take the locks.
const SHIPPED_DOMAINS: [u16; 3] = [42, 43, 44];

/// Held until the process ends, to keep its domains reserved.
static LOCKS: Mutex<Vec<File>> = Mutex::new(Vec::new());

/// A domain id that is reserved until this is dropped.
pub struct Domain {
    id: u16,
    lock: File,
}

impl Domain {
    /// Finds a domain id that no other test of this or another process uses (by file locks in the
    /// temporary directory) and whose first unicast port is free.
    ///
    /// # Errors
    /// All domains from 20 to 229 are taken, or the temporary directory cannot be written.
    pub fn borrow() -> std::io::Result<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let dir = std::env::temp_dir().join("tidewire-test-domains");
        std::fs::create_dir_all(&dir)?;

        for _ in 0..DOMAIN_COUNT {
            let step = NEXT.fetch_add(1, Ordering::Relaxed) % DOMAIN_COUNT;
            // The process id makes concurrent processes begin at different domains.
            let offset = (std::process::id() + step * DOMAIN_STRIDE) % DOMAIN_COUNT;
            if let Some(domain) = Self::try_reserve((FIRST_DOMAIN + offset) as u16, &dir) {
                return Ok(domain);
            }
        }
        Err(std::io::Error::other(
            "all DDS domains from 20 to 229 are taken: wait for other tests to end",
        ))
    }

    fn try_reserve(id: u16, lock_dir: &Path) -> Option<Self> {
        if SHIPPED_DOMAINS.contains(&id) {
            return None;
        }
        let path = lock_dir.join(id.to_string());
        let lock = OpenOptions::new().create(true).truncate(false).write(true).open(path).ok()?;
        lock.try_lock().ok()?;

        // A program that takes no lock may be using the domain.
        let port = rtps::PORT_BASE + rtps::DOMAIN_GAIN * id + rtps::UNICAST_OFFSET;
        UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).ok()?;
        Some(Self { id, lock })
    }

    /// The domain id.
    pub fn id(&self) -> u16 {
        self.id
    }
}

/// Like [`Domain::borrow`], but reserved until this process ends.
///
/// # Panics
/// If [`Domain::borrow`] fails.
pub fn free_domain() -> u16 {
    let Domain { id, lock } = Domain::borrow().unwrap_or_else(|error| panic!("{error}"));
    LOCKS.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).push(lock);
    id
}
