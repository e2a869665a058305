//! The subcommands of `tidewire cluster` with which recorders and replica groups join and leave.
//!
//! A group is *drained* before it is removed: its share of the data moves to the other groups.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use serde_json::json;
use tidewire_cluster::{ClusterError, is_group_name};
use tidewire_edge::base::output::shell_word;
use tidewire_edge::base::{Activity, Progress, Usage, output};
use tidewire_server::groups::{GroupReport, GroupState, voters};
use tidewire_store::replication::VolumePlacement;

use super::api::{CLUSTER_ROUTE, Server};
use super::groups;

/// The command for a new recorder names at most this many recorders to join.
const MAX_SEEDS: usize = 3;

/// How often `drain --wait` polls.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long it tolerates a server that does not respond, or does not know of the drain.
const POLL_TIMEOUT: Duration = Duration::from_secs(15);

/// Prints the command that starts another recorder, which the user runs on its machine.
pub fn add(dir: &str, group: Option<&str>, server: &Server, json: bool) -> anyhow::Result<()> {
    if let Some(name) = group.filter(|name| !is_group_name(name)) {
        return Err(Usage(format!("--group: {}", ClusterError::GroupName(name.to_owned()))).into());
    }

    let recorders = server.fetch()?.recorders;
    let members = recorders.iter().map(|recorder| &recorder.member);
    let seeds: Vec<&str> = members
        .filter(|member| member.answers)
        .map(|member| &*member.address)
        .take(MAX_SEEDS)
        .collect();
    if seeds.is_empty() {
        bail!(
            "this server is not in a cluster: restart it with --cluster ADDRESS, so that others \
             can join at that address"
        );
    }
    let (reachable, voting) = voters(&recorders);
    if 2 * reachable <= voting {
        output::note(&format!(
            "{reachable} of {voting} recorders are reachable: no quorum, so no recorder can join"
        ));
    }

    let addresses = seeds.join(",");
    let mut command = vec!["tidewire", "serve", "-d", dir, "--join", &addresses];
    if let Some(name) = group {
        command.extend(["--group", name]);
    }
    if json {
        return output::json(&json!({ "command": command }));
    }
    let words: Vec<_> = command.iter().map(|word| shell_word(&output::plain(word))).collect();
    output::print(&(words.join(" ") + "\n"));
    output::note(if seeds.iter().all(|address| is_loopback(address)) {
        "run it on this machine: other machines cannot reach these addresses"
    } else {
        "run it on the new machine, with --cluster set to its own address and the same \
         TIDEWIRE_CLUSTER_SECRET"
    });
    Ok(())
}

fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Removes a recorder, and warns if no other has a replica of some of its old data.
pub fn remove_recorder(address: &str, server: &Server, json: bool) -> anyhow::Result<()> {
    let cluster = server.fetch()?;
    cluster.ensure_same_group(address)?;
    let placement = cluster.placement.unwrap_or_default();
    let is_only_there =
        |volume: &&VolumePlacement| volume.keepers.iter().all(|keeper| keeper == address);
    let sole_replicas = placement.volumes.iter().filter(is_only_there).count() as u64;

    server.client()?.delete(CLUSTER_ROUTE, &[("address", address)])?;
    if sole_replicas > 0 {
        let volumes = output::number(sole_replicas, "volume");
        output::note(&format!(
            "it holds the only replica of {volumes}: unless its disk is lost, restart it before \
             you discard its data"
        ));
    }
    if json {
        return output::json(&json!({ "removed": address }));
    }
    output::say(&format!("the cluster continues without {address}"));
    Ok(())
}

/// Removes a drained group, or one that `is_lost` together with its data.
pub fn remove_group(name: &str, is_lost: bool, server: &Server, json: bool) -> anyhow::Result<()> {
    let parameters = [("name", name), ("lost", &is_lost.to_string())];
    server.client()?.delete("/api/v1/cluster/groups", &parameters)?;
    if json {
        return output::json(&json!({ "removed_group": name, "lost": is_lost }));
    }
    let and_data = if is_lost { " and its data" } else { "" };
    output::say(&format!("the cluster continues without group {name}{and_data}"));
    Ok(())
}

/// Starts the drain of a group and may `wait` for its end, or with `cancel` stops it.
pub fn drain_group(
    name: &str,
    cancel: bool,
    wait: bool,
    server: &Server,
    json: bool,
) -> anyhow::Result<()> {
    let parameter = if cancel { "stay_group" } else { "drain_group" };
    server.client()?.post(CLUSTER_ROUTE, &[(parameter, name)])?;
    if wait {
        await_drain(name, server, json)?;
    }

    if json {
        return output::json(&json!({ parameter: name, "drained": wait }));
    }
    let server_option = server.option();
    let confirmation = if cancel {
        format!("cancelled the drain of group {name}")
    } else if wait {
        groups::drained(name, &server_option)
    } else {
        format!(
            "draining group {name}: its data moves to the other groups; see: tidewire cluster \
             status{server_option}"
        )
    };
    output::say(&confirmation);
    Ok(())
}

/// Shows the progress of a group's drain until it has ended.
fn await_drain(name: &str, server: &Server, json: bool) -> anyhow::Result<()> {
    Activity::new(format!("waiting for group {name}"))
        .ending(Some("when it is drained"))
        .announce();
    let mut progress = Progress::new(json);
    let mut last_confirmed = Instant::now();
    let outcome = loop {
        match DrainStatus::fetch(name, server) {
            Ok(status) if status.group.state == GroupState::Drained => break Ok(()),
            Ok(status) => {
                last_confirmed = Instant::now();
                progress.show(|| status.progress_line());
            }
            Err(error) if last_confirmed.elapsed() >= POLL_TIMEOUT => break Err(error),
            Err(_) => {}
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    progress.clear();
    outcome
}

struct DrainStatus {
    group: GroupReport,
    /// Why the shard map does not change, if the server knows a reason.
    problem: Option<String>,
}

impl DrainStatus {
    /// Fails if the server does not respond, or does not know of the drain.
    fn fetch(name: &str, server: &Server) -> anyhow::Result<Self> {
        let cluster = server.fetch()?;
        let mut groups = cluster.sharded.into_iter().flat_map(|sharded| sharded.groups);
        let group = groups
            .find(|group| group.name == name && group.state != GroupState::Active)
            .with_context(|| format!("group {name} is no longer draining"))?;
        Ok(Self { group, problem: cluster.problem })
    }

    fn progress_line(&self) -> String {
        let remaining = match self.group.state {
            GroupState::Unavailable => "it is unavailable".to_owned(),
            _ => format!("{} left", output::number(self.group.rows, "row")),
        };
        let problem =
            self.problem.as_ref().map(|problem| format!("; {problem}")).unwrap_or_default();
        format!("draining group {}: {remaining}{problem}", self.group.name)
    }
}
