//! The command, on Cyclone DDS, exchanges samples with nodes on RustDDS, which is what the last
//! release's command and Rust programs run on. Each host is a network namespace.
//!
//! `TIDEWIRE_RELEASED=PROGRAM` puts the binary of an earlier release in the place of `--dds
//! rustdds`; `make release-check` does.

use std::process::Command;

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, Impairment, Namespace, TIMEOUT, TwoHosts, binary};

fn on_cyclone(host: &Namespace) -> Command {
    let mut command = host.command(binary());
    command.env_remove("TIDEWIRE_DDS");
    command
}

fn on_rustdds(host: &Namespace) -> Command {
    let mut command =
        host.command(std::env::var_os("TIDEWIRE_RELEASED").map_or_else(binary, Into::into));
    command.env("TIDEWIRE_DDS", "rustdds");
    command
}

/// One side of an exchange: a `tidewire` command, and the options that follow its subcommand.
struct Side {
    command: Command,
    options: &'static [&'static str],
}

impl Side {
    fn with_defaults(command: Command) -> Self {
        Self { command, options: &[] }
    }

    fn on_loopback(command: Command) -> Self {
        Self { command, options: &["--interface", "lo"] }
    }

    /// Starts a subcommand with a `/dev/shm` of its own, so that the sides share no memory, as on
    /// two hosts.
    fn start(self, domain: &str, args: &[&str]) -> Child {
        let Self { command, options } = self;
        let mut isolated = Command::new("unshare");
        isolated.args([
            "--mount",
            "sh",
            "-c",
            "mount -t tmpfs tmpfs /dev/shm && exec \"$@\"",
            "sh",
        ]);
        isolated.arg(command.get_program()).args(command.get_args());
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => isolated.env(name, value),
                None => isolated.env_remove(name),
            };
        }
        Child::spawn(isolated.args(args).args(options).args(["--domain", domain]))
    }
}

/// Works like [`assert_sides_deliver`], without options.
fn assert_delivers(from: Command, to: Command, topic: &str) {
    assert_sides_deliver(Side::with_defaults(from), Side::with_defaults(to), topic);
}

/// Asserts that what `topic pub` writes on one side reaches `topic echo` on the other.
fn assert_sides_deliver(from: Side, to: Side, topic: &str) {
    let domain = free_domain().to_string();
    let echo = to.start(&domain, &["topic", "echo", topic, "--json"]);

    let publish = ["topic", "pub", topic, "std_msgs/msg/String", "{data: voll}", "--rate", "10"];
    let _writer = from.start(&domain, &publish);

    let sample: Value = serde_json::from_str(&echo.line(TIMEOUT)).unwrap();
    assert_eq!(sample["value"]["data"], "voll", "{topic}");
}

#[test]
fn both_meet_on_topic_names_of_any_script() {
    let Some(hosts) = TwoHosts::joined(Impairment::default()) else { return };

    std::thread::scope(|scope| {
        for topic in ["plant/tank", "Füllstand", "水位/泵 1", "level #3"] {
            let left = &hosts.left;
            let right = &hosts.right;
            scope.spawn(move || assert_delivers(on_cyclone(left), on_rustdds(right), topic));
            scope.spawn(move || assert_delivers(on_rustdds(left), on_cyclone(right), topic));
        }
    });
}

/// A robot has one network for its sensors and one for its operators.
#[test]
fn without_options_the_command_uses_every_network_of_its_host() {
    let Some(robot) = Namespace::new() else { return };
    let neighbours = ["10.78.1", "10.78.2"].map(|network| robot.neighbour(network));

    for neighbour in &neighbours {
        assert_delivers(on_rustdds(neighbour), on_cyclone(&robot), "in");
        assert_delivers(on_cyclone(&robot), on_cyclone(neighbour), "out");
    }
}

#[test]
fn without_options_the_command_meets_nodes_that_keep_to_loopback() {
    let Some(hosts) = TwoHosts::joined(Impairment::default()) else { return };
    let host = &hosts.left;

    for on_backend in [on_rustdds, on_cyclone] {
        let on_loopback = || Side::on_loopback(on_backend(host));
        assert_sides_deliver(on_loopback(), Side::with_defaults(on_cyclone(host)), "in");
        assert_sides_deliver(Side::with_defaults(on_cyclone(host)), on_loopback(), "out");
    }
}

#[test]
fn a_node_on_rustdds_says_that_its_discovery_port_is_taken() {
    let Some(host) = Namespace::new() else { return };
    let domain = free_domain();
    // RTPS defines this as the port of a domain's multicast discovery.
    let port = 7400 + 250 * domain;
    let _taken = host.enter(|| std::net::UdpSocket::bind(("0.0.0.0", port)).unwrap());

    let mut list = host.command(binary());
    list.args(["topic", "list", "--dds", "rustdds", "--domain", &domain.to_string()]);
    let log = String::from_utf8(list.output().unwrap().stderr).unwrap();

    assert!(log.contains(&format!("cannot listen on UDP port {port}")), "{log}");
}
