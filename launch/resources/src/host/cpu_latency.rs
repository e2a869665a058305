//! Keeps idle CPUs out of sleep states that are too deep for a deadline: see the kernel's
//! power/pm_qos_interface.rst.

use std::fs::File;
use std::io::Write;
use std::time::Duration;

const DEVICE: &str = "/dev/cpu_dma_latency";

/// A longer deadline leaves time to wake any CPU.
pub(crate) const TIGHT_DEADLINE: Duration = Duration::from_millis(10);

/// A PM QoS request. It holds until this is dropped, or the process ends.
pub(crate) struct Awake {
    _device: File,
    /// The maximum wake-up latency of a CPU.
    pub micros: i32,
}

pub(crate) fn is_allowed() -> bool {
    rustix::fs::access(DEVICE, rustix::fs::Access::WRITE_OK).is_ok()
}

impl Awake {
    /// Requests a latency that suits `deadline`. `None` if that is not needed, or not permitted.
    pub fn within(deadline: Duration) -> Option<Self> {
        let mut device = (deadline <= TIGHT_DEADLINE)
            .then(|| File::options().write(true).open(DEVICE).ok())??;
        // A hypervisor takes milliseconds to wake a halted CPU, but reports no such latency to its
        // guest. With 0, idle CPUs poll.
        let is_guest =
            super::read("/proc/cpuinfo").split_whitespace().any(|flag| flag == "hypervisor");
        let micros = if is_guest { 0 } else { (deadline.as_micros() / 20) as i32 };
        device.write_all(&micros.to_ne_bytes()).ok()?;
        Some(Self { _device: device, micros })
    }
}
