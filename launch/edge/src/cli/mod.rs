//! The command line: arguments and printing, with one folder per subject and one file per command.
//!
//! This file lists the commands that both programs have, and dispatches to them. The module of a
//! command has its clap arguments (`Args`, or `Command` for subcommands) and a function `run`, whose
//! parameter `json` is the global option `--json`. A new command also needs a place in
//! [`help::GROUPS`] and in `edition::COMMON_COMMANDS`.
//!
//! Doc comments on clap's types and fields are the text of `--help`, so notes for maintainers stand
//! there as plain comments.

pub mod bus;
pub mod commands;
pub mod folder;
pub mod foreground;
pub mod grammar;
pub mod help;
pub mod launch;
pub mod recording;
pub mod short_help;
pub(crate) mod tools;

use clap::Subcommand;

use self::bus::{bridge, idl, ingress, node, qos, topic, why};
use self::commands::Commands;
use self::launch::{agent, check, graph, latency, up};
use self::recording::{info, record, repair, replay, verify};
use self::tools::{completion, doctor, health, man};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a launch file: supervise its nodes, and check sample counts
    Up(up::Args),
    /// Run nodes on this host for launchers on other hosts
    Agent(agent::Args),
    /// Show the latency of a run's samples, stage by stage
    Latency(latency::Args),
    /// Check a launch file, rules, alerts or a board
    Check(check::Args),
    /// Draw a launch file's nodes and topics
    Graph(graph::Args),
    /// Inspect and publish the topics of a domain, of any DDS vendor
    #[command(subcommand)]
    Topic(topic::Command),
    /// Inspect the participants of a domain, of any DDS vendor
    #[command(subcommand)]
    Node(node::Command),
    /// Explain why the writers and readers of a topic match, or do not
    Why(why::Args),
    /// Record topics into a folder
    Record(record::Args),
    /// Show the topics and tables of a recording
    Info(info::Args),
    /// Check a recording for damage
    Verify(verify::Args),
    /// Repair a damaged recording, keeping all that can be read
    Repair(repair::Args),
    /// Replay a recording onto the bus
    Replay(replay::Args),
    /// Forward topics between sites over zenoh
    Bridge(bridge::Args),
    /// Publish data from Unix sockets, UDP and MQTT brokers
    Ingress(ingress::Args),
    /// Check and list QoS profiles
    #[command(subcommand)]
    Qos(qos::Command),
    /// Check and print IDL types
    #[command(subcommand)]
    Idl(idl::Command),
    /// Diagnose this machine, and suggest fixes
    Doctor(doctor::Args),
    /// Check that the running commands work, as in a container
    Health(health::Args),
    /// Print a script that completes commands and options in a shell
    Completion(completion::Args),
    /// Write the manual pages into a folder
    Man(man::Args),
}

impl Command {
    /// See [`Commands::is_launched`].
    pub fn is_launched(&self) -> bool {
        match self {
            Self::Node(command) => {
                !matches!(command, node::Command::List(_) | node::Command::Info(_))
            }
            Self::Agent(args) => args.stdio,
            _ => false,
        }
    }

    /// See [`Commands::exit_code_is_result`].
    pub fn exit_code_is_result(&self) -> bool {
        match self {
            Self::Up(_)
            | Self::Check(_)
            | Self::Why(_)
            | Self::Info(_)
            | Self::Verify(_)
            | Self::Repair(_)
            | Self::Doctor(_)
            | Self::Health(_) => true,
            Self::Qos(command) => matches!(command, qos::Command::Check(_)),
            Self::Idl(command) => matches!(command, idl::Command::Check { .. }),
            _ => false,
        }
    }

    /// Runs the command as one of the program that has the commands `C`.
    pub fn run<C: Commands>(self, json: bool) -> anyhow::Result<()> {
        match self {
            Self::Up(args) => up::run(&args, json),
            Self::Agent(args) => agent::run(&args, json),
            Self::Latency(args) => latency::run(&args, json),
            Self::Check(args) => check::report(&args, C::check_file(&args.file, &args.args), json),
            Self::Graph(args) => graph::run(&args, json),
            Self::Topic(command) => topic::run(&command, json),
            Self::Node(command) => node::run(&command, json),
            Self::Why(args) => why::run(&args, json),
            Self::Record(args) => record::run(&args, json),
            Self::Info(args) => info::run(&args, json),
            Self::Verify(args) => verify::run(&args, json),
            Self::Repair(args) => repair::run(&args, json),
            Self::Replay(args) => replay::run(&args, json),
            Self::Bridge(args) => bridge::run(&args, json),
            Self::Ingress(args) => ingress::run(&args, json),
            Self::Qos(command) => qos::run(&command, json),
            Self::Idl(command) => idl::run(&command, json),
            Self::Doctor(args) => doctor::run(&args, json),
            Self::Health(_) => health::run(json),
            Self::Completion(args) => completion::run(&args, grammar::command::<C>(), json),
            Self::Man(args) => man::run(&args, grammar::command::<C>(), json),
        }
    }
}
