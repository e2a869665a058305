//! Memory limits of launched nodes, and what the launcher does with a node that leaks.
//!
//! The nodes are mostly small scripts in a [`Sandbox`]. A step is a change that the resource
//! manager reports, as `node setting value: reason`.

use tidewire_tests::{Groups, Server, free_address, memory_kib};

use super::*;

/// Takes 1 MiB more every 25 ms in a child of the node, and never more than 512 MiB.
const LEAK: &str = r#"[sh, -c, 'echo begun; perl -e "for (1..512) { push @a, q(x) x (1<<20); select undef, undef, undef, 0.025 }"; sleep 600']"#;

/// Asserts that the node `leaks` is restarted for `reason` while `beside` keeps running, and ends
/// the run.
fn assert_only_leak_restarts(sandbox: &Sandbox, run: Run, reason: &str) {
    let beside = run.pid("beside");
    until("it has begun again", || {
        sandbox.read("run/logs/leaks.log").matches("begun").count() >= 2
    });
    assert_eq!(run.pid("beside"), beside);

    let steps = run.steps();
    assert!(
        steps.iter().any(|step| step.starts_with("leaks memory stopped") && step.contains(reason)),
        "{steps:?}"
    );

    let Outcome { stderr, succeeded, .. } = run.interrupt();
    assert!(succeeded && stderr.contains("leaks was stopped"), "{stderr}");
}

/// Returns a launch file with the node `leaks`, which has these `resources`, and the idle node
/// `beside`.
fn leaking_launch_file(resources: &str) -> String {
    let respawn = "respawn: {backoff: 100ms, max: unlimited}";
    format!(
        "nodes:\n  \
           leaks: {{run: {LEAK}, {respawn}, resources: {resources}}}\n  \
           beside: {{run: [sleep, '600']}}\n"
    )
}

#[test]
fn a_node_over_its_memory_limit_is_restarted() {
    for new_sandbox in [Sandbox::new, Sandbox::without_root] {
        let sandbox = new_sandbox();
        let run = sandbox.up("run", &leaking_launch_file("{memory: 40MiB}"), "");
        assert_only_leak_restarts(&sandbox, run, "40 MiB");
    }
}

#[test]
fn pages_that_workers_share_with_their_parent_count_once() {
    let sandbox = Sandbox::new();
    // Eight processes share 20 MiB, which would exceed the limit if it counted for each.
    let forks = r#"[perl, -e, '$a = q(x) x (20<<20); fork; fork; fork; open F, ">>forked"; print F "x"; close F; sleep 600']"#;
    let file = format!(
        "nodes:\n  \
           forks: {{run: {forks}, resources: {{memory: 100MiB}}}}\n  \
           leaks: {{run: {LEAK}, resources: {{memory: 100MiB}}}}\n"
    );

    let run = sandbox.up("run", &file, "");
    until("all workers are there", || sandbox.read("forked").len() >= 8);
    // The end of the leaking node shows that the limits have been checked.
    run.await_step("leaks memory stopped");

    assert!(!run.steps().iter().any(|step| step.starts_with("forks")), "{:?}", run.steps());
    run.interrupt();
}

#[test]
fn a_server_refuses_an_oversized_result_and_releases_memory_when_idle() {
    let sandbox = Sandbox::new();
    let run = sandbox.up(
        "run",
        "nodes: {server: {kind: serve, params: {http: '127.0.0.1:0'}, resources: {memory: 128MiB}}}",
        "",
    );
    let page = wait_for("the server listens", || run.dashboard_url());
    let curl = |path: &str, options: &[&str]| {
        let mut command = Command::new("curl");
        command.arg("-s").arg(page.clone() + path).args(options);
        CommandOutput::of(command.current_dir(&sandbox.dir)).out
    };
    curl("query", &["--data-urlencode", "q=create database x"]);
    for part in 0..6 {
        let lines: String =
            (0..100_000).map(|row| format!("m v={row} {}\n", part * 100_000 + row)).collect();
        sandbox.write("lines", &lines);
        assert_eq!(curl("write?db=x", &["--data-binary", "@lines"]), "");
    }

    let response = curl("query?db=x", &["--data-urlencode", "q=select v, v, v, v, v, v from m"]);
    assert!(
        response.contains("error") && response.len() < 1000,
        "{}",
        &response[..response.len().min(300)]
    );

    // This step is reported only when the node's memory has shrunk.
    run.await_step("server memory");
    assert_eq!(run.interrupt().summary["nodes"][0]["restarts"], 0);

    sandbox.write("small.yaml", "nodes: {server: {kind: serve, resources: {memory: 16MiB}}}");
    sandbox.cli("check small.yaml").succeeds().stderr_contains(&["with less than 128 MiB"]);
}

#[test]
fn shared_memory_is_no_way_around_a_limit() {
    let sandbox = Sandbox::new();
    let shared = tempfile::tempdir_in("/dev/shm").unwrap();
    if !sandbox.allows(&["memory limits"]) {
        return;
    }
    let script = format!(
        "for n in $(seq 60); do head -c 1M /dev/zero > {}/$n; done; sleep 600",
        shared.path().display()
    );
    let file =
        format!("nodes: {{fills: {{run: [sh, -c, '{script}'], resources: {{memory: 16MiB}}}}}}");

    let run = sandbox.up("run", &file, "");

    run.await_step("fills memory stopped");
    run.interrupt();
}

#[test]
fn a_node_without_a_limit_is_stopped_before_its_host_is_full() {
    let sandbox = Sandbox::new();
    // The host is a control group inside our own.
    let host =
        cgroup_dir(std::process::id(), "memory").join(format!("small-host-{}", std::process::id()));
    let limit = host.join("memory.limit_in_bytes");
    if fs::create_dir(&host).is_err() || fs::write(&limit, "300M").is_err() {
        let _ = fs::remove_dir(&host);
        return tidewire_skip::skip!("it takes root and cgroup v1 to make a small host");
    }

    sandbox.write("run.yaml", &leaking_launch_file("{}"));
    let line = format!(
        "echo $$ > {}/cgroup.procs && exec ./tidewire up run.yaml --json --for 0 -o run",
        host.display()
    );
    let run =
        sandbox.start("run", Command::new("sh").args(["-c", &line]).current_dir(&sandbox.dir));

    assert_only_leak_restarts(&sandbox, run, "the host has only");
    assert!(read(host.join("memory.oom_control")).contains("oom_kill 0"));
    until("the host is empty", || fs::remove_dir(&host).is_ok());
}

#[test]
fn nodes_share_the_limit_of_their_launcher() {
    let sandbox = Sandbox::new();
    let tell = "[sh, -c, 'echo limit $TIDEWIRE_MEMORY; sleep 600']";
    let file = format!(
        "nodes:\n  \
           one: {{run: {tell}}}\n  \
           other: {{run: {tell}}}\n  \
           declared: {{run: {tell}, resources: {{memory: 100MiB}}}}\n"
    );
    sandbox.write("run.yaml", &file);

    let mut command = sandbox.command("up run.yaml --json --for 0 -o run");
    let run = sandbox.start("run", command.env("TIDEWIRE_MEMORY", "250MiB"));

    // The launcher has a part too.
    for (node, mebibytes) in [("one", 50), ("other", 50), ("declared", 100)] {
        let log = || sandbox.read(&format!("run/logs/{node}.log"));
        until("the node tells its limit", || log().contains("limit"));
        assert!(log().contains(&format!("limit {}B", mebibytes << 20)), "{}", log());
    }
    run.interrupt();

    let mut without_unit = sandbox.command("check run.yaml");
    let refusal = CommandOutput::of(without_unit.env("TIDEWIRE_MEMORY", "512"));
    assert!(refusal.err.contains("such as 256MiB"), "{}", refusal.err);
}

#[test]
fn a_server_takes_a_backlog_and_recovers_within_the_limit_that_it_is_given() {
    const LIMIT_MIB: u64 = 64;
    const BATCHES: usize = 100;
    const ROWS: usize = 100;
    let sandbox = Sandbox::new();
    let start = || {
        let mut command = sandbox.command("serve --json -d plant --http 127.0.0.1:0");
        Server::start(command.env("TIDEWIRE_MEMORY", format!("{LIMIT_MIB}MiB")))
    };
    let assert_within_limit = |server: &Server| {
        let heap_mib = memory_kib(server.process.pid(), "RssAnon").unwrap() >> 10;
        assert!(heap_mib < LIMIT_MIB, "{heap_mib} MiB");
    };

    // These are 100 MB, which a server without a limit would keep in memory.
    let server = start();
    let padding = "x".repeat(10_000);
    for batch in 0..BATCHES {
        let times = batch * ROWS..(batch + 1) * ROWS;
        let lines: String = times.map(|time| format!("m v=\"{time}{padding}\" {time}\n")).collect();
        server.write_lines(lines);
        assert_within_limit(&server);
    }

    // It is killed when it is dropped.
    drop(server);
    let server = start();
    assert_within_limit(&server);
    assert_eq!(server.sql("SELECT count(*) FROM m"), (BATCHES * ROWS).to_string());
}

#[test]
fn a_table_refuses_new_series_beyond_its_memory_and_takes_the_others() {
    let sandbox = Sandbox::new();
    let server = small_server(&sandbox, "-d plant");
    let padding = "x".repeat(1000);
    let line = |id: usize| format!("orders,id={id}{padding} price=1 {id}\n");

    // The ids take 6 MB, of which a sixteenth of the limit has room for two thirds.
    let mut refusals = Vec::new();
    for batch in 0..6 {
        let lines: String = (batch * 1000..(batch + 1) * 1000).map(line).collect();
        let (status, body) = server.call("POST /write", &[], lines);
        refusals.extend((status != 204).then_some((status, body)));
    }
    let point = r#"{"measurement": "orders", "value": 1, "tags": {"id": "new"}}"#;
    refusals.push(server.call("POST /ingest", &["Content-Type: application/json"], point));
    let values = r#"[{"plugin": "orders", "host": "new", "type": "gauge", "time": 1,
                      "dsnames": ["price"], "values": [1]}]"#;
    refusals.push(server.call("POST /api/v1/collectd", &[], values));

    assert_eq!(refusals.len(), 4, "{refusals:?}");
    for (status, body) in refusals {
        assert!(status == 400 && body.contains("a field instead of a tag"), "{status} {body}");
    }
    server.write_lines(line(7) + "other,id=1 price=1\n");
}

/// Starts a server that has 4 MiB for series.
fn small_server(sandbox: &Sandbox, options: &str) -> Server {
    let mut command = sandbox.command(&format!("serve --json --http 127.0.0.1:0 {options}"));
    Server::start(command.env("TIDEWIRE_MEMORY", "64MiB"))
}

/// A thousand lines of new series, whose tags take 1 MB.
fn orders(batch: usize) -> String {
    let line = |id| format!("orders,id={id:01000} price=1 {id}\n");
    (batch * 1000..(batch + 1) * 1000).map(line).collect()
}

#[test]
fn many_small_tables_share_the_limit_of_series() {
    let sandbox = Sandbox::new();
    let server = small_server(&sandbox, "-d plant");
    let line = |id: usize| format!("orders{},id={id:01000} price=1 {id}\n", id / 20);

    let refusal = (0..6).find_map(|batch| {
        let lines = String::from_iter((batch * 1000..(batch + 1) * 1000).map(line));
        let (status, body) = server.call("POST /write", &[], lines);
        (status != 204).then_some(body)
    });

    let body = refusal.expect("6 MB of series do not fit");
    assert!(body.contains("no more series fit"), "{body}");
    server.write_lines(line(7));
}

/// Sends 12 MB of new names, and returns how the last ones were refused.
fn flood(server: &Server, request: &str, point: impl Fn(String) -> String) -> String {
    let mut answer = String::new();
    for batch in 0..12 {
        let names = (batch * 1000..(batch + 1) * 1000).map(|id| format!("n{id:01000}"));
        let body = String::from_iter(names.map(&point));
        answer = server.call(request, &["Content-Type: application/x-ndjson"], body).1;
    }
    answer
}

#[test]
fn names_of_tables_and_fields_share_the_limit_of_series() {
    type PointNamed = fn(String) -> String;
    let points: [(&str, PointNamed); 4] = [
        ("POST /write", |name| format!("{name} v=1\n")),
        ("POST /write", |name| format!("known {name}=1\n")),
        ("POST /ingest", |name| format!(r#"{{"measurement":"{name}","value":1}}"#) + "\n"),
        ("POST /ingest", |name| {
            format!(r#"{{"measurement":"known","fields":{{"{name}":1}}}}"#) + "\n"
        }),
    ];
    for (request, point) in points {
        let sandbox = Sandbox::new();
        let server = small_server(&sandbox, "-d plant");
        server.write_lines("known v=1 1\n");

        let refusal = flood(&server, request, point);

        assert!(refusal.contains("no more series fit"), "{request}: {refusal:.300}");
        server.write_lines("known v=2 2\n");
        assert_eq!(server.sql("SELECT count(v) FROM known"), "2");
    }
}

#[test]
fn an_import_ends_at_the_limit_of_series() {
    let sandbox = Sandbox::new();
    let rows: String =
        (0..6000).map(|id| format!("{},x{id:01000},1\n", 1_767_225_600 + id)).collect();
    sandbox.write("orders.csv", &format!("time,id,price\n{rows}"));

    let mut import = sandbox.command("import orders.csv -d plant --tag id");
    let output = CommandOutput::of(import.env("TIDEWIRE_MEMORY", "64MiB"));

    output.stderr_contains(&["orders.csv", "a field instead of a tag"]);
}

#[test]
fn a_script_cannot_make_series_beyond_the_limit() {
    let sandbox = Sandbox::new();
    sandbox.write("rules.yaml", r#"rules: [{script: 'tags["id"] = note;'}]"#);
    let server = small_server(&sandbox, "-d plant --rules rules.yaml");

    let lines = Vec::from_iter((0..6000).map(|id| format!("orders note=\"{id:01000}\" {id}\n")));
    for request in lines.chunks(1000) {
        server.write_lines(request.concat());
    }

    let count = |rows| server.sql(&format!("SELECT count(*) FROM {rows}")).parse::<u32>().unwrap();
    let refused = count("quarantine WHERE reason LIKE 'no more series%'");
    assert!(refused > 0);
    assert_eq!(count("orders") + refused, 6000);
}

#[test]
fn the_memos_of_a_script_count_as_memory_of_their_series() {
    let sandbox = Sandbox::new();
    sandbox.write("rules.yaml", "rules: [{script: 'memo.price = price;'}]");
    let server = small_server(&sandbox, "-d plant --rules rules.yaml");
    let line = |id: usize| format!("orders,id={id} price=1\n");

    // The tags take 0.5 MB, and the memos ten times that.
    server.call("POST /write", &[], String::from_iter((0..10_000).map(line)));

    let (status, body) = server.call("POST /write", &[], line(10_000));
    assert!(status == 400 && body.contains("a field instead of a tag"), "{status} {body}");
    server.write_lines(line(7));
}

#[test]
fn two_groups_take_more_series_than_one_and_then_refuse_further_ones() {
    let sandbox = Sandbox::new();
    let [west, east] = [free_address(), free_address()];
    let server = small_server(&sandbox, &format!("-d west --cluster {west} --group west"));
    let _east =
        small_server(&sandbox, &format!("-d east --cluster {east} --group east --join {west}"));
    Groups::await_map(&sandbox.dir.path().join("west"), "both groups own rows", |map| {
        map.ids().len() == 2 && map.moves().next().is_none()
    });

    let refusal = (0..30).find_map(|batch| {
        let (status, body) = server.call("POST /write", &[], orders(batch));
        (status != 204).then_some((batch, body))
    });

    let (batch, body) = refusal.expect("30 MB of series do not fit");
    assert!(batch > 5 && body.contains("a field instead of a tag"), "{batch} {body}");
    server.write_lines(orders(batch - 1));
    server.write_lines(orders(0));
}

#[test]
fn a_result_with_more_series_than_fit_into_memory_is_refused() {
    let sandbox = Sandbox::new();
    let server = small_server(&sandbox, "-d plant");
    let lines: String = (0..20_000).map(|id| format!("orders,id={id} price=1 1\n")).collect();
    server.write_lines(lines);
    let ask = |limit: &str| {
        let statement = format!("SELECT last(price) FROM orders GROUP BY id {limit}");
        server.call("POST /query", &["Content-Type: application/vnd.influxql"], statement).1
    };

    assert!(ask("").contains("add SLIMIT"));
    assert_eq!(ask("SLIMIT 100").matches("orders").count(), 100);
}
