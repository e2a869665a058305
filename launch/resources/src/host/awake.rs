//! Keeps idle processors from a sleep that is too deep for a deadline: see the kernel's power/pm_qos_interface.rst.

use std::fs::File;
use std::io::Write;
use std::time::Duration;

const DEVICE: &str = "/dev/cpu_dma_latency";

/// A longer deadline leaves time to wake any processor.
pub(crate) const TIGHT: Duration = Duration::from_millis(10);

/// The request holds until this is dropped, or the process ends.
pub(crate) struct Awake {
    _device: File,
    /// How soon a processor has to wake.
    pub micros: i32,
}

pub(crate) fn is_allowed() -> bool {
    rustix::fs::access(DEVICE, rustix::fs::Access::WRITE_OK).is_ok()
}

impl Awake {
    /// `None` if that is not needed, or not allowed.
    pub fn within(deadline: Duration) -> Option<Self> {
        let mut device =
            (deadline <= TIGHT).then(|| File::options().write(true).open(DEVICE).ok())??;
        // A hypervisor takes milliseconds to wake a halted processor, and tells its guest of none. With 0 they poll.
        let is_guest =
            super::read("/proc/cpuinfo").split_whitespace().any(|flag| flag == "hypervisor");
        let micros = if is_guest { 0 } else { (deadline.as_micros() / 20) as i32 };
        device.write_all(&micros.to_ne_bytes()).ok()?;
        Some(Self { _device: device, micros })
    }
}
