//! The command, on Cyclone DDS, meets nodes on RustDDS, which is what the last release's command and Rust programs run on.
//!
//! `TIDEWIRE_RELEASED=PROGRAM` puts the binary of an earlier release in the place of `--dds rustdds`; `make release-check` does.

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

/// As on two hosts, the two share no memory.
fn exchange(from: Command, to: Command, topic: &str) {
    exchange_with((from, &[]), (to, &[]), topic);
}

/// Each side has options of its own.
fn exchange_with(from: (Command, &[&str]), to: (Command, &[&str]), topic: &str) {
    let domain = free_domain().to_string();
    let start = |(command, options): (Command, &[&str]), args: &[&str]| {
        let mut apart = Command::new("unshare");
        apart.args(["--mount", "sh", "-c", "mount -t tmpfs tmpfs /dev/shm && exec \"$@\"", "sh"]);
        apart.arg(command.get_program()).args(command.get_args());
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => apart.env(name, value),
                None => apart.env_remove(name),
            };
        }
        Child::spawn(apart.args(args).args(options).args(["--domain", &domain]))
    };
    let echo = start(to, &["topic", "echo", topic, "--json"]);
    let _writer = start(
        from,
        &["topic", "pub", topic, "std_msgs/msg/String", "{data: voll}", "--rate", "10"],
    );
    let sample: Value = serde_json::from_str(&echo.line(TIMEOUT)).unwrap();
    assert_eq!(sample["value"]["data"], "voll", "{topic}");
}

#[test]
fn both_meet_on_topic_names_of_any_script() {
    let Some(hosts) = TwoHosts::joined(Impairment::default()) else { return };
    std::thread::scope(|scope| {
        for topic in ["plant/tank", "Füllstand", "水位/泵 1", "level #3"] {
            let (left, right) = (&hosts.left, &hosts.right);
            scope.spawn(move || exchange(on_cyclone(left), on_rustdds(right), topic));
            scope.spawn(move || exchange(on_rustdds(left), on_cyclone(right), topic));
        }
    });
}

/// A robot has one network for its sensors and one for its operators.
#[test]
fn without_options_the_command_uses_every_network_of_its_host() {
    let Some(robot) = Namespace::new() else { return };
    let neighbours = ["10.78.1", "10.78.2"].map(|network| robot.neighbour(network));
    for neighbour in &neighbours {
        exchange(on_rustdds(neighbour), on_cyclone(&robot), "in");
        exchange(on_cyclone(&robot), on_cyclone(neighbour), "out");
    }
}

#[test]
fn without_options_the_command_meets_nodes_that_keep_to_loopback() {
    let Some(hosts) = TwoHosts::joined(Impairment::default()) else { return };
    let host = &hosts.left;
    for other in [on_rustdds, on_cyclone] {
        let on_loopback = || (other(host), &["--interface", "lo"][..]);
        exchange_with(on_loopback(), (on_cyclone(host), &[]), "in");
        exchange_with((on_cyclone(host), &[]), on_loopback(), "out");
    }
}

#[test]
fn a_node_on_rustdds_says_that_its_discovery_port_is_taken() {
    let Some(host) = Namespace::new() else { return };
    let domain = free_domain();
    let port = 7400 + 250 * domain;
    let _taken = host.enter(|| std::net::UdpSocket::bind(("0.0.0.0", port)).unwrap());

    let mut list = host.command(binary());
    list.args(["topic", "list", "--dds", "rustdds", "--domain", &domain.to_string()]);
    let log = String::from_utf8(list.output().unwrap().stderr).unwrap();
    assert!(log.contains(&format!("cannot listen on UDP port {port}")), "{log}");
}
