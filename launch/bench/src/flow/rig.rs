//! What all runs share: how programs are started, and how they are waited for.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tidewire_bus::testing::Domain;

use super::fail;
use super::program::Program;
use crate::tsdb::{Programs, interrupted};
use crate::{BenchError, disk, usage};

/// Keeps Cyclone DDS on loopback. Where that interface has no multicast, Tidewire finds it by
/// unicast at the well-known ports.
pub const CYCLONE_ON_LOOPBACK: (&str, &str) = (
    "CYCLONEDDS_URI",
    "<General><Interfaces><NetworkInterface name=\"lo\" multicast=\"true\"/></Interfaces></General>\
     <Discovery><ParticipantIndex>auto</ParticipantIndex><Peers><Peer address=\"127.0.0.1\"/></Peers></Discovery>",
);

/// Whatever takes longer counts as hanging.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct Rig<'a> {
    pub programs: &'a Programs<'a>,
    pub scratch: &'a Path,
    /// How long a writer writes.
    pub seconds: u32,
    pub stop: &'a AtomicBool,
}

impl Rig<'_> {
    /// A domain that nothing else on this machine uses.
    pub fn domain(&self) -> Result<Domain, BenchError> {
        Domain::borrow().map_err(fail)
    }

    pub fn folder(&self) -> Result<TempDir, BenchError> {
        disk::temp_dir(self.scratch).map_err(fail)
    }

    /// A command whose process ends with this one, even if this one is killed.
    pub fn command(&self, program: &Path) -> Command {
        (self.programs.run)(&[program.display().to_string()])
    }

    /// A subcommand of `tidewire` in a domain on loopback.
    pub fn tidewire(&self, subcommand: &str, domain: &Domain) -> Command {
        self.on_loopback(self.programs.tidewire, subcommand, domain)
    }

    /// The same for any edition of Tidewire.
    pub fn on_loopback(&self, program: &Path, subcommand: &str, domain: &Domain) -> Command {
        let mut command = self.command(program);
        command.args([subcommand, "--domain", &domain.id().to_string(), "--interface", "lo"]);
        // The user's configuration could name other interfaces, or the same one again.
        command.env_remove(CYCLONE_ON_LOOPBACK.0);
        command
    }

    /// Starts a subcommand of `tidewire`, and waits until it says that it is ready.
    pub fn start_node(&self, name: &'static str, command: Command) -> Result<Program, BenchError> {
        let mut node = Program::start(name, command, self.scratch)?;
        self.wait_for(&format!("{name} to start"), || {
            node.require_running()?;
            Ok(node.output().contains("started: ").then_some(()))
        })?;
        Ok(node)
    }

    /// Polls until `poll` returns a value.
    pub fn wait_for<T>(
        &self,
        what: &str,
        mut poll: impl FnMut() -> Result<Option<T>, BenchError>,
    ) -> Result<T, BenchError> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            interrupted(self.stop)?;
            if let Some(value) = poll()? {
                return Ok(value);
            }
            if Instant::now() > deadline {
                return Err(fail(format!("waited {} s in vain for {what}", TIMEOUT.as_secs())));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits until the processes have worked off their backlog, but no longer than `timeout`.
    pub fn await_idle(&self, processes: &[u32], timeout: Duration) -> Result<(), BenchError> {
        usage::await_idle(processes, timeout, self.stop).map_err(fail)?;
        interrupted(self.stop)
    }

    pub fn pause(&self, duration: Duration) -> Result<(), BenchError> {
        let start = Instant::now();
        while start.elapsed() < duration {
            interrupted(self.stop)?;
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    pub fn writing_time(&self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }
}
