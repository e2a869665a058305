//! Watches the other recorders and groups, so that the log, `/health` and the metrics tell of them
//! without a client's request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_store::activity::{Activity, Work};
use tidewire_store::replication::shards::GroupId;
use tidewire_store::replication::{ClusterCondition, Member};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::members::MemberHealth;
use crate::raft::share::Route;
use crate::recorder::{Leader, Recorder};
use crate::rpc::Request;
use crate::shards::GroupLink;

const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// A state of another recorder or group that needs an operator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PeerTrouble {
    Unreachable { address: String },
    DiskFull { address: String },
    Damaged { address: String },
    Failing { address: String },
    GroupDown { name: String },
}

impl PeerTrouble {
    fn warning(&self) -> String {
        match self {
            Self::Unreachable { address } => format!(
                "{address} is unreachable; if it is permanently lost: tidewire cluster remove \
                 {address}"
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

    fn recovery_message(&self) -> String {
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

    /// Returns the gravest trouble of a member, if it has any.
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
    fn is_still_in_cluster(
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

/// Logs when a trouble begins and ends, and keeps [`Recorder::condition`] up to date.
pub async fn poll_peers(recorder: Arc<Recorder>) {
    let mut previous = BTreeSet::new();
    let mut reported = BTreeSet::new();
    loop {
        sleep(POLL_INTERVAL).await;
        let (members, groups) =
            tokio::join!(recorder.members_with_health(), poll_groups(&recorder));
        let current = find_troubles(&members, &groups);

        // A trouble counts only in the second poll in a row, since a restart or one late response
        // needs no operator.
        let lasting: BTreeSet<PeerTrouble> = current.intersection(&previous).cloned().collect();
        for trouble in lasting.difference(&reported) {
            tracing::warn!("{}", trouble.warning());
        }
        for trouble in reported.difference(&lasting) {
            if trouble.is_still_in_cluster(&members, &groups) {
                tracing::warn!("{}", trouble.recovery_message());
            }
        }

        *recorder.condition.lock() = summarize(&members, groups, &lasting);
        previous = current;
        reported = lasting;
    }
}

fn find_troubles(
    members: &[(Member, MemberHealth)],
    groups: &BTreeMap<String, bool>,
) -> BTreeSet<PeerTrouble> {
    let of_peers = members
        .iter()
        .filter(|(member, _)| !member.here)
        .filter_map(|(member, health)| PeerTrouble::of_peer(member, *health));
    let of_groups = groups
        .iter()
        .filter(|(_, is_up)| !**is_up)
        .map(|(name, _)| PeerTrouble::GroupDown { name: name.clone() });
    of_peers.chain(of_groups).collect()
}

fn summarize(
    members: &[(Member, MemberHealth)],
    groups: BTreeMap<String, bool>,
    troubles: &BTreeSet<PeerTrouble>,
) -> ClusterCondition {
    let this_member = members.iter().find(|(member, _)| member.here);
    let voters = || members.iter().filter(|(member, _)| member.votes);
    let failing = troubles.iter().filter(|trouble| matches!(trouble, PeerTrouble::Failing { .. }));

    let mut condition = ClusterCondition::default();
    condition.voters = voters().count();
    condition.reachable_voters = voters().filter(|(member, _)| member.answers).count();
    condition.entries_behind = this_member.map_or(0, |(member, _)| member.behind);
    condition.other_groups = groups;
    condition.warnings = troubles.iter().map(PeerTrouble::warning).collect();
    condition.failing_peers = failing.map(PeerTrouble::warning).collect();
    condition
}

/// Returns for each other group, by name, whether a quorum of its recorders responds.
async fn poll_groups(recorder: &Recorder) -> BTreeMap<String, bool> {
    let Ok(Some(Route { own_group, map })) = recorder.route() else { return BTreeMap::new() };
    let others: Vec<GroupId> = map.ids().into_iter().filter(|group| *group != own_group).collect();
    let are_up = recorder.link.in_parallel(others.clone(), has_quorum).await;
    others.into_iter().map(|group| map.name(group)).zip(are_up).collect()
}

async fn has_quorum(link: Arc<GroupLink>, group: GroupId) -> bool {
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
pub async fn follow_elections(recorder: Arc<Recorder>, activity: Activity) {
    let mut changes = recorder.raft.server_metrics();
    let mut last_election = None;
    let mut leaderless_since = Some(Instant::now());
    loop {
        let term = changes.borrow_and_update().vote.leader_id().term;
        match recorder.leader() {
            None => {
                leaderless_since.get_or_insert_with(Instant::now);
            }
            Some(Leader { node_id, address }) => {
                let began = leaderless_since.take().unwrap_or_else(Instant::now);
                let election = Some((node_id, term));
                if election != last_election {
                    last_election = election;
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
