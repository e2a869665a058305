//! `tidewire health`: the health check of a container.

use anyhow::{Context, anyhow};

use crate::base::health::{self, Problem};
use crate::base::{AlreadyReported, Remedy, output};

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire health\n  tidewire health --json\n\n\
    It asks each server, recorder, bridge, launch and other node that runs in this container, or else on this machine. \
    Exit code 1 if none runs, or if one is not ready, refuses writes, lacks a node or does not answer.")]
pub struct Args {}

pub fn run(json: bool) -> anyhow::Result<()> {
    let answers = health::ask_all().context("cannot ask the running commands")?;
    if answers.is_empty() {
        return Err(anyhow!("no server, recorder, bridge or launch runs here"))
            .remedy("ask in the same container as the command");
    }

    if json {
        output::json(&answers)?;
    } else {
        for answer in &answers {
            output::say(&format!("process {} {}", answer.pid, describe(answer.problem)));
        }
    }
    let is_healthy = answers.iter().all(|answer| answer.problem.is_none());
    if is_healthy { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn describe(problem: Option<Problem>) -> &'static str {
    match problem {
        None => "is healthy",
        Some(Problem::NotReady) => "is not ready",
        Some(Problem::RefusesWrites) => "refuses writes: its log says why",
        Some(Problem::NodeDown) => "lacks a node of its launch file: its log says which",
        Some(Problem::NoAnswer) => "does not answer",
    }
}
