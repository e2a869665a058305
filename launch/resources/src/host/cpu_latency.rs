//! Keeps idle CPUs out of sleep states that are too deep for a deadline: see the kernel's
//! power/pm_qos_interface.rst.

use std::fs::File;
use std::io::Write;
use std::time::Duration;

const DEVICE: &str = "/dev/cpu_dma_latency";

/// A longer deadline leaves time to wake any CPU.
pub(crate) const TIGHT_DEADLINE: Duration = Duration::from_millis(10);

/// Waking a CPU may take the deadline divided by this.
const DEADLINE_DIVISOR: u128 = 20;

/// A PM QoS request. It holds until this is dropped, or the process ends.
pub(crate) struct WakeLatencyRequest {
    _device: File,
    /// The maximum wake-up latency of a CPU.
    micros: i32,
}

pub(crate) fn is_allowed() -> bool {
    rustix::fs::access(DEVICE, rustix::fs::Access::WRITE_OK).is_ok()
}

impl WakeLatencyRequest {
    /// Requests a latency that suits `deadline`. Returns `None` if that is not needed or permitted.
    pub fn for_deadline(deadline: Duration) -> Option<Self> {
        if deadline > TIGHT_DEADLINE {
            return None;
        }
        let mut device = File::options().write(true).open(DEVICE).ok()?;

        // A hypervisor takes milliseconds to wake a halted CPU, but reports no such latency to its
        // guest. With 0, idle CPUs poll.
        let micros =
            if is_virtual_machine() { 0 } else { (deadline.as_micros() / DEADLINE_DIVISOR) as i32 };
        device.write_all(&micros.to_ne_bytes()).ok()?;
        Some(Self { _device: device, micros })
    }

    pub fn description(&self) -> String {
        match self.micros {
            0 => "kept awake".to_owned(),
            micros => format!("wake within {micros} µs"),
        }
    }
}

fn is_virtual_machine() -> bool {
    super::read("/proc/cpuinfo").split_whitespace().any(|flag| flag == "hypervisor")
}
