//! `tidewire bridge status` and `forget`: inspect and change the log of a durable bridge.
//!
//! A durable bridge keeps samples in a log on disk until the other sites have them. The *backlog*
//! of a site is what that site still lacks.

use std::path::{Path, PathBuf};

use anyhow::bail;
use tidewire_bridge::{Behind, Status};

use crate::base::output::{self, bytes, count};
use crate::kinds::bridge::forwarding::default_log_dir;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show the backlog of each site: its size, age and cause
    #[command(
        after_help = "Examples:\n  tidewire bridge status\n  tidewire bridge status /var/lib/tidewire/bridge --json"
    )]
    Status {
        /// The folder of the bridge's log [default: the one in ~/.local/state/tidewire/bridge]
        #[arg(value_name = "DIR")]
        dir: Option<PathBuf>,
    },
    /// Stop retaining samples for a site that will not come back
    #[command(
        after_help = "Examples:\n  tidewire bridge forget ship3\n  tidewire bridge forget ship3 /var/lib/tidewire/bridge"
    )]
    Forget {
        /// The other site
        site: String,
        /// The folder of the bridge's log [default: the one in ~/.local/state/tidewire/bridge]
        #[arg(value_name = "DIR")]
        dir: Option<PathBuf>,
    },
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::Status { dir } => {
            let status = Status::read(&log_dir(dir.as_deref())?)?;
            if json {
                return output::json(&status);
            }
            print_status(&status);
        }
        Command::Forget { site, dir } => {
            tidewire_bridge::forget(&log_dir(dir.as_deref())?, site)?;
            if json {
                return output::json(&serde_json::json!({"forgotten": site}));
            }
            output::say(&format!(
                "nothing more is kept for {site}; if it reconnects, it is treated as a new site"
            ));
        }
    }
    Ok(())
}

/// The given folder, else the only one in the default location.
fn log_dir(named: Option<&Path>) -> anyhow::Result<PathBuf> {
    if let Some(dir) = named {
        return Ok(dir.to_owned());
    }
    let default_dir = default_log_dir()?;
    let mut logs: Vec<PathBuf> = std::fs::read_dir(&default_dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .collect();
    logs.sort();
    match &logs[..] {
        [only] => Ok(only.clone()),
        [] => bail!(
            "there is no bridge log in {}: name the folder that `--durable` was given; a bridge \
             without one shows its status itself",
            default_dir.display()
        ),
        _ => {
            let logs =
                logs.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(", ");
            bail!("there are several bridges: name one of {logs}")
        }
    }
}

fn print_status(status: &Status) {
    let state = if status.running {
        "running".to_owned()
    } else {
        format!("not running since {}", output::time(status.time))
    };
    output::say(&format!(
        "site {}: {state}; its log takes {}",
        output::plain(&status.site),
        bytes(status.log_bytes)
    ));
    for problem in &status.troubles {
        output::say(&output::plain(problem));
    }

    output::say("");
    print_sites(status);
    if !status.topics.is_empty() {
        output::say("");
        print_topics(status);
    }
}

/// Prints the link to each other site and its backlog, by topic unless the site is up to date.
fn print_sites(status: &Status) {
    if status.sites.is_empty() {
        output::say(
            "no other site has been reached yet: all samples are kept for the first that is",
        );
        return;
    }

    let mut rows = Vec::new();
    for site in &status.sites {
        let link = if site.joined {
            let round_trip_ms = site.round_trip_ms.unwrap_or_default();
            format!("{}/s, {round_trip_ms:.0} ms", bytes(site.bytes_per_second))
        } else if let Some(last_heard) = site.heard {
            format!("down since {}", output::time(last_heard))
        } else {
            "down".to_owned()
        };
        let reason = site.why.as_deref().unwrap_or("up to date");
        rows.push(backlog_row(&site.site, &link, &site.behind, reason));
        if site.why.is_some() {
            for (topic, backlog) in &site.topics {
                rows.push(backlog_row(&format!("  {topic}"), "", backlog, ""));
            }
        }
    }
    output::print(&output::table(&["TO SITE", "LINK", ">BEHIND", ">SIZE", "SINCE", "WHY"], rows));

    for site in status.sites.iter().filter(|site| site.to_come > 0) {
        let samples = output::number(site.to_come, "old sample");
        output::say(&format!("{samples} more to come from {}", site.site));
    }
}

fn backlog_row(name: &str, link: &str, backlog: &Behind, reason: &str) -> Vec<String> {
    vec![
        name.to_owned(),
        link.to_owned(),
        count(backlog.samples),
        bytes(backlog.bytes),
        backlog.since.map(output::time).unwrap_or_default(),
        reason.to_owned(),
    ]
}

/// Prints the samples of each topic by the site that they come from, and why some were left out.
fn print_topics(status: &Status) {
    let mut rows = Vec::new();
    for flow in &status.topics {
        let mut notes = Vec::from_iter(flow.why.clone());
        if flow.thinned > 0 {
            notes.push(format!("{} skipped by its rate limit", count(flow.thinned)));
        }
        if flow.undemanded > 0 {
            notes.push(format!("{} skipped for lack of a reader", count(flow.undemanded)));
        }
        for dropped in &flow.dropped {
            notes.push(format!("{} dropped: {}", count(dropped.samples), dropped.why));
        }
        rows.push(vec![
            flow.topic.clone(),
            flow.from.clone(),
            count(flow.samples),
            count(flow.waiting.samples),
            notes.join("; "),
        ]);
    }
    let headers = ["TOPIC", "FROM SITE", ">SAMPLES", ">NOT ON THE BUS YET", "NOTES"];
    output::print(&output::table(&headers, rows));
}
