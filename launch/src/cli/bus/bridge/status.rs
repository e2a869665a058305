//! `tidewire bridge status` and `forget`: inspect and change the log of a durable bridge.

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
            let status = Status::read(&folder(dir.as_deref())?)?;
            if json {
                return output::json(&status);
            }
            show(&status);
        }
        Command::Forget { site, dir } => {
            tidewire_bridge::forget(&folder(dir.as_deref())?, site)?;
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
fn folder(named: Option<&Path>) -> anyhow::Result<PathBuf> {
    if let Some(dir) = named {
        return Ok(dir.to_owned());
    }
    let usual = default_log_dir()?;
    let mut all: Vec<PathBuf> =
        std::fs::read_dir(&usual).into_iter().flatten().flatten().map(|it| it.path()).collect();
    all.sort();
    match &all[..] {
        [one] => Ok(one.clone()),
        [] => bail!(
            "there is no bridge log in {}: name the folder that `--durable` was given; a bridge without one shows its status itself",
            usual.display()
        ),
        _ => {
            let all =
                all.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(", ");
            bail!("there are several bridges: name one of {all}")
        }
    }
}

fn show(status: &Status) {
    let state = match status.running {
        true => "running".to_owned(),
        false => format!("not running since {}", output::time(status.time)),
    };
    output::say(&format!(
        "site {}: {state}; its log takes {}",
        output::plain(&status.site),
        bytes(status.log_bytes)
    ));
    status.troubles.iter().for_each(|trouble| output::say(&output::plain(trouble)));
    let behind = |behind: &Behind| {
        [
            count(behind.samples),
            bytes(behind.bytes),
            behind.since.map(output::time).unwrap_or_default(),
        ]
    };
    let mut rows = Vec::new();
    for site in &status.sites {
        let link = match (site.joined, site.heard) {
            (true, _) => format!(
                "{}/s, {:.0} ms",
                bytes(site.bytes_per_second),
                site.round_trip_ms.unwrap_or_default()
            ),
            (false, Some(heard)) => format!("down since {}", output::time(heard)),
            (false, None) => "down".to_owned(),
        };
        let why = site.why.clone().unwrap_or_else(|| "up to date".to_owned());
        rows.push([&[site.site.clone(), link][..], &behind(&site.behind), &[why]].concat());
        for (topic, own) in site.topics.iter().filter(|_| site.why.is_some()) {
            rows.push(
                [&[format!("  {topic}"), String::new()][..], &behind(own), &[String::new()]]
                    .concat(),
            );
        }
    }
    output::say("");
    match rows.is_empty() {
        true => output::say(
            "no other site has been reached yet: all samples are kept for the first that is",
        ),
        false => output::print(&output::table(
            &["TO SITE", "LINK", ">BEHIND", ">SIZE", "SINCE", "WHY"],
            rows,
        )),
    }
    for site in status.sites.iter().filter(|site| site.to_come > 0) {
        output::say(&format!(
            "{} more to come from {}",
            output::number(site.to_come, "old sample"),
            site.site
        ));
    }
    let topics = status.topics.iter().map(|flow| {
        let thinned = (flow.thinned > 0)
            .then(|| format!("{} skipped by its rate limit", count(flow.thinned)));
        let dropped =
            flow.dropped.iter().map(|it| format!("{} dropped: {}", count(it.samples), it.why));
        let undemanded = (flow.undemanded > 0)
            .then(|| format!("{} skipped for lack of a reader", count(flow.undemanded)));
        let notes: Vec<String> =
            flow.why.iter().cloned().chain(thinned).chain(undemanded).chain(dropped).collect();
        vec![
            flow.topic.clone(),
            flow.from.clone(),
            count(flow.samples),
            count(flow.waiting.samples),
            notes.join("; "),
        ]
    });
    if !status.topics.is_empty() {
        output::say("");
        output::print(&output::table(
            &["TOPIC", "FROM SITE", ">SAMPLES", ">NOT ON THE BUS YET", "NOTES"],
            topics,
        ));
    }
}
