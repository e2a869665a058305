//! The command line: arguments and printing, with one folder per subject and one file per command.
//!
//! This file lists the commands and dispatches to them. The module of a command has its clap
//! arguments (`Args`, or `Command` for subcommands) and a function `run`, whose parameter `json` is
//! the global option `--json`. A new command also needs a place in `help::GROUPS`.
//!
//! Doc comments on clap's types and fields are the text of `--help`, so notes for maintainers stand
//! there as plain comments.

mod analytics;
pub mod bus;
mod folder;
mod foreground;
pub mod grammar;
mod help;
mod launch;
mod paths;
mod query;
pub mod recording;
mod server;
pub mod tools;

use clap::{Parser, Subcommand};
use tidewire_bus::{BACKEND_VARIABLE, Backend, BusError};

use self::analytics::{alert, detect, forecast, incident, model, train, view};
use self::bus::{bridge, idl, ingress, node, qos, sim, topic, why};
use self::launch::{agent, check, demo, graph, init, latency, up};
use self::query::{sql, stream};
use self::recording::{
    backup, compact, delete, export, import, info, prune, record, repair, replay, restore, tier,
    verify,
};
use self::server::{cluster, rules, serve, token, write};
use self::tools::{bench, completion, doctor, man};
use crate::base::output::{self, Audience};

/// DDS middleware and time-series database for robots, plants and trading gateways: publish, record, query, replay and view telemetry, and
/// detect anomalies in it.
#[derive(Debug, Parser)]
#[command(
    name = "tidewire",
    version,
    long_version = concat!(env!("CARGO_PKG_VERSION"), " (", env!("TIDEWIRE_COMMIT"), ")"),
    propagate_version = true,
    disable_help_subcommand = true,
    after_help = "Examples:\n  tidewire demo\n  tidewire topic echo vibration --domain 42\n  \
                  tidewire record -d run1 --for 10s\n  tidewire query -d run1 'SELECT * FROM vibration LIMIT 5'\n  \
                  tidewire serve -d run1    # the dashboard, on http://127.0.0.1:8080\n\n\
                  Where a command has them, -d names the recording, --from and --to a time range, and --rate the pace.\n\
                  Exit codes: 0 success, 1 failure, 2 wrong usage."
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,

    /// Print JSON instead of text
    #[arg(long, global = true, help_heading = "Global options")]
    pub json: bool,

    /// DDS implementation: cyclone or rustdds [default: cyclone, if built in]
    #[arg(long, global = true, value_name = "NAME", env = BACKEND_VARIABLE, hide_env_values = true, value_parser = parse_backend, help_heading = "Global options")]
    pub dds: Option<Backend>,

    /// Log more (-v: info, -vv: debug); RUST_LOG sets it in detail
    #[arg(short, long, global = true, action = clap::ArgAction::Count, help_heading = "Global options")]
    pub verbose: u8,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a simulated plant and exchange, with faults and the dashboard
    Demo(demo::Args),
    /// Write a launch file for a robot, a plant or a CSV file
    Init(init::Args),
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
    /// Run the time-series database over HTTP, with its dashboard
    Serve(serve::Args),
    /// Manage a Raft cluster: its leader, followers and replicas
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Send line protocol to a server
    Write(write::Args),
    /// Manage the access tokens of a server
    #[command(subcommand)]
    Token(token::Command),
    /// Test rules that validate and correct rows
    #[command(subcommand)]
    Rules(rules::Command),
    /// Show the topics and tables of a recording
    Info(info::Args),
    /// Check a recording for damage
    Verify(verify::Args),
    /// Repair a damaged recording, keeping all that can be read
    Repair(repair::Args),
    /// Back up a recording, also while it is written
    Backup(backup::BackupArgs),
    /// Restore a backup into a folder or a running server
    Restore(restore::RestoreArgs),
    /// Remove old backups
    Prune(prune::Args),
    /// Run a full compaction of a recording
    Compact(compact::Args),
    /// Delete rows of a table or samples of a topic from a recording
    Delete(delete::Args),
    /// Move old data to a folder or object store, as queryable Parquet
    Tier(tier::Args),
    /// Query a recording in SQL or InfluxQL
    Query(query::Args),
    /// Query a recording or a server in an interactive shell
    Sql(sql::Args),
    /// Run a continuous SQL query on live topics or a growing recording
    Stream(stream::Args),
    /// Import MCAP, ROS 2 bags, CSV, Parquet, MDF 4 and other files
    Import(import::Args),
    /// Export topics and tables as MCAP, Parquet, CSV and other files
    Export(export::Args),
    /// Replay a recording onto the bus
    Replay(replay::Args),
    /// Train an anomaly model, or fine-tune a forecaster, on a recording
    Train(train::Args),
    /// Inspect and download models, and swap them in running detectors
    #[command(subcommand)]
    Model(model::Command),
    /// Detect anomalies in a CSV file, on live topics or in a recording
    Detect(detect::Args),
    /// List incidents, acknowledge them, or mark them as normal
    #[command(subcommand)]
    Incident(incident::Command),
    /// Forecast the series of a CSV file, live topics or a recording
    Forecast(forecast::Args),
    /// Evaluate alert rules, and notify receivers
    Alert(alert::Args),
    /// Show samples and anomalies in Rerun
    View(view::Args),
    /// Forward topics between sites over zenoh
    Bridge(bridge::Args),
    /// Publish data from Unix sockets, UDP and MQTT brokers
    Ingress(ingress::Args),
    /// Publish simulated or recorded signals
    #[command(subcommand)]
    Sim(sim::Command),
    /// Check and list QoS profiles
    #[command(subcommand)]
    Qos(qos::Command),
    /// Check and print IDL types
    #[command(subcommand)]
    Idl(idl::Command),
    /// Run benchmarks against other software
    Bench(bench::Args),
    /// Diagnose this machine, and suggest fixes
    Doctor(doctor::Args),
    /// Print a script that completes commands and options in a shell
    Completion(completion::Args),
    /// Write the manual pages into a folder
    Man(man::Args),
}

impl Command {
    /// Whether the launcher behind `tidewire up` has started this process, and reads its output.
    fn is_launched(&self) -> bool {
        match self {
            Self::Node(command) => {
                !matches!(command, node::Command::List(_) | node::Command::Info(_))
            }
            Self::Agent(args) => args.stdio,
            _ => false,
        }
    }

    /// Whether the exit code is the command's result, as for a check. Such a command runs to its
    /// end even if its output cannot be written.
    fn exit_code_is_result(&self) -> bool {
        match self {
            Self::Demo(_)
            | Self::Up(_)
            | Self::Check(_)
            | Self::Why(_)
            | Self::Info(_)
            | Self::Verify(_)
            | Self::Repair(_)
            | Self::Backup(_)
            | Self::Restore(_)
            | Self::Doctor(_) => true,
            Self::Cluster(command) => {
                matches!(command, cluster::Command::Status(_) | cluster::Command::Verify(_))
            }
            Self::Alert(args) => args.once,
            Self::Qos(command) => matches!(command, qos::Command::Check(_)),
            Self::Idl(command) => matches!(command, idl::Command::Check { .. }),
            _ => false,
        }
    }
}

impl Cli {
    /// Runs the command. `benches` is `None` in a program that is built without the benchmarks.
    pub fn run(self, benches: Option<bench::Benches>) -> anyhow::Result<()> {
        let json = self.json;
        let audience = if self.command.is_launched() {
            Audience::Launcher
        } else if json {
            Audience::Json
        } else {
            Audience::Person
        };
        output::set_audience(audience);
        if self.command.exit_code_is_result() {
            output::set_exit_code_is_result();
        }

        match self.command {
            Command::Demo(args) => demo::run(&args, json),
            Command::Init(args) => init::run(&args, json),
            Command::Up(args) => up::run(&args, json),
            Command::Agent(args) => agent::run(&args, json),
            Command::Latency(args) => latency::run(&args, json),
            Command::Check(args) => check::run(&args, json),
            Command::Graph(args) => graph::run(&args, json),
            Command::Topic(command) => topic::run(&command, json),
            Command::Node(command) => node::run(&command, json),
            Command::Why(args) => why::run(&args, json),
            Command::Record(args) => record::run(&args, json),
            Command::Serve(args) => serve::run(&args, json),
            Command::Cluster(command) => cluster::run(&command, json),
            Command::Write(args) => write::run(&args, json),
            Command::Token(command) => token::run(&command, json),
            Command::Rules(command) => rules::run(&command, json),
            Command::Info(args) => info::run(&args, json),
            Command::Verify(args) => verify::run(&args, json),
            Command::Backup(args) => backup::run(&args, json),
            Command::Prune(args) => prune::run(&args, json),
            Command::Restore(args) => restore::run(&args, json),
            Command::Repair(args) => repair::run(&args, json),
            Command::Compact(args) => compact::run(&args, json),
            Command::Delete(args) => delete::run(&args, json),
            Command::Tier(args) => tier::run(&args, json),
            Command::Query(args) => query::run(&args, json),
            Command::Sql(args) => sql::run(&args, json),
            Command::Import(args) => import::run(&args, json),
            Command::Export(args) => export::run(&args, json),
            Command::Replay(args) => replay::run(&args, json),
            Command::Train(args) => train::run(&args, json),
            Command::Stream(args) => stream::run(&args, json),
            Command::Model(command) => model::run(&command, json),
            Command::Detect(args) => detect::run(&args, json),
            Command::Incident(command) => incident::run(&command, json),
            Command::Forecast(args) => forecast::run(&args, json),
            Command::Alert(args) => alert::run(&args, json),
            Command::View(args) => view::run(&args, json),
            Command::Bridge(args) => bridge::run(&args, json),
            Command::Ingress(args) => ingress::run(&args, json),
            Command::Sim(command) => sim::run(command, json),
            Command::Qos(command) => qos::run(&command, json),
            Command::Idl(command) => idl::run(&command, json),
            Command::Bench(args) => bench::run(&args, json, benches),
            Command::Doctor(args) => doctor::run(&args, json),
            Command::Completion(args) => completion::run(&args, json),
            Command::Man(args) => man::run(&args, json),
        }
    }
}

/// Parses the value of `--dds`, and refuses a backend that this build lacks.
fn parse_backend(name: &str) -> Result<Backend, BusError> {
    let backend: Backend = name.parse()?;
    if backend.is_built_in() { Ok(backend) } else { Err(BusError::NotBuiltIn(backend)) }
}
