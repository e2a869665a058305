//! The checks of `tidewire doctor` for shared memory, over which the processes of one host exchange
//! samples.

use std::path::Path;
use std::time::Duration;

use tidewire_qos::Qos;
use tidewire_types::sensor::Temperature;

use super::{Check, Thresholds};
use crate::base::bus;
use crate::base::output::bytes;

const FREE_BYTES: Thresholds = Thresholds { fail_below: 64 << 20, warn_below: 512 << 20 };

/// The test sample goes to a high domain id, which deployments hardly use.
const TEST_DOMAIN: u16 = 230;

/// Whether `/dev/shm` exists, is writable and has room.
pub fn space() -> Check {
    let name = "shared memory";
    let remedy = "same-host transport keeps its buffers in /dev/shm: `mount -o remount,size=1G \
         /dev/shm`; in a container start it with `--shm-size=1g`";
    let path = Path::new("/dev/shm");
    let Ok(stat) = rustix::fs::statvfs(path) else {
        return Check::fail(name, "/dev/shm is missing", remedy);
    };
    let free = stat.f_bavail * stat.f_frsize;
    let found = format!("{} free in /dev/shm", bytes(free));
    if rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_err() {
        let remedy = "`chmod 1777 /dev/shm`";
        return Check::fail(name, "/dev/shm is not writable for this user", remedy);
    }
    let verdict = FREE_BYTES.judge(free);
    Check::new(name, verdict, found, remedy)
}

/// Sends one sample through shared memory, between two participants in this process.
pub fn works() -> Check {
    let name = "bus";
    let remedy =
        "see the reason above; TIDEWIRE_SHM_DIR=DIR puts this user's shared memory elsewhere";
    match test_sample_arrives() {
        Ok(true) => Check::ok(name, "a sample went from a writer to a reader on this host"),
        Ok(false) => Check::fail(name, "a sample did not arrive within 5 s", remedy),
        Err(error) => Check::fail(name, format!("{error:#}"), remedy),
    }
}

fn test_sample_arrives() -> anyhow::Result<bool> {
    let topic = format!("_tidewire/doctor/{}", std::process::id());
    let sender = bus::join(TEST_DOMAIN, "doctor-a", &bus::Network::default(), None)?;
    let receiver = bus::join(TEST_DOMAIN, "doctor-b", &bus::Network::default(), None)?;
    let reader = receiver.reader::<Temperature>(&topic, &Qos::event())?;
    let writer = sender.writer::<Temperature>(&topic, &Qos::event())?;

    writer.write(&Temperature { point: "doctor".into(), celsius: 36.6 })?;
    Ok(reader.recv_timeout(Duration::from_secs(5))?.is_some())
}

/// Processes of different users communicate over DDS, which is slower and often unintended.
pub fn one_user() -> Check {
    let name = "users";
    let others = tidewire_bus::other_users();
    if others.is_empty() {
        return Check::ok(name, "no other user runs Tidewire here");
    }
    let others: Vec<String> = others.iter().map(ToString::to_string).collect();
    Check::warn(
        name,
        format!("user ids with Tidewire participants here, besides ours: {}", others.join(", ")),
        "memory is shared by processes of one user; with others they exchange samples over DDS: \
         run all as one user (`User=` in services, `--user` of containers) for shared memory",
    )
}
