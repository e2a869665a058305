//! `tidewire cluster verify`: has the replicas of each group compare their rows, and prints the
//! result.
//!
//! The comparison may outlast an HTTP request. The server then answers with an id, with which the
//! command asks again.

use std::time::Instant;

use anyhow::Context;
use serde::{Deserialize, Serialize};
use tidewire_client::Client;
use tidewire_edge::base::output::plain;
use tidewire_edge::base::{AlreadyReported, Progress, output};
use tidewire_store::replication::checksum::{Difference, GroupComparison};

const ROUTE: &str = "/api/v1/cluster/verify";

/// The response of `/api/v1/cluster/verify`.
#[derive(Deserialize)]
#[serde(untagged)]
enum Response {
    Done(ComparisonReport),
    Running { id: u64 },
}

#[derive(Deserialize, Serialize)]
struct ComparisonReport {
    ok: bool,
    groups: Vec<GroupComparison>,
}

pub fn verify(client: &Client, json: bool) -> anyhow::Result<()> {
    let mut progress = Progress::new(json);
    let report = await_report(client, &mut progress);
    progress.clear();
    let report = report?;
    if json {
        output::json(&report)?;
    } else {
        report.groups.iter().for_each(print_comparison);
    }
    if report.ok { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn await_report(client: &Client, progress: &mut Progress) -> anyhow::Result<ComparisonReport> {
    let start = Instant::now();
    let mut text = client.post(ROUTE, &[])?;
    loop {
        let response =
            serde_json::from_str(&text).context("the response is not that of a Tidewire server")?;
        match response {
            Response::Done(report) => return Ok(report),
            Response::Running { id } => {
                progress.show(|| {
                    format!("the replicas read their rows: {} s", start.elapsed().as_secs())
                });
                text = client.post(ROUTE, &[("id", &id.to_string())])?;
            }
        }
    }
}

fn print_comparison(
    GroupComparison { comparison, uncompared_rows, rollup_rows, .. }: &GroupComparison,
) {
    let group = plain(&comparison.group);
    let replicas = output::number(comparison.compared.len() as u64, "replica");
    let unit = if comparison.differences.is_empty() { "row" } else { "other row" };
    let rows = output::number(comparison.rows, unit);
    match comparison.compared.len() {
        0 => {}
        1 => output::say(&format!("group {group}: its {rows} were read on 1 replica alone")),
        _ => output::say(&format!("group {group}: {replicas} agree on {rows}")),
    }
    for difference in &comparison.differences {
        output::say(&format!("group {group}: {}", describe_difference(difference)));
    }

    if *rollup_rows > 0 {
        output::note(&format!(
            "group {group}: {} of rollups could not be compared, since each replica maintains parts \
             of them itself; `tidewire verify` checks their files",
            output::number(*rollup_rows, "row")
        ));
    }
    let other_rows = uncompared_rows.saturating_sub(*rollup_rows);
    if other_rows > 0 {
        output::note(&format!(
            "group {group}: {} could not be compared, for want of a second copy that can be read \
             now; `tidewire verify` checks their files",
            output::number(other_rows, "row")
        ));
    }
    if let Some(from) = comparison.from_ns {
        output::note(&format!(
            "group {group}: rows before {} were not compared on all replicas: one runs an earlier \
             release, or has data of format 1",
            output::time(from)
        ));
    }
    for table in &comparison.skipped {
        output::note(&format!(
            "group {group}: {} was not compared: a replica has removed rows of it that are \
             recent, or has another --keep",
            plain(table)
        ));
    }
    for problem in &comparison.problems {
        output::note(&format!("group {group}: {}", plain(problem)));
    }
}

fn describe_difference(difference: &Difference) -> String {
    let counts = difference
        .rows
        .iter()
        .map(|(address, rows)| format!("{} on {}", output::number(*rows, "row"), plain(address)));
    let counts = Vec::from_iter(counts).join(", ");
    let remedy = match &difference.outvoted[..] {
        [] => "no majority decides: repeat the deletion or correction that a recorder has missed, \
               or give it an empty folder"
            .to_owned(),
        outvoted => format!("the majority replaces the files of {}", plain(&outvoted.join(", "))),
    };
    format!("the replicas differ in {}: {counts}; {remedy}", plain(&difference.table))
}
