//! `tidewire cluster status`: prints the recorders of a cluster, and advice on those with a
//! problem.
//!
//! Recorders form replica *groups*; a *sharded* cluster has several. A group accepts writes while
//! it has a quorum: while most of its voting recorders are reachable. A *volume* is a part of the
//! old data that only some recorders hold. Suggested commands end with `server_option`, the
//! `--server` that reaches the right group.

use serde_json::{Value, json};
use tidewire_edge::base::{AlreadyReported, output};
use tidewire_server::groups::{GroupState, Groups, Recorder, voters};
use tidewire_store::replication::Member;

use super::api::{Cluster, Server, option_for_any};
use super::groups;

/// The columns that the table of recorders always has.
const COLUMNS: [&str; 5] = ["RECORDER", "STATE", "BEHIND", "ON DISK", "HTTP"];

/// Fails after printing, unless the cluster is healthy.
pub fn run(server: &Server, json: bool) -> anyhow::Result<()> {
    let mut cluster = server.fetch()?;
    // Serde gives the response's one `problem` to the outer struct, but both need it.
    if let Some(sharded) = &mut cluster.sharded {
        sharded.problem.clone_from(&cluster.problem);
    }

    if json {
        output::json(&to_json(&cluster))?;
    } else {
        print_tables(&cluster);
    }
    for warning in &cluster.warnings {
        output::note(&format!("warning: {}", output::plain(warning)));
    }

    let is_healthy = match &cluster.sharded {
        None => advise_unsharded(&cluster, server),
        Some(sharded) => advise_sharded(sharded, cluster.group.as_ref(), server),
    };
    if is_healthy { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn to_json(cluster: &Cluster) -> Value {
    let mut object = cluster.sharded.as_ref().map_or_else(|| json!({}), |sharded| json!(sharded));
    object["recorders"] = json!(cluster.recorders);
    object["warnings"] = json!(cluster.warnings);
    if let Some(name) = &cluster.group {
        object["group"] = json!(name);
    }
    object
}

fn print_tables(cluster: &Cluster) {
    if cluster.recorders.is_empty() {
        output::say("this server is not in a cluster");
    } else if let Some(sharded) = &cluster.sharded {
        let mut members = Vec::new();
        for group in &sharded.groups {
            members.extend(group.nodes.iter().map(|recorder| (&*group.name, &recorder.member)));
        }
        let has_volumes =
            members.iter().any(|(_, member)| member.volumes.is_some_and(|count| count > 0));
        output::print(&format!("{}\n{}", table(&members, has_volumes), groups::describe(sharded)));
    } else {
        let members: Vec<_> =
            cluster.recorders.iter().map(|recorder| ("", &recorder.member)).collect();
        let has_volumes =
            cluster.placement.as_ref().is_some_and(|placement| !placement.volumes.is_empty());
        output::print(&table(&members, has_volumes));
    }
}

/// Each member comes with the name of its group, which is empty if the cluster is not sharded.
fn table(members: &[(&str, &Member)], has_volumes: bool) -> String {
    let has_groups = members.iter().any(|(group, _)| !group.is_empty());
    let mut titles = COLUMNS.to_vec();
    if has_volumes {
        titles.push("VOLUMES");
    }
    if has_groups {
        titles.push("GROUP");
    }

    let rows = members.iter().map(|(group, member)| {
        let mut row = row(member);
        if has_volumes {
            row.push(volumes_cell(member));
        }
        if has_groups {
            row.push(output::plain(group).into_owned());
        }
        row
    });
    output::table(&titles, rows)
}

fn row(member: &Member) -> Vec<String> {
    let Member { address, http, bytes_on_disk, behind, .. } = member;
    let mut row = vec![output::plain(address).into_owned(), state(member).to_owned()];
    if member.answers {
        row.extend([output::count(*behind), output::bytes(*bytes_on_disk)]);
        row.push(output::plain(http).into_owned());
    }
    row.resize(COLUMNS.len(), String::new());
    row
}

fn state(member: &Member) -> &'static str {
    match member {
        Member { answers: false, .. } => "unreachable",
        Member { full: true, .. } => "disk full",
        Member { leaves: true, leads: true, .. } => "leads, draining",
        Member { leaves: true, .. } => "draining",
        Member { leads: true, .. } => "leads",
        Member { votes: false, here: true, .. } => "joining",
        Member { votes: false, .. } => "catching up",
        _ => "follows",
    }
}

/// How many volumes a recorder holds, and how many are in transfer.
fn volumes_cell(member: &Member) -> String {
    match member {
        Member { answers: false, .. } => String::new(),
        Member { leaves: true, moving: 0, volumes: Some(0), .. } => "0, drained".to_owned(),
        Member { volumes, moving: 0, .. } => output::count(volumes.unwrap_or_default()),
        Member { volumes, moving, .. } => {
            let volumes = output::count(volumes.unwrap_or_default());
            format!("{volumes}, {} in transfer", output::count(*moving))
        }
    }
}

/// Prints what to do about a cluster of one group, and returns whether it is healthy.
fn advise_unsharded(cluster: &Cluster, server: &Server) -> bool {
    let (reachable, voting) = voters(&cluster.recorders);
    if voting > 0 && 2 * reachable <= voting {
        output::note(&format!(
            "{reachable} of {voting} recorders are reachable: no quorum, so writes fail"
        ));
    }
    if let Some(problem) = &cluster.problem {
        output::note(&output::plain(problem));
    }
    advise(&cluster.recorders, &server.option());
    are_healthy(&cluster.recorders) && cluster.problem.is_none()
}

/// Prints what to do about each group, and returns whether all are healthy.
fn advise_sharded(sharded: &Groups, server_group: Option<&String>, server: &Server) -> bool {
    let mut is_healthy = true;
    for group in &sharded.groups {
        let server_option = if server_group == Some(&group.name) {
            server.option()
        } else {
            option_for_any(&group.nodes)
        };
        advise(&group.nodes, &server_option);
        is_healthy &= are_healthy(&group.nodes) && group.state != GroupState::Unavailable;
    }
    for note in groups::notes(sharded, &server.option()) {
        output::note(&note);
    }
    is_healthy
}

/// Whether all recorders of a group vote, are reachable, and have free space and no damaged file.
fn are_healthy(group: &[Recorder]) -> bool {
    let (reachable, _) = voters(group);
    let is_impaired = |recorder: &Recorder| recorder.member.full || recorder.damaged_files > 0;
    reachable == group.len() && !group.iter().any(is_impaired)
}

/// Prints what to do about the recorders of one group.
fn advise(group: &[Recorder], server_option: &str) {
    let members = || group.iter().map(|recorder| &recorder.member);
    let (reachable, voting) = voters(group);
    let has_quorum = 2 * reachable > voting;
    for member in members().filter(|member| has_quorum && !member.answers) {
        let address = output::plain(&member.address);
        output::note(&format!(
            "if {address} is permanently lost: tidewire cluster remove {address}{server_option}"
        ));
    }
    for member in members().filter(|member| member.full) {
        let address = output::plain(&member.address);
        output::note(&format!(
            "warning: {address} accepts no writes until its disk has free space"
        ));
    }

    let is_drained = |member: &&Member| {
        member.leaves && member.answers && member.moving == 0 && member.volumes == Some(0)
    };
    for member in members().filter(is_drained) {
        let address = output::plain(&member.address);
        output::note(&format!(
            "{address} is drained: stop it, then run `tidewire cluster remove \
             {address}{server_option}`; to keep it: tidewire cluster drain {address} \
             --stop{server_option}"
        ));
    }

    for Recorder { member, damaged_files } in
        group.iter().filter(|recorder| recorder.damaged_files > 0)
    {
        output::note(&format!(
            "{} has {}, or differs from the other replicas: its /health and its log say more",
            output::plain(&member.address),
            output::number(*damaged_files, "damaged file")
        ));
    }
}
