//! The memory limit of this process, of which each buffer and cache takes a [`Share`].
//!
//! It is what the process was given, or else half of the machine, and never more than its cgroup
//! allows. It is read once: buffers that exist do not follow a later change of the cgroup.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use tidewire_text::size::parse_size;

use crate::cgroup::CgroupLocation;
use crate::host::HostMemory;

/// The environment variable that gives a process its limit, such as `256MiB`.
pub const LIMIT_VARIABLE: &str = "TIDEWIRE_MEMORY";

/// No command works in less, so a smaller number has probably lost its unit.
pub const MIN_LIMIT_BYTES: u64 = 16 << 20;

static SOURCES: LazyLock<LimitSources> = LazyLock::new(LimitSources::read);
static LIMIT: LazyLock<AtomicU64> = LazyLock::new(|| AtomicU64::new(SOURCES.limit()));

#[derive(Debug, thiserror::Error)]
#[error("{LIMIT_VARIABLE} is `{0}`: write a size of at least 16MiB, such as 256MiB")]
pub struct InvalidLimit(String);

/// All that bounds the memory of a process, in bytes.
#[derive(Clone, Copy, Debug)]
struct LimitSources {
    given: Option<u64>,
    cgroup: Option<u64>,
    machine: u64,
}

impl LimitSources {
    fn read() -> Self {
        let cgroup = CgroupLocation::of("memory");
        Self {
            // The command line reports a wrong value. A library can only do without it.
            given: given_limit().unwrap_or_default(),
            cgroup: cgroup.as_ref().and_then(HostMemory::of_cgroup).map(|memory| memory.total),
            machine: HostMemory::of_machine().total,
        }
    }

    fn imposed(self) -> Option<u64> {
        let lowest = self.given.into_iter().chain(self.cgroup).min()?;
        Some(lowest.min(self.machine))
    }

    fn limit(self) -> u64 {
        // The other half belongs to the programs that the machine is there for.
        let wanted = self.given.unwrap_or(self.machine / 2);
        wanted.min(self.imposed().unwrap_or(u64::MAX))
    }
}

/// The value of [`LIMIT_VARIABLE`] in bytes, if it is set.
///
/// # Errors
/// It is not a size, or is too small.
pub fn given_limit() -> Result<Option<u64>, InvalidLimit> {
    parse_limit(&std::env::var(LIMIT_VARIABLE).unwrap_or_default())
}

/// Parses a value of [`LIMIT_VARIABLE`].
///
/// # Errors
/// It is not a size, or is too small.
pub fn parse_limit(text: &str) -> Result<Option<u64>, InvalidLimit> {
    if text.is_empty() {
        return Ok(None);
    }
    match parse_size(text) {
        Some(bytes) if bytes >= MIN_LIMIT_BYTES => Ok(Some(bytes)),
        _ => Err(InvalidLimit(text.to_owned())),
    }
}

/// The bytes that this process may use.
pub fn limit() -> u64 {
    LIMIT.load(Ordering::Relaxed)
}

/// The limit that a cgroup or [`LIMIT_VARIABLE`] sets, which child processes have to share.
pub fn imposed_limit() -> Option<u64> {
    SOURCES.imposed()
}

/// The bytes that are free now on the machine and in the cgroup, but at most the imposed limit.
pub fn available() -> u64 {
    let host = HostMemory::within(CgroupLocation::of("memory").as_ref());
    host.available.min(imposed_limit().unwrap_or(u64::MAX))
}

pub(crate) fn lower(bytes: u64) {
    LIMIT.fetch_min(bytes, Ordering::Relaxed);
}

/// The size of a buffer or cache: a fraction of the [`limit`], up to the size beyond which it would
/// gain nothing.
///
/// ```
/// use tidewire_memory::Share;
///
/// const CACHE: Share = Share::one_in(16).at_most(512 << 20);
/// assert_eq!(CACHE.bytes() as u64, (tidewire_memory::limit() / 16).min(512 << 20));
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Share {
    divisor: u64,
    max_bytes: usize,
}

impl Share {
    pub const fn one_in(divisor: u64) -> Self {
        Self { divisor, max_bytes: usize::MAX }
    }

    pub const fn at_most(self, max_bytes: usize) -> Self {
        Self { max_bytes, ..self }
    }

    #[inline]
    pub fn bytes(self) -> usize {
        (limit() / self.divisor).min(self.max_bytes as u64) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_what_was_given_or_half_of_the_machine_and_fits_the_cgroup() {
        for (given, cgroup, limit, imposed) in [
            (None, None, 500, None),
            (None, Some(200), 200, Some(200)),
            (None, Some(800), 500, Some(800)),
            (Some(700), None, 700, Some(700)),
            (Some(700), Some(200), 200, Some(200)),
            (Some(9000), None, 1000, Some(1000)),
        ] {
            let sources = LimitSources { given, cgroup, machine: 1000 };
            assert_eq!((sources.limit(), sources.imposed()), (limit, imposed), "{sources:?}");
        }
    }
}
