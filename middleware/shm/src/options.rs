//! The settings of one participant's shared memory, and the directory that each user has by
//! default.

use std::path::PathBuf;
use std::time::Duration;

use crate::directory::{DEV_SHM, readable_entries};

/// A user's default root in /dev/shm is named with this and the user id.
const ROOT_NAME_PREFIX: &str = "tidewire-";

/// Options for [`ShmDomain::join`](crate::ShmDomain::join).
///
/// ```
/// use tidewire_shm::ShmOptions;
///
/// let options = ShmOptions { root: Some("/dev/shm/my-test".into()), ..ShmOptions::default() };
/// assert_eq!(options.linger.as_secs(), 2);
/// ```
#[derive(Clone, Debug)]
pub struct ShmOptions {
    /// Directory of all domains. `None`: the environment's `TIDEWIRE_SHM_DIR`, else
    /// `/dev/shm/tidewire-<uid>`. Participants find each other only under the same root.
    pub root: Option<PathBuf>,
    /// How long a dropped writer waits at most for readers to take its samples.
    pub linger: Duration,
    /// Within this time a participant notices that another one was killed.
    pub janitor_period: Duration,
    /// Address space one writer may spend on preallocated samples, in bytes. Memory is used only
    /// where samples were written, and reused first.
    pub segment_budget: usize,
}

impl Default for ShmOptions {
    fn default() -> Self {
        Self {
            root: None,
            linger: Duration::from_secs(2),
            janitor_period: Duration::from_millis(250),
            segment_budget: 128 << 20,
        }
    }
}

impl ShmOptions {
    /// The directory of all domains, with the defaults applied.
    pub(crate) fn root(&self) -> PathBuf {
        if let Some(root) = &self.root {
            return root.clone();
        }
        if let Some(root) = std::env::var_os("TIDEWIRE_SHM_DIR")
            && !root.is_empty()
        {
            return PathBuf::from(root);
        }
        let uid = rustix::process::getuid().as_raw();
        PathBuf::from(format!("{DEV_SHM}/{ROOT_NAME_PREFIX}{uid}"))
    }
}

/// Other users who have Tidewire participants on this host, live or killed, judging by their
/// directories in /dev/shm. Only processes of the same user share memory.
pub fn other_users() -> Vec<u32> {
    let own_uid = rustix::process::getuid().as_raw();
    let mut users: Vec<u32> = readable_entries(DEV_SHM)
        .filter_map(|entry| uid_of_root(entry.file_name().to_str()?))
        .filter(|uid| *uid != own_uid)
        .collect();
    users.sort_unstable();
    users
}

/// The user whose default root has this name, if it is one.
fn uid_of_root(name: &str) -> Option<u32> {
    name.strip_prefix(ROOT_NAME_PREFIX)?.parse().ok()
}
