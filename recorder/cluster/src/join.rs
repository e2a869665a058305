//! Joins a cluster: finds or founds this recorder's group, and becomes a voter in it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::BasicNode;
use tidewire_store::replication::shards::{GroupId, ShardMap, Share};
use tokio::time::{Instant, sleep};

use crate::command::CommandHeader;
use crate::error::text;
use crate::identity::{FIRST_GROUP, Identity};
use crate::proposer::{PROPOSAL_TIMEOUT, Proposer};
use crate::rpc::{
    Databases, GroupRequest, GroupResponse, Newcomer, OTHER_CLUSTER, Request, Response,
};
use crate::shards::missing_changes;

const RETRY_INTERVAL: Duration = Duration::from_millis(300);
/// Failed attempts to join are not logged for this long.
const WARN_DELAY: Duration = Duration::from_secs(5);

pub struct Joiner {
    pub proposer: Arc<Proposer>,
    pub identity: Identity,
    /// The group that the operator has named.
    pub group: Option<String>,
    /// Recorders of any group.
    pub seeds: Vec<String>,
    /// Set if its folder was restored from a backup.
    pub restored: Option<Share>,
}

impl Joiner {
    /// Retries until this recorder is a voter under its current address.
    pub async fn run(mut self) {
        let proposer = self.proposer.clone();
        let (node, address) = (proposer.node_id, &proposer.handshaker.name);
        let (begun, mut warned, mut joined) = (Instant::now(), String::new(), false);
        loop {
            let members = proposer.membership();
            let members = members.membership();
            let mut here = members.nodes().filter(|(_, it)| it.addr == *address);
            let own = here.next().is_some_and(|(id, _)| *id == node) && here.next().is_none();
            let is_voter = members.voter_ids().any(|voter| voter == node);
            let others = members.nodes().filter(|(id, _)| **id != node);
            let others: Vec<String> = others.map(|(_, it)| it.addr.clone()).collect();
            // The cluster may have removed this recorder without its knowledge.
            joined |= own && others.is_empty();
            let lacks_map = self.identity.sharded && proposer.share.get().is_none();
            if own && is_voter && joined && !lacks_map && members.get_joint_config().len() == 1 {
                *proposer.refused.lock() = None;
                if others.is_empty() {
                    *proposer.fatal.lock() = self.find_other_cluster().await;
                }
                if let Err(error) = self.identity.write(&proposer.dir) {
                    tracing::error!(%error, "this recorder's address could not be saved");
                }
                tracing::info!(node, recorders = members.nodes().count(), "in the cluster");
                return;
            }
            if lacks_map && self.seeds.is_empty() && self.resume().await {
                continue;
            }
            let mut pause = RETRY_INTERVAL;
            for other in self.seeds.clone().iter().chain(&others) {
                let Err(what) = self.join_through(other, others.is_empty()).await else {
                    (joined, pause) = (true, RETRY_INTERVAL / 3);
                    break;
                };
                // The peers may still be starting.
                if warned != what && begun.elapsed() > WARN_DELAY {
                    tracing::warn!("cannot join through {other}, retrying: {what}");
                    warned.clone_from(&what);
                }
                *proposer.refused.lock() = Some(format!("{other}: {what}"));
            }
            sleep(pause).await;
        }
    }

    /// Starts a cluster from a restored folder. The other groups' folders join it.
    async fn resume(&mut self) -> bool {
        let Some(Share { group, mut map }) = self.restored.clone() else { return false };
        map.version += 1;
        if let Some(own) = map.group_mut(group) {
            own.founder = self.proposer.node_id;
            own.nodes = vec![self.proposer.handshaker.name.clone()];
        }
        self.found(group, map, Databases::new()).await.is_ok()
    }

    async fn join_through(&mut self, other: &str, is_alone: bool) -> Result<(), String> {
        let proposer = self.proposer.clone();
        let (node, address) = (proposer.node_id, proposer.handshaker.name.clone());
        let peer = proposer.link.peer(other);
        peer.request(Request::Status).await.map_err(|error| match error.kind() {
            io::ErrorKind::ConnectionRefused => {
                "connection refused: start that recorder, or join another one".to_owned()
            }
            _ => error.to_string(),
        })?;
        // IMPORTANT: the cluster's name is on disk first. A recorder that forgot it could join another cluster with this log.
        let cluster = proposer.handshaker.cluster.lock().clone();
        let cluster = cluster.ok_or("it is joining a cluster itself")?;
        if self.identity.cluster.as_ref() != Some(&cluster) {
            self.identity.cluster = Some(cluster);
            self.identity.write(&proposer.dir).map_err(text)?;
        }
        let wanted = self.identity.group.clone().or(self.group.clone());
        let may_found = is_alone && proposer.share.get().is_none();
        let newcomer = Newcomer {
            group: wanted.clone(),
            node,
            address: address.clone(),
            records: proposer.groups.records,
            may_found,
            restored: self.restored.as_ref().filter(|_| may_found).map(|it| it.map.owners.clone()),
        };
        let find = Request::Group { group: None, request: GroupRequest::Find(newcomer).into() };
        let (group, mut nodes) = match peer.request(find).await {
            Ok(Response::Group(response)) => match *response {
                GroupResponse::Founded { group, map, databases } => {
                    return self.found(group, map, databases).await;
                }
                GroupResponse::Members { group, nodes, map } => {
                    self.identity.sharded |= map.is_some();
                    map.map(|map| proposer.link.learn(map.into()));
                    (group, nodes)
                }
                other => return Err(other.into_error()),
            },
            Ok(Response::Failed { what }) if what.starts_with("not known to this release") => {
                if wanted.is_some_and(|group| group != FIRST_GROUP) {
                    return Err("its release has no groups: upgrade all recorders first".into());
                }
                (FIRST_GROUP.to_owned(), vec![other.to_owned()])
            }
            other => return Err(Response::error_text(other)),
        };
        self.set_group(&group)?;
        nodes.retain(|it| *it != address);
        if proposer.is_leader() {
            nodes.insert(0, address.clone());
        }
        let mut what = format!("group {group} has no other recorder");
        let advice = match self.identity.sharded && !nodes.iter().any(|it| it == other) {
            true => format!(
                "; if all its disks are lost: tidewire cluster remove --group {group} --lost"
            ),
            false => String::new(),
        };
        for member in nodes {
            let request = Request::Join { node, address: address.clone() };
            match proposer.peer(&member).request(request).await {
                Ok(Response::Joined) => return Ok(()),
                response if member == other => what = Response::error_text(response),
                response => what = format!("{member}: {}", Response::error_text(response)),
            }
        }
        Err(what + &advice)
    }

    fn set_group(&mut self, group: &str) -> Result<(), String> {
        self.identity.group = Some(group.to_owned());
        self.proposer.handshaker.group.lock().clone_from(&self.identity.group);
        self.identity.write(&self.proposer.dir).map_err(text)
    }

    /// Starts the Raft log of a new group. The shard map comes last, since the recorder is ready once it has that.
    async fn found(
        &mut self,
        group: GroupId,
        map: ShardMap,
        databases: Databases,
    ) -> Result<(), String> {
        let proposer = self.proposer.clone();
        self.identity.sharded = true;
        self.set_group(&map.name(group))?;
        let map = proposer.link.learn(map.into());
        *proposer.refused.lock() = None;
        if !proposer.raft.is_initialized().await.map_err(text)? {
            let own = BasicNode::new(&proposer.handshaker.name);
            proposer
                .raft
                .initialize(BTreeMap::from([(proposer.node_id, own)]))
                .await
                .map_err(text)?;
        }
        let catalog = proposer.open_store().map_err(text)?.catalog();
        for change in missing_changes(&catalog.databases, &databases) {
            proposer
                .submit(CommandHeader::of_change(change, None), Vec::new())
                .await
                .map_err(text)?;
        }
        let until = Instant::now() + PROPOSAL_TIMEOUT;
        while proposer.unsynced.load(Ordering::Acquire) > 0 {
            if Instant::now() > until {
                return Err("no other group sends the cluster's tokens and settings".into());
            }
            sleep(Duration::from_millis(10)).await;
        }
        proposer
            .submit(CommandHeader::of_map(&map, group), Vec::new())
            .await
            .map(drop)
            .map_err(text)
    }

    /// Detects a single-node cluster whose seeds belong to another cluster: the operator meant it to join that one.
    async fn find_other_cluster(&self) -> Option<String> {
        for other in &self.seeds {
            let error = self.proposer.link.peer(other).request(Request::Status).await.err();
            if error.is_some_and(|error| error.to_string() == OTHER_CLUSTER) {
                return Some(format!(
                    "{other} belongs to another cluster, and this folder to one of its own: to join, start with an empty folder"
                ));
            }
        }
        None
    }
}
