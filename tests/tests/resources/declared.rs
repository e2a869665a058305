//! The resources that a launch file declares, and the defaults of each node kind.
//!
//! Each test runs a launch file in a [`Sandbox`], and asks the kernel what its nodes have got. A
//! step is a change that the resource manager reports.

use tidewire_bus::testing::free_domain;

use super::*;

/// Returns a launch file with two built-in nodes, a program without a class, and one of the class
/// `view`.
fn plant_launch_file() -> String {
    format!(
        "domain: {}\nnodes:\n  \
           recorder: {{kind: record, resources: {{class: record}}}}\n  \
           pump: {{kind: pump, needs: recorder, resources: {{pin: 0, deadline: 5ms}}}}\n  \
           plain: {{run: [sleep, '600']}}\n  \
           eyes: {{run: [sleep, '600'], resources: {{class: view}}}}\n",
        free_domain()
    )
}

/// Returns the priority of a thread that is not real-time.
fn nice(nice: i32) -> Priority {
    Priority { nice, real_time: 0 }
}

fn real_time_thread_names(pid: u32) -> Vec<String> {
    let threads = process_ids_in(format!("/proc/{pid}/task")).into_iter();
    // A thread that has just ended has no name.
    threads
        .filter(|&thread| !proc_status(thread, "Name").is_empty() && priority(thread).real_time > 0)
        .map(|thread| proc_status(thread, "Name"))
        .collect()
}

fn io_priority(pid: u32) -> String {
    CommandOutput::of(Command::new("ionice").args(["-p", &pid.to_string()])).out
}

/// Reads whichever file the cgroup has: that of version 2, or that of version 1.
fn cpu_weight(cgroup: &Path) -> u32 {
    let weight = read(cgroup.join("cpu.weight")) + &read(cgroup.join("cpu.shares"));
    weight.trim().parse().unwrap()
}

#[test]
fn nodes_get_the_resources_of_their_class_and_cgroups_are_removed() {
    let sandbox = Sandbox::new();
    if !sandbox.allows(&[
        "real-time priority",
        "priorities",
        "processor shares",
        "locked memory",
        "waking",
    ]) {
        return;
    }

    let run = sandbox.up("run", &plant_launch_file(), "--frozen");
    run.await_step("pump priority real-time 20");
    let base = priority(std::process::id()).nice;
    let [recorder, pump, plain, eyes] =
        ["recorder", "pump", "plain", "eyes"].map(|node| run.pid(node));

    // Niceness is relative to that of the launcher, which inherits ours.
    assert_eq!(priority(pump), Priority { nice: base - 10, real_time: 20 });
    assert_eq!(priority(recorder), nice(base - 5));
    assert_eq!(priority(plain), nice(base));
    assert_eq!(priority(eyes), nice(base + 5));
    until("the intake alone is real-time", || {
        real_time_thread_names(recorder) == ["tidewire-record"]
    });

    // The pump is pinned, its memory is locked, and the CPUs wake in time for it.
    assert_eq!(proc_status(pump, "Cpus_allowed_list"), "0");
    assert!(proc_status(pump, "VmLck") != "0 kB" && proc_status(recorder, "VmLck") == "0 kB");
    let wakes = i32::from_ne_bytes(fs::read("/dev/cpu_dma_latency").unwrap().try_into().unwrap());
    assert!(wakes <= 250, "CPUs wake within {wakes} µs");

    // The recorder gets more of the disk and of the CPUs than a viewer.
    assert_eq!(io_priority(recorder), "best-effort: prio 0\n");
    assert_eq!(io_priority(eyes), "best-effort: prio 7\n");
    let groups = [recorder, eyes].map(|pid| cgroup_dir(pid, "cpu"));
    let weights = groups.each_ref().map(|dir| cpu_weight(dir));
    assert_eq!(weights[0] / weights[1], 9, "{weights:?}");
    assert_eq!(cgroup_dir(plain, "cpu"), cgroup_dir(run.launcher.pid() as u32, "cpu"));

    let Outcome { stderr, succeeded, .. } = run.interrupt();
    assert!(succeeded && !groups.iter().any(|dir| dir.exists()), "{stderr}");

    // Without the manager, only the pinning remains.
    let run = sandbox.up("bare", &plant_launch_file(), "--unmanaged");
    until("the pump works", || proc_status(run.pid("pump"), "Threads") != "1");
    assert_eq!(["pump", "eyes"].map(|node| priority(run.pid(node))), [nice(base); 2]);
    assert_eq!(proc_status(run.pid("pump"), "Cpus_allowed_list"), "0");
    assert_eq!(run.steps(), Vec::<String>::new());
    run.interrupt();
}

/// The threads of a process and of its children.
fn threads_below(pid: u32) -> Vec<u32> {
    let mut threads = process_ids_in(format!("/proc/{pid}/task"));
    for thread in threads.clone() {
        let children = read(format!("/proc/{pid}/task/{thread}/children"));
        for child in children.split_whitespace() {
            threads.extend(threads_below(child.parse().unwrap()));
        }
    }
    threads
}

#[test]
fn nodes_that_ask_for_nothing_outrank_nobody_and_sleep_while_idle() {
    const MAX_WAKEUPS_PER_SECOND: f64 = 30.0;
    let sandbox = Sandbox::new();
    let file = format!(
        "domain: {}\nnodes:\n  \
           recorder: {{kind: record}}\n  \
           bridge: {{kind: bridge, params: {{site: robot, durable: log}}}}\n",
        free_domain()
    );
    let run = sandbox.up("run", &file, "");
    run.await_step("recorder priority");
    run.await_step("bridge priority");
    let threads = || threads_below(run.launcher.pid() as u32);

    let wakeups = || -> u64 {
        let counts = threads().into_iter().map(|id| proc_status(id, "voluntary_ctxt_switches"));
        counts.filter_map(|count| count.parse::<u64>().ok()).sum()
    };
    until("they hardly wake", || {
        let began = std::time::Instant::now();
        let before = wakeups();
        std::thread::sleep(std::time::Duration::from_secs(2));
        // The sum falls when a thread ends.
        let count = wakeups().checked_sub(before).unwrap_or(u64::MAX);
        count as f64 / began.elapsed().as_secs_f64() <= MAX_WAKEUPS_PER_SECOND
    });

    let base = priority(std::process::id()).nice;
    let recorder = run.pid("recorder");
    assert!(threads().into_iter().map(priority).all(|of| of.nice >= base && of.real_time == 0));
    assert_eq!(io_priority(recorder), io_priority(std::process::id()));
    let compaction = threads().into_iter().find(|id| proc_status(*id, "Name") == "store-merge");
    assert!(priority(compaction.unwrap()).nice > base);
    run.interrupt();
}

#[test]
fn a_quota_holds_and_a_busy_control_node_loses_real_time() {
    let sandbox = Sandbox::new();
    if !sandbox.allows(&["real-time priority", "processor shares"]) {
        return;
    }
    // `busy` spins from the start, and `runaway` once the file `go` exists.
    let file = "nodes:\n  \
                  busy: {run: [sh, -c, 'while :; do :; done'], resources: {cpu: 10%}}\n  \
                  runaway: {run: [sh, -c, 'until [ -e go ]; do sleep 0.1; done; \
                                           while :; do seq 99999 > /dev/null; done'], \
                            resources: {class: control}}\n";
    let run = sandbox.up("run", file, "--frozen");

    until("the kernel throttles it", || {
        let stat = read(cgroup_dir(run.pid("busy"), "cpu").join("cpu.stat"));
        stat.contains("nr_throttled") && !stat.contains("nr_throttled 0")
    });

    run.await_step("runaway priority real-time 20");
    assert_eq!(priority(run.pid("runaway")).real_time, 20);

    sandbox.write("go", "");
    until("the demotion is reported", || {
        run.steps().last().unwrap().contains("real-time threads may use 0.5")
    });
    assert_eq!(priority(run.pid("runaway")).real_time, 0);
    run.interrupt();
}

#[test]
fn without_root_the_permitted_settings_apply_and_the_rest_is_reported() {
    let sandbox = Sandbox::without_root();
    if sandbox.user.is_none() {
        return tidewire_skip::skip!("it takes root to become a user without privileges");
    }
    let file = format!(
        "{}  driver: {{run: [sleep, '600'], resources: {{class: control, cpu: 0.5, pin: 999}}}}\n",
        plant_launch_file()
    );

    let run = sandbox.up("run", &file, "");
    run.await_step("pump priority nice");

    let base = priority(std::process::id()).nice;
    assert_eq!(
        ["pump", "driver", "eyes"].map(|node| priority(run.pid(node))),
        [nice(base), nice(base), nice(base + 5)]
    );
    assert_eq!(proc_status(run.pid("pump"), "Cpus_allowed_list"), "0");

    let warnings = [
        "`class`: SCHED_FIFO is not allowed",
        "`cpu`: no weights and quotas",
        "`pin`: there is no CPU 999",
        "memory cannot be locked",
    ];
    until("it reports what is missing", || {
        warnings.iter().all(|warning| read(&run.err).contains(warning))
    });
    let Outcome { stderr, succeeded, .. } = run.interrupt();
    assert!(succeeded, "{stderr}");

    // `check` and `doctor` say the same, with the remedies.
    sandbox
        .cli("check run.yaml")
        .succeeds()
        .stderr_contains(&warnings)
        .stderr_contains(&["run.yaml:7:", "LimitRTPRIO=20"]);
    let doctor = sandbox.cli("doctor");
    for finding in ["warn  real-time priority", "warn  processor shares", "Delegate=yes"] {
        assert!(doctor.out.contains(finding), "{doctor}");
    }
}

#[test]
fn child_processes_end_with_their_node() {
    let sandbox = Sandbox::new();
    // The child ignores SIGTERM.
    let script = r#"(trap "" TERM; exec sleep 600) & echo $! > child; wait"#;
    let run = sandbox.up(
        "run",
        &format!("nodes: {{parent: {{run: [sh, -c, '{script}'], resources: {{class: compute}}}}}}"),
        "",
    );
    until("it has a child", || sandbox.read("child").ends_with('\n'));
    let child = sandbox.read("child").trim().parse().unwrap();

    run.interrupt();

    until("that has ended", || !proc_status(child, "State").starts_with('S'));
}

#[test]
fn errors_are_reported_with_location_and_remedy() {
    let sandbox = Sandbox::new();

    // Mistakes in a node.
    for (keys, message) in [
        ("resources: {class: contrl}", "did you mean `control`"),
        ("resources: {cpu: [0, 1]}", "CPUs by number are `pin`"),
        ("resources: {cpu: 0}", "0.5, 50% or 500m"),
        ("resources: {memory: 512}", "such as 256MiB"),
        ("resources: {deadline: 5}", "duration"),
        ("resources: {mem: 1G}", "known: class, cpu, memory, pin, deadline"),
        ("cpu: 0, resources: {pin: 1}", "keep one of them"),
        ("host: edge", "declare it: `hosts: {edge:"),
    ] {
        sandbox.write("a.yaml", &format!("nodes:\n  pump: {{kind: pump, {keys}}}\n"));
        sandbox.cli("check a.yaml").fails_with(1, &["a.yaml:2:", message]);
    }

    // Mistakes in a host.
    for (host, message) in [
        ("edge: {}", "either `ssh` or `agent`"),
        ("edge: {agent: 'edge:99999', key: k}", "a port up to 65535"),
        ("edge: {agent: edge}", "launchers that hold its key"),
        ("edge: {agent: edge, key: none.key}", "cannot use the key none.key"),
        ("edge: {agent: edge, key: a.yaml}", "is not an agent key"),
        ("edge: {ssh: -oProxyCommand=x}", "not an ssh destination"),
        ("edge: {ssh: edge, timeout: 1ms}", "from 2s"),
        ("local: {ssh: edge}", "is not a valid host name"),
    ] {
        sandbox.write("a.yaml", &format!("hosts:\n  {host}\nnodes: {{pump: {{kind: pump}}}}\n"));
        sandbox.cli("check a.yaml").fails_with(1, &["a.yaml:2:", message]);
    }
}
