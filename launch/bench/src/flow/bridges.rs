//! Two domains, joined by two processes of `tidewire bridge`.

use std::time::Duration;

use tempfile::TempDir;
use tidewire_bus::testing::Domain;

use super::fail;
use super::program::{Program, Usage};
use super::rig::Rig;
use super::route::BridgeLog;
use crate::BenchError;
use crate::port::free_port;

/// A bridge that is slower than the writer may have a backlog of many times the writing time.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(60);

/// The fields are dropped in their order: the processes end before their folder and domains are
/// released.
pub struct Bridges {
    sending: Program,
    receiving: Program,
    _logs: TempDir,
    pub writer_domain: Domain,
    pub reader_domain: Domain,
}

impl Bridges {
    /// Starts both for the topics that match `pattern`. They may not have connected yet on return.
    pub fn start(rig: &Rig<'_>, log: BridgeLog, pattern: &str) -> Result<Self, BenchError> {
        let writer_domain = rig.domain()?;
        let reader_domain = rig.domain()?;
        let logs = rig.folder()?;
        let endpoint = format!("tcp/127.0.0.1:{}", free_port().map_err(fail)?);

        let mut office = rig.tidewire("bridge", &reader_domain);
        office.args(["--site", "office", "--listen", &endpoint, "--allow", pattern]);
        let mut plant = rig.tidewire("bridge", &writer_domain);
        plant.args(["--site", "plant", "--connect", &endpoint, "--allow", pattern]);
        if log == BridgeLog::Disk {
            office.arg("--durable").arg(logs.path().join("office"));
            plant.arg("--durable").arg(logs.path().join("plant"));
        }

        // The listener comes first, so that the other's first attempt succeeds.
        let receiving = rig.start_node("the receiving bridge", office)?;
        let sending = rig.start_node("the sending bridge", plant)?;
        Ok(Self { sending, receiving, _logs: logs, writer_domain, reader_domain })
    }

    pub fn require_running(&mut self) -> Result<(), BenchError> {
        self.sending.require_running()?;
        self.receiving.require_running()
    }

    pub fn await_idle(&self, rig: &Rig<'_>) -> Result<(), BenchError> {
        rig.await_idle(&self.processes(), BACKLOG_TIMEOUT)
    }

    /// Ends both, and returns what they have used.
    pub fn stop(self) -> Result<Usage, BenchError> {
        let usage = Usage::of(&self.processes())?;
        self.sending.stop()?;
        self.receiving.stop()?;
        Ok(usage)
    }

    fn processes(&self) -> [u32; 2] {
        [self.sending.id(), self.receiving.id()]
    }
}
