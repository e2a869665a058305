//! `tidewire fleet`: the office's commands for its robots.
//!
//! They work on the office's folders, from which its bridge takes requests and credentials while it
//! runs. The defaults are those of `tidewire init fleet`.

mod credentials;
mod fetch;
mod status;

use std::path::{Path, PathBuf};

use anyhow::bail;

#[derive(Debug, clap::Subcommand)]
#[command(after_help = "Examples:\n  tidewire fleet issue robot1\n  tidewire fleet status\n  \
                  tidewire fleet fetch robot1 --from 10m --to 9m --topics /camera")]
pub enum Command {
    /// List the robots, the requests to them, and the snapshots that they have left out
    #[command(after_help = "Example:\n  tidewire fleet status -d office/recording")]
    Status(Recording),
    /// Fetch a range of a robot's recording into the office's
    #[command(
        after_help = "Examples:\n  tidewire fleet fetch robot1 --from 10m --to 9m --topics /camera\n  \
                      tidewire fleet fetch robot1 --snapshot 3f09a1c27b --no-wait\n\n\
                      The request goes on after Ctrl-C, and waits for a robot that is away.\n\
                      Exit code 1: the request was cancelled, or has brought no sample."
    )]
    Fetch(fetch::Args),
    /// Cancel a request; what has arrived stays
    #[command(after_help = "Example:\n  tidewire fleet cancel 3f09a1c27b")]
    Cancel(fetch::CancelArgs),
    /// Issue a robot's credential; from the first one on, no robot joins without
    #[command(
        after_help = "Example:\n  tidewire fleet issue robot1    # writes robot1.pem, for that robot alone"
    )]
    Issue(credentials::IssueArgs),
    /// Revoke a robot's credential, and end its link
    #[command(after_help = "Example:\n  tidewire fleet revoke robot1")]
    Revoke(credentials::Robot),
}

#[derive(Debug, clap::Args)]
pub struct Recording {
    /// Folder of the office's recording
    #[arg(short, long, value_name = "DIR", default_value = "office/recording")]
    dir: PathBuf,
}

impl Recording {
    fn existing(&self) -> anyhow::Result<&Path> {
        if !self.dir.is_dir() {
            bail!("there is no recording {}: name the office's with -d", self.dir.display());
        }
        Ok(&self.dir)
    }
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::Status(recording) => status::run(recording.existing()?, json),
        Command::Fetch(args) => fetch::run(args, json),
        Command::Cancel(args) => fetch::cancel(args, json),
        Command::Issue(args) => credentials::issue(args, json),
        Command::Revoke(robot) => credentials::revoke(robot, json),
    }
}
