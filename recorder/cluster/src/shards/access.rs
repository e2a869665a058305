//! The groups of a cluster as queries and backups see them, in a recorder or in another process.

use std::io;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rand::seq::SliceRandom;
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{
    GroupChange, GroupId, GroupStatus, Service, ShardMap, Shards, Share,
};
use tidewire_store::replication::{Member, MembershipError};
use tidewire_table::{Column, Kind, TableName};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep, timeout};

use super::lease::LEASE;
use super::link::{Link, Target};
use crate::ClusterError;
use crate::identity::Identity;
use crate::proposer::Proposer;
use crate::raft::files;
use crate::rpc::{GroupRequest, GroupResponse, Handshaker, Peer};
use crate::snapshot::DIR;
use crate::tasks::Tasks;

/// The other groups from which a recorder pulls gossip in one round.
const GOSSIP_PARTNERS: usize = 3;
/// How long the removal of a group waits for it to stop recording topics.
const PENDING_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub struct MemberShards(pub Arc<Proposer>);

/// Reaches all groups of the cluster that a recording is a share of, without being a member.
#[derive(Debug)]
pub struct ShardClient {
    link: Arc<Link>,
    group: GroupId,
    runtime: Option<Runtime>,
}

impl Link {
    fn probe_blocking(self: &Arc<Self>, address: &str) -> bool {
        let address = address.to_owned();
        self.blocking(|own| async move { own.probe(&address).await }).unwrap_or(false)
    }

    async fn group_status(self: Arc<Self>, id: GroupId) -> GroupStatus {
        let mut status = match self.ask(id, Target::Any, GroupRequest::Status).await {
            Ok(GroupResponse::Status(status)) => status,
            _ => {
                let silent = |address| (Member { address, votes: true, ..Member::default() }, 0);
                let members = self.nodes(id).into_iter().map(silent).collect();
                GroupStatus { id, members, ..GroupStatus::default() }
            }
        };
        status.members.iter_mut().for_each(|(it, _)| it.here = it.address == self.handshaker.name);
        status
    }

    async fn change(self: Arc<Self>, change: GroupChange) -> Result<(), MembershipError> {
        let impossible = |what: &str| MembershipError::Impossible(what.to_owned());
        let map = self.map().ok_or_else(|| impossible("the cluster has only one group"))?;
        let groups = match &change {
            GroupChange::Remove { name, is_lost: true } => {
                let others =
                    map.groups.iter().filter(|it| it.name != *name || map.groups.len() == 1);
                others.map(|group| group.id).collect()
            }
            _ => vec![map.coordinator()],
        };
        let mut failure = String::new();
        for group in groups {
            let until = Instant::now() + PENDING_TIMEOUT;
            let response = loop {
                match self.ask(group, Target::Leader, GroupRequest::Change(change.clone())).await {
                    Ok(GroupResponse::Pending) if Instant::now() < until => {
                        sleep(POLL_INTERVAL).await
                    }
                    response => break response,
                }
            };
            match response {
                Ok(GroupResponse::Pending) => {
                    return Err(impossible(
                        "the group still records samples of the bus: see `tidewire cluster status`, and try again",
                    ));
                }
                Ok(GroupResponse::Done) => {
                    let _ = self.sync(group).await;
                    if matches!(change, GroupChange::Remove { is_lost: true, .. }) {
                        // Until then the group may wake and acknowledge writes without asking.
                        sleep(LEASE).await;
                    }
                    return Ok(());
                }
                Ok(other) => return Err(impossible(&other.into_error())),
                Err(error) => failure = error.to_string(),
            }
        }
        Err(MembershipError::Alone(failure))
    }
}

impl Proposer {
    /// One recorder each of a few other groups, chosen at random.
    pub fn gossip_partners(&self) -> Vec<(String, Arc<Peer>)> {
        let (Some(map), own) = (self.link.map(), self.handshaker.group.lock().clone()) else {
            return Vec::new();
        };
        if own.as_ref().is_none_or(|own| map.named(own).is_none()) {
            return Vec::new();
        }
        let mut others: Vec<_> =
            map.groups.iter().filter(|it| Some(&it.name) != own.as_ref()).collect();
        others.shuffle(&mut rand::rng());
        let nodes = others.into_iter().filter_map(|group| {
            group.nodes.get(rand::random::<u64>() as usize % group.nodes.len().max(1))
        });
        nodes
            .take(GOSSIP_PARTNERS)
            .map(|address| (address.clone(), self.link.peer(address)))
            .collect()
    }
}

impl Shards for MemberShards {
    fn map(&self) -> Result<Option<Arc<ShardMap>>, StoreError> {
        let group = || self.0.handshaker.group.lock().clone().unwrap_or_default();
        let route =
            self.0.route().map_err(|what| StoreError::GroupUnavailable { group: group(), what });
        Ok(route?.map(|(_, map)| map))
    }

    fn own_group(&self) -> Option<GroupId> {
        self.0.share.get().map(|(own, _)| own)
    }

    fn nodes(&self, group: GroupId) -> Vec<String> {
        self.0.link.nodes(group)
    }

    fn connect(&self, address: &str, service: Service) -> io::Result<TcpStream> {
        self.0.link.connect(address, service)
    }

    fn probe(&self, address: &str) -> bool {
        self.0.link.probe_blocking(address)
    }

    fn sync(&self, group: GroupId) {
        self.0.wait(|own| async move { own.sync_map(group).await });
    }

    fn position(&self, group: GroupId, seen: u64) -> u64 {
        let applied = (self.own_group() == Some(group)).then(|| *self.0.applied_index.borrow());
        self.0.link.position(group, seen.max(applied.unwrap_or(0)))
    }

    fn accept(&self, service: Service, handler: Box<dyn Fn(TcpStream) + Send + Sync>) {
        self.0.on_upgrade.lock().insert(service, handler);
    }

    fn at_version(&self, group: GroupId, version: u64, snapshot: &mut dyn FnMut()) -> bool {
        self.0.share.at_version(group, version, snapshot)
    }

    fn columns(&self, table: &TableName, fields: &[&str], limit: Duration) -> Vec<Column> {
        let (link, own) = (&self.0.link, self.own_group());
        let mut groups = link.map().map(|map| map.ids()).unwrap_or_default();
        groups.retain(|group| Some(*group) != own && !link.seems_down(*group));
        let fields = fields.iter().map(|name| (*name).to_owned()).collect();
        let request = GroupRequest::Columns { table: table.into(), fields };
        let ask = move |link: Arc<Link>, group| {
            let request = request.clone();
            async move {
                match timeout(limit, link.ask(group, Target::Any, request)).await {
                    Ok(Ok(GroupResponse::Columns(columns))) => columns,
                    _ => Vec::new(),
                }
            }
        };
        let all = link.blocking(|link| async move { link.each(groups, ask).await });
        let column = |(name, kind): (String, u8)| {
            Some(Column { name: name.into(), kind: Kind::from_u8(kind)? })
        };
        all.into_iter().flatten().flatten().filter_map(column).collect()
    }

    fn status(&self) -> Vec<GroupStatus> {
        let Ok(Some(map)) = self.map() else { return Vec::new() };
        let poll = |link: Arc<Link>| async move { link.each(map.ids(), Link::group_status).await };
        self.0.link.blocking(poll).unwrap_or_default()
    }

    fn change(&self, change: GroupChange) -> Result<(), MembershipError> {
        self.0.route().map_err(MembershipError::Impossible)?;
        let changed = self.0.link.blocking(|link| link.change(change));
        changed.unwrap_or_else(|| Err(MembershipError::Alone("this recorder is stopping".into())))
    }
}

impl ShardClient {
    /// `None` if the recording is not the share of a group. It connects on demand.
    ///
    /// # Errors
    /// The recorder's files cannot be read.
    pub fn of(recording: &Path, secret: &str) -> Result<Option<Self>, ClusterError> {
        let Some(Share { group, map }) = Share::read(recording)? else { return Ok(None) };
        let identity = files::read::<Identity>(&recording.join(DIR).join(Identity::FILE))?;
        let handshaker = Arc::new(Handshaker::client(&identity.unwrap_or_default(), secret));
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(ClusterError::io(recording))?;
        let link = Link::new(handshaker, Tasks::new(runtime.handle().clone()));
        link.learn(map.into());
        Ok(Some(Self { link, group, runtime: Some(runtime) }))
    }
}

impl Drop for ShardClient {
    fn drop(&mut self) {
        // It may be dropped inside another runtime, which must not block.
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

impl Shards for ShardClient {
    fn map(&self) -> Result<Option<Arc<ShardMap>>, StoreError> {
        Ok(self.link.map())
    }

    fn own_group(&self) -> Option<GroupId> {
        Some(self.group)
    }

    fn nodes(&self, group: GroupId) -> Vec<String> {
        self.link.nodes(group)
    }

    fn connect(&self, address: &str, service: Service) -> io::Result<TcpStream> {
        self.link.connect(address, service)
    }

    fn probe(&self, address: &str) -> bool {
        self.link.probe_blocking(address)
    }

    fn sync(&self, group: GroupId) {
        self.link.blocking(|link| async move { link.sync(group).await });
    }

    fn position(&self, group: GroupId, seen: u64) -> u64 {
        self.link.position(group, seen)
    }
}
