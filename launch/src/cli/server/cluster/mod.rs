//! `tidewire cluster`: inspects and changes a cluster of recorders.
//!
//! Recorders that replicate the same data with Raft form a *group*, and a sharded cluster has
//! several groups. Within a group, old data is cut into *volumes*, which only some recorders hold.
//! This file has the subcommands and dispatches them. All work through one recorder's HTTP API.

mod api;
mod groups;
mod membership;
mod replicas;
mod status;
mod volumes;

use std::time::Duration;

use clap::Subcommand;
use tidewire_edge::base::Usage;

pub use self::api::Server;

#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  tidewire cluster status --server http://127.0.0.1:8081\n  \
                  tidewire cluster add -d n4\n  \
                  tidewire cluster add -d b1 --group b\n  \
                  tidewire cluster copies 2 --after 7d\n  \
                  tidewire cluster drain 127.0.0.1:9003\n  \
                  tidewire cluster remove 127.0.0.1:9003 --server http://127.0.0.1:8081\n  \
                  tidewire cluster drain --group b --wait\n  \
                  tidewire cluster remove --group b")]
pub enum Command {
    /// Show the recorders, and the groups with their load and skew; the exit code is 1 if a recorder is missing
    Status(Server),
    /// Compare the rows of all replicas now; the exit code is 1 unless all of them agree
    #[command(
        after_help = "Example:\n  tidewire cluster verify --server http://127.0.0.1:8081\n\n\
                            A replica that differs from the majority of its group gets their files.\n\
                            The exit code is 1 if replicas differ, or one does not take part."
    )]
    Verify(Server),
    /// Print the command with which another recorder joins, on this machine or another
    Add {
        /// Folder for its recording, on its machine
        #[arg(short, long, default_value = "recording")]
        dir: String,
        #[arg(hide = true, value_name = "DIR", conflicts_with = "dir")]
        old_dir: Option<String>,
        /// Replica group that it joins or adds [default: that of the server]
        #[arg(long, value_name = "NAME")]
        group: Option<String>,
        #[command(flatten)]
        server: Server,
    },
    /// Show which recorders hold each volume (shard of old data)
    Volumes(Server),
    /// Set the replication factor of old data, and the age from which data is old
    Copies {
        /// Replicas of each volume
        #[arg(value_parser = parse_copies)]
        copies: u64,
        /// Age from which data is old, such as 7d [default: unchanged, 1d at first]
        #[arg(long, value_name = "DURATION", value_parser = tidewire_edge::base::time::duration)]
        after: Option<Duration>,
        #[command(flatten)]
        server: Server,
    },
    /// Move all volumes off a recorder, or all data off a group, that is to leave
    #[command(after_help = "Examples:\n  tidewire cluster drain 127.0.0.1:9003\n  \
                            tidewire cluster drain --group b --wait")]
    Drain {
        /// Its address, as `status` shows it
        #[arg(required_unless_present = "group")]
        address: Option<String>,
        /// Drain this group: the other groups take over its data
        #[arg(long, value_name = "NAME", conflicts_with = "address")]
        group: Option<String>,
        /// Return when the group is drained
        #[arg(long, conflicts_with_all = ["address", "stop"])]
        wait: bool,
        /// Cancel the drain
        #[arg(long)]
        stop: bool,
        #[command(flatten)]
        server: Server,
    },
    /// Move a volume from one recorder to another
    Move {
        /// Its number, as `volumes` shows it
        volume: u64,
        /// Address of the recorder that deletes its replica once the other has it
        from: String,
        /// Address of the recorder that takes it
        to: String,
        #[command(flatten)]
        server: Server,
    },
    /// Abandon a volume without any replica, so that queries no longer fail on it
    GiveUp {
        /// Its number, as `volumes` shows it
        volume: u64,
        #[command(flatten)]
        server: Server,
    },
    /// Remove a recorder that has stopped permanently, or a drained group
    #[command(after_help = "Examples:\n  tidewire cluster remove 127.0.0.1:9003\n  \
                            tidewire cluster remove --group b")]
    Remove {
        /// Its address, as `status` shows it
        #[arg(required_unless_present = "group")]
        address: Option<String>,
        /// Remove this group
        #[arg(long, value_name = "NAME", conflicts_with = "address")]
        group: Option<String>,
        /// The group is not drained and will never return: abandon its data
        #[arg(long, conflicts_with = "address")]
        lost: bool,
        #[command(flatten)]
        server: Server,
    },
}

fn parse_copies(text: &str) -> Result<u64, Usage> {
    match text.parse() {
        Ok(copies @ 1..=1000) => Ok(copies),
        _ => Err(Usage("write an integer from 1 to 1000, such as 3".to_owned())),
    }
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::Status(server) => status::run(server, json),
        Command::Verify(server) => replicas::verify(&server.client()?, json),
        Command::Add { dir, old_dir, group, server } => {
            membership::add(old_dir.as_ref().unwrap_or(dir), group.as_deref(), server, json)
        }
        Command::Volumes(server) => volumes::list(server, json),
        Command::Copies { copies, after, server } => {
            volumes::set_copies(*copies, *after, server, json)
        }
        Command::Move { volume, from, to, server } => {
            volumes::move_volume(*volume, from, to, server, json)
        }
        Command::GiveUp { volume, server } => volumes::abandon(*volume, server, json),
        Command::Drain { group: Some(name), stop, wait, server, .. } => {
            membership::drain_group(name, *stop, *wait, server, json)
        }
        Command::Remove { group: Some(name), lost, server, .. } => {
            membership::remove_group(name, *lost, server, json)
        }
        // Without a group, the parser requires an address.
        Command::Drain { address, stop, server, .. } => {
            volumes::drain_recorder(address.as_deref().unwrap_or_default(), *stop, server, json)
        }
        Command::Remove { address, server, .. } => {
            membership::remove_recorder(address.as_deref().unwrap_or_default(), server, json)
        }
    }
}
