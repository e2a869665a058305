//! The resources that a launch file declares, and the defaults of each node kind.

use tidewire_bus::testing::free_domain;

use super::*;

fn plant() -> String {
    format!(
        "domain: {}\nnodes:\n  \
           recorder: {{kind: record}}\n  \
           pump: {{kind: pump, needs: recorder, resources: {{pin: 0, deadline: 5ms}}}}\n  \
           plain: {{run: [sleep, '600']}}\n  \
           eyes: {{run: [sleep, '600'], resources: {{class: view}}}}\n",
        free_domain()
    )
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
    let run = sandbox.up("run", &plant(), "--frozen");
    run.await_step("pump priority real-time 20");
    let base = priority(std::process::id()).0;
    let [recorder, pump, plain, eyes] =
        ["recorder", "pump", "plain", "eyes"].map(|node| run.pid(node));
    assert_eq!(
        [pump, recorder, plain, eyes].map(priority),
        [(base - 10, 20), (base - 5, 0), (base, 0), (base + 5, 0)]
    );
    let urgent = || {
        numbers(format!("/proc/{recorder}/task"))
            .into_iter()
            .filter(|it| !status(*it, "Name").is_empty() && priority(*it).1 > 0)
    };
    until("the intake alone is real-time", || {
        urgent().map(|it| status(it, "Name")).eq(["tidewire-record"])
    });
    assert_eq!(status(pump, "Cpus_allowed_list"), "0");
    assert!(status(pump, "VmLck") != "0 kB" && status(recorder, "VmLck") == "0 kB");
    let wakes = i32::from_ne_bytes(fs::read("/dev/cpu_dma_latency").unwrap().try_into().unwrap());
    assert!(wakes <= 250, "CPUs wake within {wakes} µs");
    let io =
        |pid: u32| CommandOutput::of(Command::new("ionice").args(["-p", &pid.to_string()])).out;
    assert_eq!([io(recorder), io(eyes)], ["best-effort: prio 0\n", "best-effort: prio 7\n"]);
    let groups = [recorder, eyes].map(|pid| group(pid, "cpu"));
    let weights = groups.each_ref().map(|dir| {
        [read(dir.join("cpu.weight")), read(dir.join("cpu.shares"))]
            .concat()
            .trim()
            .parse::<u32>()
            .unwrap()
    });
    assert_eq!(weights[0] / weights[1], 9, "{weights:?}");
    assert_eq!(group(plain, "cpu"), group(run.launcher.pid() as u32, "cpu"));
    let (_, stderr, succeeded) = run.end();
    assert!(succeeded && !groups.iter().any(|dir| dir.exists()), "{stderr}");

    let run = sandbox.up("bare", &plant(), "--unmanaged");
    until("the pump works", || status(run.pid("pump"), "Threads") != "1");
    assert_eq!(["pump", "eyes"].map(|node| priority(run.pid(node))), [(base, 0); 2]);
    assert_eq!(
        (status(run.pid("pump"), "Cpus_allowed_list"), run.steps()),
        ("0".to_owned(), vec![])
    );
    run.end();
}

#[test]
fn a_quota_holds_and_a_busy_control_node_loses_real_time() {
    let sandbox = Sandbox::new();
    if !sandbox.allows(&["real-time priority", "processor shares"]) {
        return;
    }
    let file = "nodes:\n  \
                  busy: {run: [sh, -c, 'while :; do :; done'], resources: {cpu: 10%}}\n  \
                  runaway: {run: [sh, -c, 'until [ -e go ]; do sleep 0.1; done; while :; do seq 99999 > /dev/null; done'], resources: {class: control}}\n";
    let run = sandbox.up("run", file, "--frozen");
    until("the kernel throttles it", || {
        let stat = read(group(run.pid("busy"), "cpu").join("cpu.stat"));
        stat.contains("nr_throttled") && !stat.contains("nr_throttled 0")
    });
    run.await_step("runaway priority real-time 20");
    assert_eq!(priority(run.pid("runaway")).1, 20);
    sandbox.write("go", "");
    until("the demotion is reported", || {
        run.steps().last().unwrap().contains("real-time threads may use 0.5")
    });
    assert_eq!(priority(run.pid("runaway")).1, 0);
    run.end();
}

#[test]
fn without_root_the_permitted_settings_apply_and_the_rest_is_reported() {
    let sandbox = Sandbox::without_root();
    if sandbox.user.is_none() {
        return tidewire_skip::skip!("it takes root to become a user without privileges");
    }
    let file = format!(
        "{}  driver: {{run: [sleep, '600'], resources: {{class: control, cpu: 0.5, pin: 999}}}}\n",
        plant()
    );
    let run = sandbox.up("run", &file, "");
    run.await_step("pump priority nice");
    let base = priority(std::process::id()).0;
    assert_eq!(
        ["pump", "driver", "eyes"].map(|node| priority(run.pid(node))),
        [(base, 0), (base, 0), (base + 5, 0)]
    );
    assert_eq!(status(run.pid("pump"), "Cpus_allowed_list"), "0");
    let lacks = [
        "`class`: SCHED_FIFO is not allowed",
        "`cpu`: no weights and quotas",
        "`pin`: there is no CPU 999",
        "memory cannot be locked",
    ];
    until("it reports what is missing", || lacks.iter().all(|it| read(&run.err).contains(it)));
    let (_, stderr, succeeded) = run.end();
    assert!(succeeded, "{stderr}");
    sandbox
        .cli("check run.yaml")
        .succeeds()
        .stderr_contains(&lacks)
        .stderr_contains(&["run.yaml:7:", "LimitRTPRIO=20"]);
    let doctor = sandbox.cli("doctor");
    assert!(
        ["warn  real-time priority", "warn  processor shares", "Delegate=yes"]
            .iter()
            .all(|it| doctor.out.contains(it)),
        "{doctor}"
    );
}

#[test]
fn child_processes_end_with_their_node() {
    let sandbox = Sandbox::new();
    let script = r#"(trap "" TERM; exec sleep 600) & echo $! > child; wait"#;
    let run = sandbox.up(
        "run",
        &format!("nodes: {{parent: {{run: [sh, -c, '{script}'], resources: {{class: compute}}}}}}"),
        "",
    );
    until("it has a child", || sandbox.read("child").ends_with('\n'));
    let child = sandbox.read("child").trim().parse().unwrap();
    run.end();
    until("that has ended", || !status(child, "State").starts_with('S'));
}

#[test]
fn errors_are_reported_with_location_and_remedy() {
    let sandbox = Sandbox::new();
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
