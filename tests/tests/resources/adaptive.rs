//! The resource controller while a load saturates all CPUs.

use tidewire_bus::testing::free_domain;
use tidewire_tests::{Peer, root};

use super::*;

fn plant(domain: u16) -> String {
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

struct Load(Child);

impl Drop for Load {
    fn drop(&mut self) {
        self.0.signal(libc::SIGTERM);
        self.0.wait(TIMEOUT);
    }
}

#[test]
fn under_load_the_viewer_is_throttled_first_and_restored_afterwards() {
    let Some(stress) = Peer::program("stress-ng") else { return };
    let (sandbox, domain) = (Sandbox::new(), free_domain());
    let run = sandbox.up("run", &plant(domain), "");
    let frozen = sandbox.up(
        "frozen",
        "nodes: {eyes: {run: [sleep, '600'], resources: {class: view}}}",
        "--frozen",
    );
    run.await_step("pump priority");
    let workers = 2 * std::thread::available_parallelism().unwrap().get();
    let load = Load(Child::spawn(
        Command::new(stress)
            .args(["-q", "-t", "300", "--cpu", &workers.to_string()])
            .current_dir(&sandbox.dir),
    ));
    let order = [
        "viewer shows 1 of 2",
        "viewer shows 1 of 8",
        "detector waiting batches of 5",
        "detector waiting batches of 20",
    ];
    assert!(order.map(|step| run.await_step(step)).is_sorted(), "{:?}", run.steps());

    // Each step is on the bus and on the page, with its reason.
    let echo = Child::spawn(
        &mut sandbox.command(&format!("topic echo _tidewire/resources --json --domain {domain}")),
    );
    let line = echo.line_where(TIMEOUT, |line| line.contains("1 of 8 samples"));
    assert!(line.contains(r#""node":"viewer""#) && line.contains("CPU"), "{line}");
    let page = run.dashboard_url().unwrap();
    let shown = CommandOutput::of(
        Peer::python("steps.py").args([&page, "viewer\tshows\t1 of 4 samples\t1 of 8 samples"]),
    );
    assert!(Peer::program("chromium").is_none() || shown.code == Some(0), "{shown}");

    // A controller that is killed affects no node.
    let (controller, viewer) = (run.pid("controller"), run.pid("viewer"));
    let before = priority(viewer);
    Command::new("kill").args(["-9", &controller.to_string()]).status().unwrap();
    until("another one runs", || run.pid("controller") != controller);
    assert_eq!((run.pid("viewer"), priority(viewer)), (viewer, before));
    assert!(!run.steps().iter().any(|step| step.starts_with("viewer shows all")));
    assert_eq!(frozen.end().0["steps"], 0);

    drop(load);
    let back = [
        "detector waiting sleeps: no node is behind",
        "viewer shows all samples: no node is behind",
    ];
    assert!(back.map(|step| run.await_step(step)).is_sorted(), "{:?}", run.steps());
    let (summary, stderr, succeeded) = run.end();
    assert!(succeeded && summary["topics"].as_array().unwrap().len() >= 3, "{summary}\n{stderr}");
}
