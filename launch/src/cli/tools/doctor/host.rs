//! Checks of the host: open files, disk, resource control, clock and viewer.

use std::path::Path;

use tidewire_resources::host::{Abilities, Finding, Means};

use super::{Check, Verdict};
use crate::base::output::bytes;

pub fn open_files() -> Check {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let soft = limit.current.unwrap_or(u64::MAX);
    let remedy = "large graphs open many files: `ulimit -n 65536`, or LimitNOFILE= in the service";
    let verdict = match soft {
        n if n < 256 => Verdict::Fail,
        n if n < 1024 => Verdict::Warn,
        _ => Verdict::Ok,
    };
    let found = if soft == u64::MAX { "no limit".to_owned() } else { format!("{soft} allowed") };
    Check::new("open files", verdict, found, remedy)
}

pub fn disk(dir: &Path) -> Check {
    let name = "disk";
    let remedy =
        "recording stops before the disk is full: free some space or record elsewhere (`-d DIR`)";
    let Ok(stat) = rustix::fs::statvfs(dir) else {
        return Check::new(
            name,
            Verdict::Fail,
            format!("{} cannot be read", dir.display()),
            "give a folder that exists",
        );
    };
    let free = stat.f_bavail * stat.f_frsize;
    if rustix::fs::access(dir, rustix::fs::Access::WRITE_OK).is_err() {
        let remedy = "record into a folder of your own (`-d DIR`)";
        return Check::new(
            name,
            Verdict::Warn,
            format!("{} is not writable for this user", dir.display()),
            remedy,
        );
    }
    if let Some(kind) = tidewire_store::mount::remote(dir) {
        let remedy = "recorded blocks may get damaged there: record to a local disk (`-d DIR`) and copy the \
                      folder afterwards; it can be read from there";
        let found = format!("{} is on a remote file system ({kind})", dir.display());
        return Check::new(name, Verdict::Warn, found, remedy);
    }
    let verdict = match free {
        f if f < 256 << 20 => Verdict::Fail,
        f if f < 4 << 30 => Verdict::Warn,
        _ => Verdict::Ok,
    };
    Check::new(name, verdict, format!("{} free in {}", bytes(free), dir.display()), remedy)
}

/// How far `tidewire up` can assign CPU and memory to nodes by their classes.
pub fn resources() -> [Check; Means::ALL.len()] {
    let abilities = Abilities::probe();
    Means::ALL.map(|means| {
        let Finding { found, remedy } = abilities.finding(means);
        Check::new(
            means.name(),
            if remedy.is_some() { Verdict::Warn } else { Verdict::Ok },
            found,
            remedy.unwrap_or_default(),
        )
    })
}

pub fn clock() -> Check {
    let remedy = "latency between hosts and the order of samples depend on synchronised clocks: run chrony or \
                  systemd-timesyncd";
    let synchronised = Path::new("/run/systemd/timesync/synchronized").exists();
    let chrony = Path::new("/run/chrony").exists() || Path::new("/var/run/chronyd.pid").exists();
    if synchronised || chrony {
        Check::new("clock", Verdict::Ok, "a time service runs", "")
    } else {
        Check::new(
            "clock",
            Verdict::Warn,
            "no time service seen; on one host it does not matter",
            remedy,
        )
    }
}

pub fn viewer() -> Check {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found =
        std::env::split_paths(&path).map(|dir| dir.join("rerun")).find(|file| file.is_file());
    match found {
        Some(file) => Check::new("viewer", Verdict::Ok, format!("{}", file.display()), ""),
        None => Check::new(
            "viewer",
            Verdict::Ok,
            "no `rerun` in PATH: `tidewire view` serves its own web viewer on loopback",
            "",
        ),
    }
}
