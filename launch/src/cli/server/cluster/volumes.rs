//! The subcommands of `tidewire cluster` that show and change where old data is kept.
//!
//! Every recorder of a replica group holds all recent data. Older data is cut into *volumes*, and
//! only as many recorders as the replication factor says keep each one. That is the *placement*.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;
use tidewire_edge::base::output;
use tidewire_store::replication::{Placement, VolumePlacement};

use super::api::{CLUSTER_ROUTE, Server};

const DAY_S: u64 = 86_400;

pub fn list(server: &Server, json: bool) -> anyhow::Result<()> {
    let cluster = server.fetch()?;
    let placement = cluster.placement.unwrap_or_default();
    if json {
        return output::json(&placement);
    }

    let Placement { copies, after_s, volumes } = placement;
    let age = format_age(after_s);
    if cluster.recorders.is_empty() {
        output::say("this server is not in a cluster");
    } else if !volumes.is_empty() {
        let titles = ["VOLUME", "FROM", "TO", "ROWS", "ON DISK", "REPLICAS"];
        output::print(&output::table(&titles, volumes.iter().map(row)));
        output::note(&format!("every recorder holds the data newer than {age}"));
    } else if cluster.recorders.len() <= copies {
        output::say(&format!(
            "every recorder holds all data: the cluster is not larger than the replication \
             factor of {copies}"
        ));
    } else {
        output::say(&format!(
            "too little data is older than {age} to form a volume: every recorder holds all data"
        ));
    }
    Ok(())
}

fn format_age(seconds: u64) -> String {
    if seconds >= DAY_S && seconds.is_multiple_of(DAY_S) {
        output::number(seconds / DAY_S, "day")
    } else {
        output::number(seconds, "second")
    }
}

fn row(volume: &VolumePlacement) -> Vec<String> {
    let keepers: Vec<_> = volume.keepers.iter().map(|address| output::plain(address)).collect();
    let has_times = volume.first <= volume.last;
    let time = |time| if has_times { output::time(time) } else { String::new() };
    vec![
        volume.volume.to_string(),
        time(volume.first),
        time(volume.last),
        output::count(volume.rows + volume.samples),
        output::bytes(volume.bytes),
        keepers.join(" "),
    ]
}

/// Sets the replication factor, and the age `after` which data is old.
pub fn set_copies(
    copies: u64,
    after: Option<Duration>,
    server: &Server,
    json: bool,
) -> anyhow::Result<()> {
    let confirmation = if copies == 1 {
        "the replication factor of old data is 1: if a disk fails, its volumes are lost".into()
    } else {
        format!(
            "the replication factor of old data is {copies}, with at most one replica per recorder"
        )
    };
    let copies = copies.to_string();
    let after = after.map(|after| after.as_secs().to_string());
    let mut parameters = vec![("copies", copies.as_str())];
    if let Some(after) = &after {
        parameters.push(("after", after));
    }
    change_placement(server, &parameters, &confirmation, json)
}

/// Starts to move all volumes off a recorder, or with `cancel` stops that.
pub fn drain_recorder(
    address: &str,
    cancel: bool,
    server: &Server,
    json: bool,
) -> anyhow::Result<()> {
    server.fetch()?.ensure_same_group(address)?;
    let (parameter, confirmation) = if cancel {
        ("stay", format!("cancelled the drain of {address}"))
    } else {
        ("drain", format!("draining {address}: its volumes move to other recorders"))
    };
    change_placement(server, &[(parameter, address)], &confirmation, json)
}

pub fn move_volume(
    volume: u64,
    from: &str,
    to: &str,
    server: &Server,
    json: bool,
) -> anyhow::Result<()> {
    let number = volume.to_string();
    let parameters = [("volume", number.as_str()), ("from", from), ("to", to)];
    let confirmation = format!("moving volume {volume} from {from} to {to}");
    change_placement(server, &parameters, &confirmation, json)
}

pub fn abandon(volume: u64, server: &Server, json: bool) -> anyhow::Result<()> {
    let confirmation = format!("abandoned volume {volume}");
    change_placement(server, &[("lost", &volume.to_string())], &confirmation, json)
}

/// Requests a change, and prints `confirmation`, or with `--json` the parameters.
fn change_placement(
    server: &Server,
    parameters: &[(&str, &str)],
    confirmation: &str,
    json: bool,
) -> anyhow::Result<()> {
    server.client()?.post(CLUSTER_ROUTE, parameters)?;
    if json {
        let number_or_text =
            |text: &str| text.parse::<u64>().map_or_else(|_| json!(text), |number| json!(number));
        let members = parameters.iter().map(|(name, value)| (*name, number_or_text(value)));
        return output::json(&members.collect::<BTreeMap<_, _>>());
    }
    output::say(confirmation);
    output::note(&format!(
        "files are transferred in the background: tidewire cluster status{}",
        server.option()
    ));
    Ok(())
}
