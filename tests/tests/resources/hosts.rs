//! Nodes on other hosts: agents in network namespaces, and OpenSSH.

use std::io::Write;

use tidewire_bus::testing::free_domain;
use tidewire_tests::{HOSTS, Impairment, Mesh, Namespace, Peer, TwoHosts, free_port, root, text};

use super::*;

impl Sandbox {
    fn on(&self, host: &Namespace, words: &str) -> Command {
        let mut command = host.command(self.path("tidewire"));
        command.args(words.split(' ')).current_dir(&self.dir);
        command
    }

    /// It works in the folder `name`.
    fn agent(&self, host: &Namespace, name: &str, address: &str) -> Child {
        let agent = Child::spawn(
            &mut self
                .on(host, &format!("agent --json --key edge.key --dir {name} --listen {address}")),
        );
        assert!(agent.line(TIMEOUT).contains(&format!("{address}:7350")));
        agent
    }
}

/// Each node with its host and its number of restarts.
fn placements(summary: &Value) -> Vec<String> {
    let describe = |it: &Value| {
        format!(
            "{} {} {}",
            it["node"].as_str().unwrap(),
            it["host"].as_str().unwrap(),
            it["restarts"]
        )
    };
    summary["nodes"].as_array().unwrap().iter().map(describe).collect()
}

#[test]
fn an_agent_requires_its_key_and_sample_counts_match_across_hosts() {
    let Some(hosts) = TwoHosts::joined(Impairment::default()) else { return };
    let sandbox = Sandbox::new();
    let _agent = sandbox.agent(&hosts.right, "edge", HOSTS[1]);
    // The agent's folder has no model: it comes with the node. The pump shares no memory with the other host.
    fs::copy(root().join("launch/models/vibration.twm"), sandbox.path("vibration.twm")).unwrap();
    let file = format!(
        "hosts: {{edge: {{agent: {}, key: '${{key}}'}}}}\nargs: {{key: edge.key}}\nsites: {{plant: {{domain: {}}}}}\nsite: plant\nnodes:\n  \
           recorder: {{kind: record, host: edge}}\n  \
           detector: {{kind: detect, host: edge, needs: recorder, params: {{models: vibration.twm}}}}\n  \
           witness: {{run: [sh, -c, 'touch was-here; echo I am at $PWD; exec sleep 600'], host: edge, ready: {{log: I am at}}}}\n  \
           pump: {{kind: pump, host: local, needs: [recorder, detector], env: {{TIDEWIRE_SHM_DIR: '${{launch_dir}}/shm'}}}}\n",
        HOSTS[1],
        free_domain()
    );
    sandbox.write("run.yaml", &file);

    let other = Child::spawn(&mut sandbox.on(&hosts.left, "agent --key other.key"));
    other.line_where(TIMEOUT, |line| line.contains("127.0.0.1:7350, for this host only"));
    CommandOutput::of(&mut sandbox.on(&hosts.left, "up run.yaml key:=other.key"))
        .fails_with(1, &["nowhere to run", "has a different key"]);
    let mut stranger = hosts.left.enter(|| std::net::TcpStream::connect((HOSTS[1], 7350))).unwrap();
    stranger.write_all(b"{\"start\":{}}\n").unwrap();
    assert!(!sandbox.path("edge/was-here").exists());

    let output = CommandOutput::of(
        &mut sandbox.on(&hosts.left, "up run.yaml --json --latency --for 3s -o run"),
    )
    .succeeds();
    let summary = output.json();
    assert_eq!(placements(&summary)[..2], ["plant/recorder edge 0", "plant/detector edge 0"]);
    let counts =
        summary["topics"].as_array().unwrap().iter().find(|it| it["topic"] == "vibration").unwrap();
    assert!(
        counts["queried"].as_u64() > Some(0) && counts["queried"] == counts["written"],
        "{counts}"
    );
    assert!(summary["latency"].as_array().unwrap().iter().any(|it| it["node"] == "plant/detector"));
    assert_eq!(
        sandbox.read("run/logs/plant-witness.log").trim(),
        format!("I am at {}", text(&sandbox.path("edge")))
    );
    assert!(sandbox.path("edge/was-here").exists() && !sandbox.path("run/plant").exists());

    fs::set_permissions(sandbox.path("edge.key"), Permissions::from_mode(0o644)).unwrap();
    sandbox.cli("check run.yaml").fails_with(1, &["chmod 600"]);
}

#[test]
fn nodes_are_placed_by_capacity_and_fail_over_when_their_host_dies() {
    let Some(mesh) = Mesh::of(3, Impairment::default()) else { return };
    let sandbox = Sandbox::new();
    let [a, b] = [1, 2].map(Mesh::address);
    let (_one, other) =
        (sandbox.agent(&mesh.hosts[1], "a", &a), sandbox.agent(&mesh.hosts[2], "b", &b));
    // Two of one name cannot run at once: the second would find the lock taken.
    let node = |name: &str, hosts: &str| {
        let script = format!(
            "exec 9> ../{name}.lock; flock -n 9 || echo twice; echo on $(basename $PWD); exec sleep 600"
        );
        format!("  {name}: {{run: [sh, -c, '{script}'], host: {hosts}, resources: {{cpu: 500}}}}\n")
    };
    let hosts = format!(
        "hosts:\n  a: {{agent: {a}, key: edge.key, timeout: 4s}}\n  b: {{agent: {b}, key: edge.key}}\n"
    );
    sandbox.write(
        "run.yaml",
        &[
            hosts,
            "nodes:\n".to_owned(),
            node("x", "[a, b]"),
            node("y", "[a, b]"),
            node("z", "a").replace("500", "1"),
        ]
        .concat(),
    );
    let run =
        sandbox.start("run", &mut sandbox.on(&mesh.hosts[0], "up run.yaml --json --for 0 -o run"));
    let ways = || {
        let way = |name| {
            sandbox
                .read(&format!("run/logs/{name}.log"))
                .lines()
                .filter(|it| !it.contains("launcher"))
                .collect::<Vec<_>>()
                .join(", ")
        };
        let mut all = ["x", "y", "z"].map(way);
        all[..2].sort();
        all
    };
    until("each host has one of the large nodes", || ways() == ["on a", "on b", "on a"]);
    until("all are up", || read(&run.err).contains("on b: "));

    // The agent is partitioned from the launcher, and stops its nodes by itself.
    [(0, 1), (1, 0)].into_iter().for_each(|(from, to)| mesh.cut(from, to, true));
    until("one has moved", || ways() == ["on a, on b", "on b", "on a"]);
    [(0, 1), (1, 0)].into_iter().for_each(|(from, to)| mesh.cut(from, to, false));
    until("the node that can run nowhere else is back", || ways()[2] == "on a, on a");
    other.signal(libc::SIGKILL);
    // Now the old processes may still be ending.
    let ways = || ways().map(|way| way.replace("twice, ", ""));
    until("both have moved", || ways() == ["on a, on b, on a", "on b, on a", "on a, on a"]);
    let (summary, output, succeeded) = run.end();
    assert!(succeeded && output.contains("its host `b` was lost"), "{output}");
    assert!(placements(&summary).iter().all(|it| it.contains(" a ")), "{summary}");
}

#[test]
fn a_node_that_its_agent_stopped_during_a_short_outage_restarts() {
    let sandbox = Sandbox::new();
    let agent =
        Child::spawn(&mut sandbox.command("agent --json --key edge.key --listen 127.0.0.1:0"));
    let address = serde_json::from_str::<Value>(&agent.line(TIMEOUT)).unwrap()["listen"].clone();
    let script = r#"trap "echo down >> life; exit 0" TERM; echo up >> life; sleep 600 & wait"#;
    let file = format!(
        "hosts: {{edge: {{agent: {address}, key: edge.key, timeout: 4s}}}}\nnodes: {{a: {{run: [sh, -c, '{script}'], host: edge}}}}"
    );
    let run = sandbox.up("run", &file, "");
    until("it runs", || sandbox.read("life") == "up\n" && read(&run.err).contains("on edge"));
    run.launcher.signal(libc::SIGSTOP);
    until("the agent has stopped it", || sandbox.read("life") == "up\ndown\n");
    run.launcher.signal(libc::SIGCONT);
    until("it is back", || sandbox.read("life") == "up\ndown\nup\n");
    assert_eq!(placements(&run.end().0), ["a edge 1"]);
}

#[test]
fn nodes_start_over_ssh_and_end_with_their_launcher() {
    let Some(sshd) = Peer::program("sshd").filter(|_| Namespace::new().is_some()) else { return };
    let (sandbox, port) = (Sandbox::new(), free_port());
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
        "ListenAddress 127.0.0.1:{port}\nHostKey {dir}/host\nAuthorizedKeysFile {dir}/user.pub\nStrictModes no\nPidFile none\n"
    );
    sandbox.write("sshd_config", &config);
    // sshd needs a user and a directory of its own, which it gets in a private mount namespace.
    sandbox
        .write("passwd", &format!("root:x:0:0::{dir}:/bin/sh\nsshd:x:65534:65534::/:/bin/false\n"));
    sandbox.write("shadow", "root:*:1::::::\n");
    let line = format!(
        "mount --bind passwd /etc/passwd && mount --bind shadow /etc/shadow && mount -t tmpfs run /run && mkdir /run/sshd && \
         exec {} -D -f {dir}/sshd_config -E {dir}/sshd.log",
        sshd.display()
    );
    let _server =
        Child::spawn(Command::new("unshare").args(["--mount", "sh", "-c", &line]).current_dir(dir));
    until("it listens", || sandbox.read("sshd.log").contains("listening"));
    let file = format!(
        "args: {{key: user, program: '~/tidewire'}}\nhosts:\n  edge:\n    ssh: ssh://root@127.0.0.1:{port}\n    program: ${{program}}\n    dir: far away\n    \
           options: [-F, none, -i, '${{key}}', -o, StrictHostKeyChecking=no, -o, UserKnownHostsFile=/dev/null]\n\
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
        summary["topics"].as_array().unwrap().iter().any(|it| it["queried"].as_u64() > Some(0)),
        "{summary}"
    );

    fs::remove_file(sandbox.path("far away/pid")).unwrap();
    let run = sandbox.up("killed", &file, "");
    until("it runs", || sandbox.read("far away/pid").ends_with('\n'));
    let witness: u32 = sandbox.read("far away/pid").trim().parse().unwrap();
    run.launcher.signal(libc::SIGKILL);
    until("it has ended", || status(witness, "Name").is_empty());
}
