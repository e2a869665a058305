//! Nodes that `tidewire up` runs on other hosts: through agents in network namespaces, and through
//! an OpenSSH server on loopback. All hosts see the folder of one [`Sandbox`].

use std::io::Write;

use tidewire_bus::testing::free_domain;
use tidewire_tests::{HOSTS, Impairment, Mesh, Namespace, Peer, TwoHosts, free_port, root, text};

use super::*;

const DEFAULT_AGENT_PORT: u16 = 7350;

impl Sandbox {
    /// Returns a `tidewire` command that runs on `host`. Spaces separate its arguments.
    fn command_on(&self, host: &Namespace, words: &str) -> Command {
        let mut command = host.command(self.path("tidewire"));
        command.args(words.split(' ')).current_dir(&self.dir);
        command
    }

    /// Starts an agent with the key `edge.key` that works in the folder `name`.
    fn start_agent(&self, host: &Namespace, name: &str, address: &str) -> Child {
        let agent = Child::spawn(&mut self.command_on(
            host,
            &format!("agent --json --key edge.key --dir {name} --listen {address}"),
        ));
        assert!(agent.line(TIMEOUT).contains(&format!("{address}:{DEFAULT_AGENT_PORT}")));
        agent
    }
}

/// Each node with its host and its number of restarts.
fn placements(summary: &Value) -> Vec<String> {
    let describe = |node: &Value| {
        format!(
            "{} {} {}",
            node["node"].as_str().unwrap(),
            node["host"].as_str().unwrap(),
            node["restarts"]
        )
    };
    summary["nodes"].as_array().unwrap().iter().map(describe).collect()
}

#[test]
fn an_agent_requires_its_key_and_sample_counts_match_across_hosts() {
    let Some(hosts) = TwoHosts::joined(Impairment::default()) else { return };
    let sandbox = Sandbox::new();
    let _agent = sandbox.start_agent(&hosts.right, "edge", HOSTS[1]);
    // The agent's folder has no model: it comes with the node. The pump shares no memory with the
    // other host.
    fs::copy(root().join("launch/models/vibration.twm"), sandbox.path("vibration.twm")).unwrap();
    let file = format!(
        "hosts: {{edge: {{agent: {}, key: '${{key}}'}}}}\n\
         args: {{key: edge.key}}\n\
         sites: {{plant: {{domain: {}}}}}\n\
         site: plant\n\
         nodes:\n  \
           recorder: {{kind: record, host: edge}}\n  \
           detector: {{kind: detect, host: edge, needs: recorder, params: {{models: vibration.twm}}}}\n  \
           witness: {{run: [sh, -c, 'touch was-here; echo I am at $PWD; exec sleep 600'], \
                      host: edge, ready: {{log: I am at}}}}\n  \
           pump: {{kind: pump, host: local, needs: [recorder, detector], \
                   env: {{TIDEWIRE_SHM_DIR: '${{launch_dir}}/shm'}}}}\n",
        HOSTS[1],
        free_domain()
    );
    sandbox.write("run.yaml", &file);

    // Neither another agent's key nor a request without a key starts a node.
    let other = Child::spawn(&mut sandbox.command_on(&hosts.left, "agent --key other.key"));
    other.line_where(TIMEOUT, |line| line.contains("127.0.0.1:7350, for this host only"));
    CommandOutput::of(&mut sandbox.command_on(&hosts.left, "up run.yaml key:=other.key"))
        .fails_with(1, &["nowhere to run", "has a different key"]);
    let mut stranger =
        hosts.left.enter(|| std::net::TcpStream::connect((HOSTS[1], DEFAULT_AGENT_PORT))).unwrap();
    stranger.write_all(b"{\"start\":{}}\n").unwrap();
    assert!(!sandbox.path("edge/was-here").exists());

    // With the right key, the nodes run in the agent's folder and report to the launcher.
    let output = CommandOutput::of(
        &mut sandbox.command_on(&hosts.left, "up run.yaml --json --latency --for 3s -o run"),
    )
    .succeeds();
    let summary = output.json();
    assert_eq!(placements(&summary)[..2], ["plant/recorder edge 0", "plant/detector edge 0"]);
    let counts = summary["topics"]
        .as_array()
        .unwrap()
        .iter()
        .find(|counts| counts["topic"] == "vibration")
        .unwrap();
    assert!(
        counts["queried"].as_u64() > Some(0) && counts["queried"] == counts["written"],
        "{counts}"
    );
    assert!(
        summary["latency"].as_array().unwrap().iter().any(|line| line["node"] == "plant/detector")
    );
    assert_eq!(
        sandbox.read("run/logs/plant-witness.log").trim(),
        format!("I am at {}", text(&sandbox.path("edge")))
    );
    assert!(sandbox.path("edge/was-here").exists() && !sandbox.path("run/plant").exists());

    // A key that other users can read is refused.
    fs::set_permissions(sandbox.path("edge.key"), Permissions::from_mode(0o644)).unwrap();
    sandbox.cli("check run.yaml").fails_with(1, &["chmod 600"]);
}

/// Returns the line of a launch file for a node that logs `on HOST` each time it starts. It also
/// logs `twice` if another instance of it still holds its lock.
fn tracing_node(name: &str, hosts: &str, cpus: u32) -> String {
    let script = format!(
        "exec 9> ../{name}.lock; flock -n 9 || echo twice; \
         echo on $(basename $PWD); exec sleep 600"
    );
    format!("  {name}: {{run: [sh, -c, '{script}'], host: {hosts}, resources: {{cpu: {cpus}}}}}\n")
}

/// Returns what the nodes `x`, `y` and `z` have logged, such as `on a, on b`. The first two are
/// interchangeable, and so are sorted.
fn host_histories(sandbox: &Sandbox) -> [String; 3] {
    let mut histories = ["x", "y", "z"].map(|name| {
        let log = sandbox.read(&format!("run/logs/{name}.log"));
        let lines: Vec<&str> = log.lines().filter(|line| !line.contains("launcher")).collect();
        lines.join(", ")
    });
    histories[..2].sort();
    histories
}

/// Cuts or restores the link between the launcher (host 0) and the agent `a` (host 1).
fn cut_link_to_a(mesh: &Mesh, is_cut: bool) {
    mesh.cut(0, 1, is_cut);
    mesh.cut(1, 0, is_cut);
}

#[test]
fn nodes_are_placed_by_capacity_and_fail_over_when_their_host_dies() {
    let Some(mesh) = Mesh::of(3, Impairment::default()) else { return };
    let sandbox = Sandbox::new();
    let [a, b] = [1, 2].map(Mesh::address);
    let _agent_a = sandbox.start_agent(&mesh.hosts[1], "a", &a);
    let agent_b = sandbox.start_agent(&mesh.hosts[2], "b", &b);
    let hosts = format!(
        "hosts:\n  a: {{agent: {a}, key: edge.key, timeout: 4s}}\n  b: {{agent: {b}, key: edge.key}}\n"
    );
    let nodes = [
        tracing_node("x", "[a, b]", 500),
        tracing_node("y", "[a, b]", 500),
        tracing_node("z", "a", 1),
    ];
    sandbox.write("run.yaml", &format!("{hosts}nodes:\n{}", nodes.concat()));

    let run = sandbox
        .start("run", &mut sandbox.command_on(&mesh.hosts[0], "up run.yaml --json --for 0 -o run"));
    let histories = || host_histories(&sandbox);
    until("each host has one of the large nodes", || histories() == ["on a", "on b", "on a"]);
    until("all are up", || read(&run.err).contains("on b: "));

    // The agent is partitioned from the launcher, and stops its nodes by itself.
    cut_link_to_a(&mesh, true);
    until("one has moved", || histories() == ["on a, on b", "on b", "on a"]);
    cut_link_to_a(&mesh, false);
    until("the node that can run nowhere else is back", || histories()[2] == "on a, on a");

    agent_b.signal(libc::SIGKILL);
    // Now the old processes may still be ending.
    let histories = || histories().map(|history| history.replace("twice, ", ""));
    until("both have moved", || histories() == ["on a, on b, on a", "on b, on a", "on a, on a"]);

    let Outcome { summary, stderr, succeeded } = run.interrupt();
    assert!(succeeded && stderr.contains("its host `b` was lost"), "{stderr}");
    assert!(placements(&summary).iter().all(|node| node.contains(" a ")), "{summary}");
}

#[test]
fn a_node_that_its_agent_stopped_during_a_short_outage_restarts() {
    let sandbox = Sandbox::new();
    let agent =
        Child::spawn(&mut sandbox.command("agent --json --key edge.key --listen 127.0.0.1:0"));
    let address = serde_json::from_str::<Value>(&agent.line(TIMEOUT)).unwrap()["listen"].clone();
    let script = r#"trap "echo down >> life; exit 0" TERM; echo up >> life; sleep 600 & wait"#;
    let file = format!(
        "hosts: {{edge: {{agent: {address}, key: edge.key, timeout: 4s}}}}\n\
         nodes: {{a: {{run: [sh, -c, '{script}'], host: edge}}}}"
    );
    let run = sandbox.up("run", &file, "");
    until("it runs", || sandbox.read("life") == "up\n" && read(&run.err).contains("on edge"));

    run.launcher.signal(libc::SIGSTOP);
    until("the agent has stopped it", || sandbox.read("life") == "up\ndown\n");
    run.launcher.signal(libc::SIGCONT);

    until("it is back", || sandbox.read("life") == "up\ndown\nup\n");
    assert_eq!(placements(&run.interrupt().summary), ["a edge 1"]);
}

#[test]
fn a_host_with_the_small_program_gets_only_the_nodes_that_it_can_run() {
    let sandbox = Sandbox::new();
    let mut agent = Command::new(tidewire_tests::edge_binary());
    agent.args(["agent", "--json", "--key", "edge.key", "--listen", "127.0.0.1:0"]);
    let agent = Child::spawn(agent.current_dir(sandbox.dir.path()));
    let address = serde_json::from_str::<Value>(&agent.line(TIMEOUT)).unwrap()["listen"].clone();
    let file = |nodes: &str| {
        format!(
            "hosts: {{edge: {{agent: {address}, key: edge.key}}}}\ndomain: {}\nnodes: {{{nodes}}}",
            free_domain()
        )
    };

    // Each pump lowers the free capacity of its host, so some are offered to the other.
    let pumps = ["a", "b", "c", "d"].map(|name| format!("{name}: {{kind: pump}}")).join(", ");
    sandbox.write("free.yaml", &file(&pumps));
    let run = CommandOutput::of(&mut sandbox.command("up free.yaml --for 1s --json")).succeeds();
    assert_eq!(placements(&run.json()), ["a local 0", "b local 0", "c local 0", "d local 0"]);

    for (node, lacking) in [
        ("a: {kind: pump, host: edge}", "lacks the node kind `pump`"),
        ("a: {kind: record, host: edge, params: {rollup: 1m}}", "lacks the parameter `rollup`"),
    ] {
        sandbox.write("pinned.yaml", &file(node));
        CommandOutput::of(&mut sandbox.command("up pinned.yaml --for 1s"))
            .fails_with(1, &["on the host `edge`", lacking]);
    }
}

/// Starts an SSH server on loopback, which accepts the new key `user` and not the key `other`.
fn start_sshd(sshd: &Path, sandbox: &Sandbox, port: u16) -> Child {
    let dir = text(sandbox.dir.path());
    for key in ["host", "user", "other"] {
        CommandOutput::of(
            Command::new("ssh-keygen")
                .args(["-q", "-t", "ed25519", "-N", "", "-f"])
                .arg(sandbox.path(key)),
        )
        .succeeds();
    }
    let config = format!(
        "ListenAddress 127.0.0.1:{port}\n\
         HostKey {dir}/host\n\
         AuthorizedKeysFile {dir}/user.pub\n\
         StrictModes no\n\
         PidFile none\n"
    );
    sandbox.write("sshd_config", &config);

    // sshd needs a user and a directory of its own, which it gets in a private mount namespace.
    sandbox
        .write("passwd", &format!("root:x:0:0::{dir}:/bin/sh\nsshd:x:65534:65534::/:/bin/false\n"));
    sandbox.write("shadow", "root:*:1::::::\n");
    let line = format!(
        "mount --bind passwd /etc/passwd && mount --bind shadow /etc/shadow && \
         mount -t tmpfs run /run && mkdir /run/sshd && \
         exec {} -D -f {dir}/sshd_config -E {dir}/sshd.log",
        sshd.display()
    );
    let server =
        Child::spawn(Command::new("unshare").args(["--mount", "sh", "-c", &line]).current_dir(dir));
    until("it listens", || sandbox.read("sshd.log").contains("listening"));
    server
}

#[test]
fn nodes_start_over_ssh_and_end_with_their_launcher() {
    let Some(sshd) = Peer::program("sshd") else { return };
    if Namespace::new().is_none() {
        return;
    }
    let sandbox = Sandbox::new();
    let port = free_port();
    let _server = start_sshd(&sshd, &sandbox, port);
    let file = format!(
        "args: {{key: user, program: '~/tidewire'}}\n\
         hosts:\n  \
           edge:\n    \
             ssh: ssh://root@127.0.0.1:{port}\n    \
             program: ${{program}}\n    \
             dir: far away\n    \
             options: [-F, none, -i, '${{key}}', \
                       -o, StrictHostKeyChecking=no, -o, UserKnownHostsFile=/dev/null]\n\
         domain: {}\nnodes:\n  \
           recorder: {{kind: record}}\n  \
           pump: {{kind: pump, host: edge, needs: recorder}}\n  \
           witness: {{run: [sh, -c, 'echo $$ > pid; exec sleep 600'], host: edge}}\n",
        free_domain()
    );
    sandbox.write("run.yaml", &file);

    sandbox
        .cli("up run.yaml key:=other")
        .fails_with(1, &["the host `edge` cannot be reached", "Permission denied"]);
    sandbox.cli("up run.yaml program:=nothing").fails_with(1, &["nothing: not found"]);

    let summary = sandbox.cli("up run.yaml --json --for 2s").succeeds().json();
    assert_eq!(placements(&summary), ["recorder local 0", "pump edge 0", "witness edge 0"]);
    assert!(
        summary["topics"]
            .as_array()
            .unwrap()
            .iter()
            .any(|topic| topic["queried"].as_u64() > Some(0)),
        "{summary}"
    );

    // A remote node ends even if its launcher is killed.
    fs::remove_file(sandbox.path("far away/pid")).unwrap();
    let run = sandbox.up("killed", &file, "");
    until("it runs", || sandbox.read("far away/pid").ends_with('\n'));
    let witness: u32 = sandbox.read("far away/pid").trim().parse().unwrap();
    run.launcher.signal(libc::SIGKILL);
    until("it has ended", || proc_status(witness, "Name").is_empty());
}
