//! The checks of `tidewire doctor` for the host: open files, disk and its wear, resource control,
//! clock and viewer.

use std::path::Path;

use tidewire_log::disk::DeviceWrites;
use tidewire_resources::host::{Abilities, Finding, Means};

use super::{Check, Thresholds};
use crate::base::output::bytes;

const OPEN_FILES: Thresholds = Thresholds { fail_below: 256, warn_below: 1024 };
const FREE_DISK_BYTES: Thresholds = Thresholds { fail_below: 256 << 20, warn_below: 4 << 30 };

pub fn open_files() -> Check {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let soft_limit = limit.current.unwrap_or(u64::MAX);
    let remedy = "large graphs open many files: `ulimit -n 65536`, or LimitNOFILE= in the service";
    let verdict = OPEN_FILES.judge(soft_limit);
    let found = if soft_limit == u64::MAX {
        "no limit".to_owned()
    } else {
        format!("{soft_limit} allowed")
    };
    Check::new("open files", verdict, found, remedy)
}

/// Whether recordings can be written to `dir`: it must be writable and local, and have space.
pub fn disk(dir: &Path) -> Check {
    let name = "disk";
    let remedy =
        "recording stops before the disk is full: free some space or record elsewhere (`-d DIR`)";
    let Ok(stat) = rustix::fs::statvfs(dir) else {
        return Check::fail(
            name,
            format!("{} cannot be read", dir.display()),
            "give a folder that exists",
        );
    };
    let free = stat.f_bavail * stat.f_frsize;
    if rustix::fs::access(dir, rustix::fs::Access::WRITE_OK).is_err() {
        let remedy = "record into a folder of your own (`-d DIR`)";
        return Check::warn(
            name,
            format!("{} is not writable for this user", dir.display()),
            remedy,
        );
    }
    if let Some(kind) = tidewire_store::mount::remote(dir) {
        let remedy = "recorded blocks may get damaged there: record to a local disk (`-d DIR`) \
             and copy the folder afterwards; it can be read from there";
        let found = format!("{} is on a remote file system ({kind})", dir.display());
        return Check::warn(name, found, remedy);
    }
    let verdict = FREE_DISK_BYTES.judge(free);
    Check::new(name, verdict, format!("{} free in {}", bytes(free), dir.display()), remedy)
}

/// What is written a day to the device of `dir`. No device says how much it endures, so this only
/// informs.
pub fn wear(dir: &Path) -> Check {
    let found = match DeviceWrites::of(dir) {
        Some(writes) => describe_wear(writes),
        None => {
            format!("bytes written a day are unknown: {} is on no single device", dir.display())
        }
    };
    Check::ok("wear", found)
}

fn describe_wear(writes: DeviceWrites) -> String {
    let hours = writes.uptime.as_secs_f64() / 3600.0;
    format!(
        "{} written a day to this disk by all programs ({} in the {hours:.1} hours since boot)",
        bytes(writes.bytes_per_day()),
        bytes(writes.bytes)
    )
}

/// One check for each means by which `tidewire up` assigns CPU and memory to nodes.
pub fn resources() -> [Check; Means::ALL.len()] {
    let abilities = Abilities::probe();
    Means::ALL.map(|means| {
        let Finding { found, remedy } = abilities.finding(means);
        match remedy {
            Some(remedy) => Check::warn(means.name(), found, remedy),
            None => Check::ok(means.name(), found),
        }
    })
}

/// Looks for the files that systemd-timesyncd and chrony leave under `/run`.
pub fn clock() -> Check {
    let remedy = "latency between hosts and the order of samples depend on synchronised clocks: \
         run chrony or systemd-timesyncd";
    let has_timesyncd = Path::new("/run/systemd/timesync/synchronized").exists();
    let has_chrony =
        Path::new("/run/chrony").exists() || Path::new("/var/run/chronyd.pid").exists();
    if has_timesyncd || has_chrony {
        Check::ok("clock", "a time service runs")
    } else {
        Check::warn("clock", "no time service seen; on one host it does not matter", remedy)
    }
}

/// Looks for a native Rerun viewer. The check always passes, because none is needed.
pub fn viewer() -> Check {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found =
        std::env::split_paths(&path).map(|dir| dir.join("rerun")).find(|file| file.is_file());
    match found {
        Some(file) => Check::ok("viewer", format!("{}", file.display())),
        None => Check::ok(
            "viewer",
            "no `rerun` in PATH: `tidewire view` serves its own web viewer on loopback",
        ),
    }
}
