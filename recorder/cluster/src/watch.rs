//! Watches the other recorders and groups, so that the log, `/health` and the metrics tell of them without a client's request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_store::activity::{Activity, Work};
use tidewire_store::replication::shards::GroupId;
use tidewire_store::replication::{ClusterCondition, Member};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::proposer::Proposer;
use crate::rpc::Request;
use crate::shards::Link;

const INTERVAL: Duration = Duration::from_secs(3);

/// What a recorder reports of its own condition.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemberHealth {
    pub damaged_files: u64,
    /// Some of its background work fails.
    pub is_failing: bool,
}

/// A state that needs a person.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Trouble {
    Unreachable { address: String },
    DiskFull { address: String },
    Damaged { address: String },
    Failing { address: String },
    GroupDown { name: String },
}

impl Trouble {
    fn begun(&self) -> String {
        match self {
            Self::Unreachable { address } => format!(
                "{address} is unreachable; if it is permanently lost: tidewire cluster remove {address}"
            ),
            Self::DiskFull { address } => format!("the disk of {address} is full"),
            Self::Damaged { address } => {
                format!("{address} has damaged files, or differs from the other replicas")
            }
            Self::Failing { address } => {
                format!("background work fails on {address}: its /health says which")
            }
            Self::GroupDown { name } => {
                format!("group {name} is unavailable: writes and queries that need it fail")
            }
        }
    }

    fn ended(&self) -> String {
        match self {
            Self::Unreachable { address } => format!("{address} is reachable again"),
            Self::DiskFull { address } => {
                format!("the disk of {address} is no longer known to be full")
            }
            Self::Damaged { address } => format!("{address} no longer reports damaged files"),
            Self::Failing { address } => format!("{address} no longer reports failing work"),
            Self::GroupDown { name } => format!("group {name} is available again"),
        }
    }

    fn of_peer(member: &Member, health: MemberHealth) -> Option<Self> {
        let address = member.address.clone();
        if !member.answers {
            Some(Self::Unreachable { address })
        } else if member.full {
            Some(Self::DiskFull { address })
        } else if health.damaged_files > 0 {
            Some(Self::Damaged { address })
        } else {
            health.is_failing.then_some(Self::Failing { address })
        }
    }

    /// Whether its subject is still part of the cluster. What was removed has not recovered.
    fn concerns(
        &self,
        members: &[(Member, MemberHealth)],
        groups: &BTreeMap<String, bool>,
    ) -> bool {
        match self {
            Self::Unreachable { address }
            | Self::DiskFull { address }
            | Self::Damaged { address }
            | Self::Failing { address } => {
                members.iter().any(|(member, _)| member.address == *address)
            }
            Self::GroupDown { name } => groups.contains_key(name),
        }
    }
}

pub async fn poll_peers(proposer: Arc<Proposer>) {
    let mut seen_before = BTreeSet::new();
    let mut reported = BTreeSet::new();
    loop {
        sleep(INTERVAL).await;
        let (members, groups) =
            tokio::join!(proposer.members_with_health(), poll_groups(&proposer));
        let peers = members.iter().filter(|(member, _)| !member.here);
        let mut seen: BTreeSet<Trouble> =
            peers.filter_map(|(member, health)| Trouble::of_peer(member, *health)).collect();
        let down = groups.iter().filter(|(_, is_up)| !**is_up);
        seen.extend(down.map(|(name, _)| Trouble::GroupDown { name: name.clone() }));

        // A restart or one late response needs nobody.
        let lasting: BTreeSet<Trouble> = seen.intersection(&seen_before).cloned().collect();
        for trouble in lasting.difference(&reported) {
            tracing::warn!("{}", trouble.begun());
        }
        for trouble in reported.difference(&lasting).filter(|it| it.concerns(&members, &groups)) {
            tracing::warn!("{}", trouble.ended());
        }
        let own = members.iter().find(|(member, _)| member.here);
        let voters = || members.iter().filter(|(member, _)| member.votes);
        let mut condition = ClusterCondition::default();
        condition.voters = voters().count();
        condition.reachable_voters = voters().filter(|(member, _)| member.answers).count();
        condition.entries_behind = own.map_or(0, |(member, _)| member.behind);
        condition.other_groups = groups;
        condition.warnings = lasting.iter().map(Trouble::begun).collect();
        let failing = lasting.iter().filter(|it| matches!(it, Trouble::Failing { .. }));
        condition.failing_peers = failing.map(Trouble::begun).collect();
        *proposer.condition.lock() = condition;
        seen_before = seen;
        reported = lasting;
    }
}

/// Whether each other group has a quorum of recorders that respond.
async fn poll_groups(proposer: &Proposer) -> BTreeMap<String, bool> {
    let Ok(Some((own, map))) = proposer.route() else { return BTreeMap::new() };
    let others: Vec<GroupId> = map.ids().into_iter().filter(|group| *group != own).collect();
    let are_up = proposer.link.each(others.clone(), has_quorum).await;
    others.into_iter().map(|group| map.name(group)).zip(are_up).collect()
}

async fn has_quorum(link: Arc<Link>, group: GroupId) -> bool {
    let mut probes = JoinSet::new();
    for address in link.nodes(group) {
        let peer = link.peer(&address);
        probes.spawn(async move { peer.probe(Request::Heartbeat).await.is_ok() });
    }
    let voters = probes.len();
    let mut responding = 0;
    while let Some(responds) = probes.join_next().await {
        responding += usize::from(responds.unwrap_or(false));
    }
    2 * responding > voters
}

/// Logs and counts each new leader, with the time for which this recorder knew none.
pub async fn follow_elections(proposer: Arc<Proposer>, activity: Activity) {
    let mut changes = proposer.raft.server_metrics();
    let mut known = None;
    let mut leaderless_since = Some(Instant::now());
    loop {
        let term = changes.borrow_and_update().vote.leader_id().term;
        match proposer.leader() {
            None => _ = leaderless_since.get_or_insert_with(Instant::now),
            Some((leader, address)) => {
                let began = leaderless_since.take().unwrap_or_else(Instant::now);
                if known.replace((leader, term)) != Some((leader, term)) {
                    activity.count(Work::Election, began, 0);
                    let took = began.elapsed();
                    tracing::info!("election: {address} leads in term {term}, after {took:.1?}");
                }
            }
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}
