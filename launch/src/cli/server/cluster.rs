//! `tidewire cluster`: inspects and changes a cluster of recorders.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use clap::Subcommand;
use serde::Deserialize;
use serde_json::json;
use tidewire_client::{Client, Precision};
use tidewire_cluster::{ClusterError, is_group_name};
use tidewire_server::groups::{GroupState, Groups, Recorder, voters};
use tidewire_store::replication::{Member, Placement, VolumePlacement};

use super::{groups, replicas};
use crate::base::output::{self, shell_word};
use crate::base::{Activity, AlreadyReported, Progress, Remedy, Usage};
use crate::kinds::ingress::upstream::{Sending, Upstream};

const DEFAULT_SERVER: &str = "http://127.0.0.1:8080";
/// How often `drain --wait` polls.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long it tolerates a server that does not respond, or does not know of the drain.
const POLL_TIMEOUT: Duration = Duration::from_secs(15);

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
                            A replica that differs from the majority of its group gets their files."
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
        #[arg(value_parser = copies)]
        copies: u64,
        /// Age from which data is old, such as 7d [default: unchanged, 1d at first]
        #[arg(long, value_name = "DURATION", value_parser = crate::base::time::duration)]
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

/// Any recorder of the cluster.
#[derive(Debug, clap::Args)]
pub struct Server {
    /// HTTP address of any recorder of the cluster
    #[arg(long, value_name = "URL", default_value = DEFAULT_SERVER)]
    pub server: String,
    /// File with the token for it
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// CA certificates (PEM) for the server [default: the public authorities]
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
}

/// The response of `/api/v1/cluster`.
#[derive(Deserialize)]
struct Cluster {
    recorders: Vec<Recorder>,
    #[serde(flatten)]
    shares: Option<Placement>,
    /// The group of `recorders`.
    group: Option<String>,
    /// Why the server has no map, or why the map does not change.
    problem: Option<String>,
    /// The background work that fails on the server and in its group.
    #[serde(default)]
    warnings: Vec<String>,
    #[serde(flatten)]
    sharded: Option<Groups>,
}

impl Cluster {
    /// Fails if a recorder is in another group than the server, which then cannot change it.
    fn ensure_near(&self, address: &str) -> anyhow::Result<()> {
        let mut all = self.sharded.iter().flat_map(|it| &it.groups);
        let group = all.find(|group| group.nodes.iter().any(|it| it.member.address == address));
        let Some(group) = group.filter(|it| Some(&it.name) != self.group.as_ref()) else {
            return Ok(());
        };
        let name = output::plain(&group.name);
        Err(anyhow!("{address} is in group {name}, and the server is in another")).remedy(format!(
            "send this to a recorder of group {name}:{}",
            server_option(&group.nodes)
        ))
    }
}

/// The option with which a suggested command reaches one of some recorders.
fn server_option(recorders: &[Recorder]) -> String {
    let mut members = recorders.iter().map(|it| &it.member);
    let member = members.find(|it| it.answers && !it.http.is_empty());
    format!(" --server {}", member.map_or("URL".into(), |it| output::plain(&it.http)))
}

fn copies(text: &str) -> Result<u64, String> {
    let number = text.parse().ok().filter(|copies| (1..=1000).contains(copies));
    number.ok_or_else(|| "write an integer from 1 to 1000, such as 3".to_owned())
}

impl Server {
    pub fn client(&self) -> anyhow::Result<Client> {
        let Self { server, token_file, ca_file } = self;
        let (token_file, ca_file) = (token_file.clone(), ca_file.clone());
        let sending = Sending { token_file, ca_file, ..Sending::default() };
        let upstream = Upstream { server: server.clone(), sending };
        upstream.client(Precision::default(), Duration::ZERO)
    }

    fn fetch(&self) -> anyhow::Result<Cluster> {
        let remedy =
            "each recorder prints its HTTP address at its start: give that address with --server";
        let text = self.client()?.get("/api/v1/cluster").remedy(remedy)?;
        serde_json::from_str(&text)
            .with_context(|| format!("{} does not respond like a Tidewire server", self.server))
    }

    /// Changes the placement of volumes.
    fn arrange(&self, parameters: &[(&str, &str)], done: &str, json: bool) -> anyhow::Result<()> {
        self.client()?.post("/api/v1/cluster", parameters)?;
        if json {
            let number =
                |text: &str| text.parse::<u64>().map_or_else(|_| json!(text), |n| json!(n));
            let done = parameters.iter().map(|(name, value)| (*name, number(value)));
            return output::json(&done.collect::<BTreeMap<_, _>>());
        }
        output::say(done);
        output::note(&format!(
            "files are transferred in the background: tidewire cluster status{}",
            self.option()
        ));
        Ok(())
    }

    /// The option with which a suggested command reaches the same server.
    fn option(&self) -> String {
        match self.server.as_str() {
            DEFAULT_SERVER => String::new(),
            other => format!(" --server {}", output::plain(other)),
        }
    }
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::Status(server) => status(server, json),
        Command::Verify(server) => replicas::verify(&server.client()?, json),
        Command::Add { dir, old_dir, group, server } => {
            add(old_dir.as_ref().unwrap_or(dir), group.as_deref(), server, json)
        }
        Command::Volumes(server) => volumes(server, json),
        Command::Copies { copies, after, server } => {
            let copies = copies.to_string();
            let after = after.map(|after| after.as_secs().to_string());
            let mut parameters = vec![("copies", copies.as_str())];
            parameters.extend(after.as_deref().map(|after| ("after", after)));
            let done = match &*copies {
                "1" => {
                    "the replication factor of old data is 1: if a disk fails, its volumes are lost"
                        .into()
                }
                _ => format!(
                    "the replication factor of old data is {copies}, with at most one replica per recorder"
                ),
            };
            server.arrange(&parameters, &done, json)
        }
        Command::Drain { group: Some(name), stop, wait, server, .. } => {
            let parameter = if *stop { "stay_group" } else { "drain_group" };
            server.client()?.post("/api/v1/cluster", &[(parameter, name)])?;
            if *wait {
                await_drain(name, server, json)?;
            }
            if json {
                return output::json(&json!({ parameter: name, "drained": wait }));
            }
            let at = server.option();
            output::say(&match (stop, wait) {
                (true, _) => format!("cancelled the drain of group {name}"),
                (_, true) => groups::drained(name, &at),
                _ => format!(
                    "draining group {name}: its data moves to the other groups; see: tidewire cluster status{at}"
                ),
            });
            Ok(())
        }
        Command::Drain { address, stop, server, .. } => {
            let address = address.as_deref().unwrap_or_default();
            server.fetch()?.ensure_near(address)?;
            let (parameter, done) = match stop {
                true => ("stay", format!("cancelled the drain of {address}")),
                false => {
                    ("drain", format!("draining {address}: its volumes move to other recorders"))
                }
            };
            server.arrange(&[(parameter, address)], &done, json)
        }
        Command::Move { volume, from, to, server } => {
            let number = volume.to_string();
            let parameters = [("volume", number.as_str()), ("from", from), ("to", to)];
            server.arrange(
                &parameters,
                &format!("moving volume {volume} from {from} to {to}"),
                json,
            )
        }
        Command::GiveUp { volume, server } => {
            let number = volume.to_string();
            server.arrange(&[("lost", &number)], &format!("abandoned volume {volume}"), json)
        }
        Command::Remove { group: Some(name), lost, server, .. } => {
            let parameters = [("name", name.as_str()), ("lost", &lost.to_string())];
            server.client()?.delete("/api/v1/cluster/groups", &parameters)?;
            if json {
                return output::json(&json!({ "removed_group": name, "lost": lost }));
            }
            let rest = if *lost { " and its data" } else { "" };
            output::say(&format!("the cluster continues without group {name}{rest}"));
            Ok(())
        }
        Command::Remove { address, server, .. } => {
            let (address, cluster) = (address.as_deref().unwrap_or_default(), server.fetch()?);
            cluster.ensure_near(address)?;
            let shares = cluster.shares.unwrap_or_default();
            let lone =
                |share: &&VolumePlacement| share.keepers.iter().all(|keeper| keeper == address);
            let lone = shares.volumes.iter().filter(lone).count() as u64;
            server.client()?.delete("/api/v1/cluster", &[("address", address)])?;
            if lone > 0 {
                let lone = output::number(lone, "volume");
                output::note(&format!(
                    "it holds the only replica of {lone}: unless its disk is lost, restart it before you discard its data"
                ));
            }
            if json {
                return output::json(&json!({ "removed": address }));
            }
            output::say(&format!("the cluster continues without {address}"));
            Ok(())
        }
    }
}

/// Shows the progress of a group's drain until it has ended.
fn await_drain(name: &str, server: &Server, json: bool) -> anyhow::Result<()> {
    Activity::new(format!("waiting for group {name}"))
        .ending(Some("when it is drained"))
        .announce();
    let (mut progress, mut confirmed) = (Progress::new(json), Instant::now());
    let ended = loop {
        let polled = server.fetch().and_then(|cluster| {
            let mut all = cluster.sharded.into_iter().flat_map(|it| it.groups);
            let group = all.find(|it| it.name == name && it.state != GroupState::Active);
            let group = group.with_context(|| format!("group {name} is no longer draining"))?;
            Ok((group, cluster.problem))
        });
        match polled {
            Ok((group, _)) if group.state == GroupState::Drained => break Ok(()),
            Ok((group, problem)) => {
                confirmed = Instant::now();
                progress.show(|| {
                    let left = match group.state {
                        GroupState::Unavailable => "it is unavailable".to_owned(),
                        _ => format!("{} left", output::number(group.rows, "row")),
                    };
                    let problem = problem.map(|it| format!("; {it}")).unwrap_or_default();
                    format!("draining group {name}: {left}{problem}")
                });
            }
            Err(error) if confirmed.elapsed() >= POLL_TIMEOUT => break Err(error),
            Err(_) => {}
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    progress.clear();
    ended
}

fn status(server: &Server, json: bool) -> anyhow::Result<()> {
    let Cluster { recorders, shares, group, problem, warnings, mut sharded } = server.fetch()?;
    sharded.iter_mut().for_each(|all| all.problem.clone_from(&problem));
    let has_volumes = shares.is_some_and(|shares| !shares.volumes.is_empty());
    if json {
        let mut all = sharded.as_ref().map_or_else(|| json!({}), |all| json!(all));
        all["recorders"] = json!(recorders);
        all["warnings"] = json!(warnings);
        group.iter().for_each(|name| all["group"] = json!(name));
        output::json(&all)?;
    } else if recorders.is_empty() {
        output::say("this server is not in a cluster");
    } else if let Some(all) = &sharded {
        let nodes = all.groups.iter().flat_map(|it| it.nodes.iter().map(|node| (&*it.name, node)));
        let nodes: Vec<_> = nodes.collect();
        let has_volumes = nodes.iter().any(|(_, it)| it.member.volumes.is_some_and(|n| n > 0));
        output::print(&format!("{}\n{}", table(&nodes, has_volumes), groups::describe(all)));
    } else {
        let nodes: Vec<_> = recorders.iter().map(|it| ("", it)).collect();
        output::print(&table(&nodes, has_volumes));
    }
    for warning in &warnings {
        output::note(&format!("warning: {}", output::plain(warning)));
    }
    let at = server.option();
    let is_healthy = match &sharded {
        None => {
            let (here, all) = voters(&recorders);
            if 2 * here <= all && all > 0 {
                output::note(&format!(
                    "{here} of {all} recorders are reachable: no quorum, so writes fail"
                ));
            }
            problem.iter().for_each(|problem| output::note(&output::plain(problem)));
            advise(&recorders, &at) && problem.is_none()
        }
        Some(all) => {
            let mut is_healthy = true;
            for it in &all.groups {
                let is_own = Some(&it.name) == group.as_ref();
                let at = if is_own { at.clone() } else { server_option(&it.nodes) };
                is_healthy &= advise(&it.nodes, &at) && it.state != GroupState::Unavailable;
            }
            groups::notes(all, &at).iter().for_each(|note| output::note(note));
            is_healthy
        }
    };
    if is_healthy { Ok(()) } else { Err(AlreadyReported.into()) }
}

/// Recorders, each with the name of its group, or with none if there is only one.
fn table(recorders: &[(&str, &Recorder)], has_volumes: bool) -> String {
    let has_groups = recorders.iter().any(|(group, _)| !group.is_empty());
    let mut titles = vec!["RECORDER", "STATE", "BEHIND", "ON DISK", "HTTP"];
    titles.extend(has_volumes.then_some("VOLUMES"));
    titles.extend(has_groups.then_some("GROUP"));
    let row = |(group, Recorder { member, .. }): &(&str, &Recorder)| {
        let mut row = row(member);
        row.extend(has_volumes.then(|| kept(member)));
        row.extend(has_groups.then(|| output::plain(group).into_owned()));
        row
    };
    output::table(&titles, recorders.iter().map(row))
}

/// Prints what to do about the recorders of one group, and returns whether all are healthy.
fn advise(group: &[Recorder], at: &str) -> bool {
    let recorders: Vec<Member> = group.iter().map(|it| it.member.clone()).collect();
    let (here, all) = voters(group);
    let has_quorum = 2 * here > all;
    for member in recorders.iter().filter(|member| has_quorum && !member.answers) {
        let address = output::plain(&member.address);
        output::note(&format!(
            "if {address} is permanently lost: tidewire cluster remove {address}{at}"
        ));
    }
    for member in recorders.iter().filter(|member| member.full) {
        let address = output::plain(&member.address);
        output::note(&format!(
            "warning: {address} accepts no writes until its disk has free space"
        ));
    }
    let is_free = |it: &&Member| it.leaves && it.answers && it.moving == 0 && it.volumes == Some(0);
    for member in recorders.iter().filter(is_free) {
        let address = output::plain(&member.address);
        output::note(&format!(
            "{address} is drained: stop it, then run `tidewire cluster remove {address}{at}`; to keep it: \
             tidewire cluster drain {address} --stop{at}"
        ));
    }
    let damaged: Vec<&Recorder> = group.iter().filter(|it| it.damaged_files > 0).collect();
    for Recorder { member, damaged_files } in &damaged {
        output::note(&format!(
            "{} has {}, or differs from the other replicas: its /health and its log say more",
            output::plain(&member.address),
            output::number(*damaged_files, "damaged file")
        ));
    }
    here == recorders.len() && damaged.is_empty()
}

/// Prints the command that starts another recorder, which the user runs on its machine.
fn add(dir: &str, group: Option<&str>, server: &Server, json: bool) -> anyhow::Result<()> {
    if let Some(name) = group.filter(|name| !is_group_name(name)) {
        return Err(Usage(format!("--group: {}", ClusterError::GroupName(name.to_owned()))).into());
    }
    let recorders = server.fetch()?.recorders;
    let members = recorders.iter().map(|it| &it.member);
    let there: Vec<&str> = members.filter(|it| it.answers).map(|it| &*it.address).take(3).collect();
    if there.is_empty() {
        let what = "this server is not in a cluster: restart it with --cluster ADDRESS, so that others can join at that address";
        return Err(anyhow::anyhow!(what));
    }
    let (here, all) = voters(&recorders);
    if 2 * here <= all {
        output::note(&format!(
            "{here} of {all} recorders are reachable: no quorum, so no recorder can join"
        ));
    }
    let addresses = there.join(",");
    let mut command = vec!["tidewire", "serve", "-d", dir, "--join", &addresses];
    command.extend(group.into_iter().flat_map(|name| ["--group", name]));
    if json {
        return output::json(&json!({ "command": command }));
    }
    let words: Vec<_> = command.iter().map(|word| shell_word(&output::plain(word))).collect();
    output::print(&(words.join(" ") + "\n"));
    let is_local = |address: &&str| {
        let host = address.rsplit_once(':').map_or(*address, |(host, _)| host);
        let host = host.trim_matches(['[', ']']);
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    output::note(match there.iter().all(is_local) {
        true => "run it on this machine: other machines cannot reach these addresses",
        false => {
            "run it on the new machine, with --cluster set to its own address and the same TIDEWIRE_CLUSTER_SECRET"
        }
    });
    Ok(())
}

/// Volumes that a recorder keeps.
fn kept(member: &Member) -> String {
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

fn volumes(server: &Server, json: bool) -> anyhow::Result<()> {
    let Cluster { recorders, shares, .. } = server.fetch()?;
    let shares = shares.unwrap_or_default();
    if json {
        return output::json(&shares);
    }
    let Placement { copies, after_s, volumes } = shares;
    let age = match after_s {
        days if days >= 86_400 && days % 86_400 == 0 => output::number(days / 86_400, "day"),
        other => output::number(other, "second"),
    };
    match (recorders.len(), volumes.is_empty()) {
        (0, _) => output::say("this server is not in a cluster"),
        (all, true) if all <= copies => output::say(&format!(
            "every recorder holds all data: the cluster is not larger than the replication factor of {copies}"
        )),
        (_, true) => output::say(&format!(
            "too little data is older than {age} to form a volume: every recorder holds all data"
        )),
        (..) => {
            let row = |share: &VolumePlacement| {
                let keepers: Vec<_> = share.keepers.iter().map(|it| output::plain(it)).collect();
                let time = |time| {
                    if share.first > share.last { String::new() } else { output::time(time) }
                };
                vec![
                    share.volume.to_string(),
                    time(share.first),
                    time(share.last),
                    output::count(share.rows + share.samples),
                    output::bytes(share.bytes),
                    keepers.join(" "),
                ]
            };
            let titles = ["VOLUME", "FROM", "TO", "ROWS", "ON DISK", "REPLICAS"];
            output::print(&output::table(&titles, volumes.iter().map(row)));
            output::note(&format!("every recorder holds the data newer than {age}"));
        }
    }
    Ok(())
}

/// Refuses to change one replica of a cluster's recording. `instead` is the remedy.
pub fn ensure_standalone(dir: &Path, instead: &str) -> anyhow::Result<()> {
    if !dir.join("cluster/node.json").exists() {
        return Ok(());
    }
    let what =
        format!("{} is one replica of a cluster, and would diverge from the others", dir.display());
    Err(anyhow!(what)).remedy(instead)
}

fn row(member: &Member) -> Vec<String> {
    let Member { address, http, bytes_on_disk, behind, .. } = member;
    let mut row = vec![output::plain(address).into_owned(), state(member).to_owned()];
    if member.answers {
        row.extend([output::count(*behind), output::bytes(*bytes_on_disk)]);
        row.push(output::plain(http).into_owned());
    }
    row.resize(5, String::new());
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
