//! The commands that only the full program has, with one folder per subject and one file per
//! command. They are laid out like those of [`tidewire_edge::cli`], which this file adds them to.

mod analytics;
mod bus;
mod fleet;
mod launch;
mod paths;
mod query;
pub mod recording;
mod server;
#[cfg(test)]
mod tests;
pub mod tools;

use std::path::Path;

use clap::Subcommand;
use tidewire_edge::cli::Command as Common;
use tidewire_edge::cli::commands::Commands;
use tidewire_edge::cli::launch::check::Findings;
use tidewire_graph::GraphError;

use self::analytics::{alert, detect, forecast, incident, model, train, view};
use self::bus::sim;
use self::launch::{check, demo, init};
use self::query::{sql, stream};
use self::recording::{backup, compact, delete, export, import, prune, restore, tier};
use self::server::{cluster, rules, serve, token, write};
use self::tools::bench;
use crate::kinds;

#[derive(Debug, Subcommand)]
pub enum Command {
    #[command(flatten)]
    Common(Common),
    /// Run a simulated plant and exchange, with faults and the dashboard
    Demo(demo::Args),
    /// Write a launch file for a robot, a plant or a CSV file
    Init(init::Args),
    /// Run the time-series database over HTTP, with its dashboard
    Serve(serve::Args),
    /// Manage a Raft cluster: its leader, followers and replicas
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Show an office's robots, fetch their data, and issue credentials
    #[command(subcommand)]
    Fleet(fleet::Command),
    /// Send line protocol to a server
    Write(write::Args),
    /// Manage the access tokens of a server
    #[command(subcommand)]
    Token(token::Command),
    /// Test rules that validate and correct rows
    #[command(subcommand)]
    Rules(rules::Command),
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
    /// Publish simulated or recorded signals
    #[command(subcommand)]
    Sim(sim::Command),
    /// Run benchmarks against other software
    Bench(bench::Args),
}

impl Commands for Command {
    fn is_launched(&self) -> bool {
        matches!(self, Self::Common(command) if command.is_launched())
    }

    fn exit_code_is_result(&self) -> bool {
        match self {
            Self::Common(command) => command.exit_code_is_result(),
            Self::Demo(_) | Self::Backup(_) | Self::Restore(_) => true,
            Self::Cluster(command) => {
                matches!(command, cluster::Command::Status(_) | cluster::Command::Verify(_))
            }
            Self::Alert(args) => args.once,
            _ => false,
        }
    }

    fn check_file(file: &Path, args: &[String]) -> Result<Findings, GraphError> {
        check::check(file, args)
    }
}

impl Command {
    /// Runs the command. `benches` is `None` in a program that is built without the benchmarks.
    pub fn run(self, json: bool, benches: Option<bench::Benches>) -> anyhow::Result<()> {
        if let Self::Common(Common::Record(args)) = &self {
            kinds::record::check_options(&args.params)?;
        }
        match self {
            Self::Common(command) => command.run::<Self>(json),
            Self::Demo(args) => demo::run(&args, json),
            Self::Init(args) => init::run(&args, json),
            Self::Serve(args) => serve::run(&args, json),
            Self::Cluster(command) => cluster::run(&command, json),
            Self::Fleet(command) => fleet::run(&command, json),
            Self::Write(args) => write::run(&args, json),
            Self::Token(command) => token::run(&command, json),
            Self::Rules(command) => rules::run(&command, json),
            Self::Backup(args) => backup::run(&args, json),
            Self::Prune(args) => prune::run(&args, json),
            Self::Restore(args) => restore::run(&args, json),
            Self::Compact(args) => compact::run(&args, json),
            Self::Delete(args) => delete::run(&args, json),
            Self::Tier(args) => tier::run(&args, json),
            Self::Query(args) => query::run(&args, json),
            Self::Sql(args) => sql::run(&args, json),
            Self::Import(args) => import::run(&args, json),
            Self::Export(args) => export::run(&args, json),
            Self::Train(args) => train::run(&args, json),
            Self::Stream(args) => stream::run(&args, json),
            Self::Model(command) => model::run(&command, json),
            Self::Detect(args) => detect::run(&args, json),
            Self::Incident(command) => incident::run(&command, json),
            Self::Forecast(args) => forecast::run(&args, json),
            Self::Alert(args) => alert::run(&args, json),
            Self::View(args) => view::run(&args, json),
            Self::Sim(command) => sim::run(command, json),
            Self::Bench(args) => bench::run(&args, json, benches),
        }
    }
}
