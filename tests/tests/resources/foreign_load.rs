//! Load on the machine that a test has not started, and so cannot end.
//!
//! The controller undoes its steps only once a CPU is free, which beside such load is never. The
//! test then hides the kernel's CPU counters from its own processes. On an idle machine nothing is
//! hidden.

use std::time::Duration;

use super::*;

/// The kernel's counters of CPU time: see proc_stat(5).
const COUNTERS: &str = "/proc/stat";

/// A test's nodes need most of a CPU, and the controller wants a quarter of one to be left.
const NEEDED_CPUS: f64 = 1.25;

/// The unit of the counters, `USER_HZ`.
const TICKS_PER_SECOND: f64 = 100.0;

pub(super) struct ForeignLoad(());

impl ForeignLoad {
    /// Returns `None` on an idle machine. Call it before the test starts any process.
    pub fn detect() -> Option<Self> {
        let ticks_before = idle_ticks();
        std::thread::sleep(Duration::from_secs(1));
        let idle_cpus = (idle_ticks() - ticks_before) / TICKS_PER_SECOND;
        if idle_cpus >= NEEDED_CPUS {
            return None;
        }
        eprintln!("only {idle_cpus:.1} CPUs are idle, so the end of the load is simulated");

        // From here on, mounts apply only to this thread and to the processes that it starts.
        // SAFETY: the call takes no pointer, and this flag leaves file descriptors as they are.
        let result = unsafe { libc::unshare(libc::CLONE_NEWNS) };
        assert_eq!(result, 0, "this test needs an idle machine, or root");
        mount(&["--make-rprivate", "/"]);
        Some(Self(()))
    }

    /// Makes the counters stand still, so that no CPU seems to be in use.
    pub fn hide(self, sandbox: &Sandbox) {
        sandbox.write("counters", &read(COUNTERS));
        mount(&["--bind", sandbox.path("counters").to_str().unwrap(), COUNTERS]);
    }
}

/// The time that all CPUs together have been idle, or have waited for a disk.
fn idle_ticks() -> f64 {
    // The first line begins with `cpu`, user, nice, system, idle and iowait.
    let counters = read(COUNTERS);
    counters.split_whitespace().skip(4).take(2).map(|ticks| ticks.parse::<f64>().unwrap()).sum()
}

fn mount(arguments: &[&str]) {
    let output = CommandOutput::of(Command::new("mount").args(arguments));
    assert_eq!(output.code, Some(0), "{output}");
}
