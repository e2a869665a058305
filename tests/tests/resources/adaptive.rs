//! The resource controller while `stress-ng` saturates all CPUs.
//!
//! The controller throttles nodes in steps, the least important first, and undoes the steps
//! afterwards. A step reads `node setting value: reason`.

use tidewire_bus::testing::free_domain;
use tidewire_tests::{Peer, root};

use super::foreign_load::ForeignLoad;
use super::*;

/// Returns a launch file with a simulated pump, and a recorder, detector and viewer that read it.
fn plant_launch_file(domain: u16) -> String {
    let model = root().join("launch/models/vibration.twm");
    format!(
        "domain: {domain}\nnodes:\n  \
           recorder: {{kind: record, params: {{http: '127.0.0.1:0'}}}}\n  \
           detector: {{kind: detect, needs: [recorder, viewer], params: {{models: '{}'}}}}\n  \
           viewer: {{kind: view, params: {{target: 'save:view.rrd'}}}}\n  \
           pump: {{kind: pump, needs: [recorder, detector, viewer]}}\n",
        model.display()
    )
}

/// A `stress-ng` with two workers for each CPU, which runs until it is dropped.
struct CpuLoad(Child);

impl CpuLoad {
    fn start(stress: &Path, sandbox: &Sandbox) -> Self {
        let workers = 2 * std::thread::available_parallelism().unwrap().get();
        let mut command = Command::new(stress);
        command.args(["-q", "-t", "300", "--cpu", &workers.to_string()]);
        Self(Child::spawn(command.current_dir(&sandbox.dir)))
    }
}

impl Drop for CpuLoad {
    fn drop(&mut self) {
        self.0.signal(libc::SIGTERM);
        self.0.wait(TIMEOUT);
    }
}

/// Asserts that the dashboard lists the viewer's last step, if this machine has a browser.
fn assert_dashboard_shows_throttling(run: &Run) {
    let page = run.dashboard_url().unwrap();
    let shown = CommandOutput::of(
        Peer::python("steps.py").args([&page, "viewer\tshows\t1 of 4 samples\t1 of 8 samples"]),
    );
    assert!(Peer::program("chromium").is_none() || shown.code == Some(0), "{shown}");
}

/// Kills the controller, and asserts that its successor leaves the throttled viewer as it is.
fn assert_controller_is_replaceable(run: &Run) {
    let controller = run.pid("controller");
    let viewer = run.pid("viewer");
    let before = priority(viewer);

    Command::new("kill").args(["-9", &controller.to_string()]).status().unwrap();
    until("another one runs", || run.pid("controller") != controller);

    assert_eq!((run.pid("viewer"), priority(viewer)), (viewer, before));
    assert!(!run.steps().iter().any(|step| step.starts_with("viewer shows all")));
}

#[test]
fn under_load_the_viewer_is_throttled_first_and_restored_afterwards() {
    let Some(stress) = Peer::program("stress-ng") else { return };
    let sandbox = Sandbox::new();
    let foreign_load = ForeignLoad::detect();
    let domain = free_domain();
    let run = sandbox.up("run", &plant_launch_file(domain), "");
    // A second run sees the same load, but must take no step.
    let frozen = sandbox.up(
        "frozen",
        "nodes: {eyes: {run: [sleep, '600'], resources: {class: view}}}",
        "--frozen",
    );
    run.await_step("pump priority");

    let load = CpuLoad::start(&stress, &sandbox);
    let throttling_steps = [
        "viewer shows 1 of 2",
        "viewer shows 1 of 8",
        "detector waiting batches of 5",
        "detector waiting batches of 20",
    ];
    assert!(throttling_steps.map(|step| run.await_step(step)).is_sorted(), "{:?}", run.steps());

    // Each step is on the bus and on the page, with its reason.
    let echo = Child::spawn(
        &mut sandbox.command(&format!("topic echo _tidewire/resources --json --domain {domain}")),
    );
    let line = echo.line_where(TIMEOUT, |line| line.contains("1 of 8 samples"));
    assert!(line.contains(r#""node":"viewer""#) && line.contains("CPU"), "{line}");
    assert_dashboard_shows_throttling(&run);

    assert_controller_is_replaceable(&run);
    assert_eq!(frozen.interrupt().summary["steps"], 0);

    drop(load);
    if let Some(foreign_load) = foreign_load {
        foreign_load.hide(&sandbox);
    }
    let restoring_steps = [
        "detector waiting sleeps: no node is behind",
        "viewer shows all samples: no node is behind",
    ];
    assert!(restoring_steps.map(|step| run.await_step(step)).is_sorted(), "{:?}", run.steps());
    let Outcome { summary, stderr, succeeded } = run.interrupt();
    assert!(succeeded && summary["topics"].as_array().unwrap().len() >= 3, "{summary}\n{stderr}");
}
