//! The groups of a cluster as queries and backups see them, in a recorder or in another process.
//!
//! There are two implementations of the store's [`Shards`] trait, which documents the methods:
//! [`MemberShards`] in a recorder, and [`ShardClient`] in a process that only reads a recorder's
//! folder. Both block on a [`GroupLink`], the async client for all groups.

use std::io;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_store::StoreError;
use tidewire_store::replication::shards::{
    GroupChange, GroupId, GroupStatus, Service, ShardMap, Shards, Share,
};
use tidewire_store::replication::{Member, MembershipError};
use tidewire_table::{Column, Kind, TableName};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep, timeout};

use super::lease::LEASE;
use super::link::{GroupLink, Recipient};
use crate::ClusterError;
use crate::identity::Identity;
use crate::raft::files::CLUSTER_DIR;
use crate::recorder::Recorder;
use crate::rpc::{GroupRequest, GroupResponse, Handshaker};
use crate::tasks::Tasks;

/// How long the removal of a group waits for it to stop recording topics.
const PENDING_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Reaches all groups from a recorder that is a member of one.
#[derive(Debug)]
pub struct MemberShards(pub Arc<Recorder>);

/// Reaches all groups of the cluster that a recording is a share of, without being a member.
#[derive(Debug)]
pub struct ShardClient {
    link: Arc<GroupLink>,
    group: GroupId,
    /// This is `None` only during the drop, which consumes the runtime.
    runtime: Option<Runtime>,
}

impl GroupLink {
    fn probe_blocking(self: &Arc<Self>, address: &str) -> bool {
        let address = address.to_owned();
        self.block_on(|link| async move { link.probe(&address).await }).unwrap_or(false)
    }

    /// Asks a group for its status. If it does not respond, its members are listed as silent.
    async fn group_status(self: Arc<Self>, id: GroupId) -> GroupStatus {
        let mut status = match self.ask(id, Recipient::Any, GroupRequest::Status).await {
            Ok(GroupResponse::Status(status)) => status,
            _ => {
                let silent = |address| (Member { address, votes: true, ..Member::default() }, 0);
                let members = self.nodes(id).into_iter().map(silent).collect();
                GroupStatus { id, members, ..GroupStatus::default() }
            }
        };
        for (member, _) in &mut status.members {
            member.here = member.address == self.handshaker.address;
        }
        status
    }

    /// Asks a group for the columns that it stores. One that does not respond within `limit` has
    /// none.
    async fn group_columns(
        self: Arc<Self>,
        group: GroupId,
        request: GroupRequest,
        limit: Duration,
    ) -> Vec<Column> {
        let response = timeout(limit, self.ask(group, Recipient::Any, request)).await;
        let Ok(Ok(GroupResponse::Columns(columns))) = response else { return Vec::new() };
        let column = |(name, kind): (String, u8)| {
            Some(Column { name: name.into(), kind: Kind::from_u8(kind)? })
        };
        columns.into_iter().filter_map(column).collect()
    }

    /// Has a group drained or removed, by the first leader that is entitled to and responds.
    async fn change(self: Arc<Self>, change: GroupChange) -> Result<(), MembershipError> {
        let impossible = |what: &str| MembershipError::Impossible(what.to_owned());
        let map = self.map().ok_or_else(|| impossible("the cluster has only one group"))?;

        let mut failure = String::new();
        for group in deciding_groups(&map, &change) {
            match self.ask_until_decided(group, &change).await {
                Ok(GroupResponse::Pending) => {
                    return Err(impossible(
                        "the group still records samples of the bus: see `tidewire cluster \
                         status`, and try again",
                    ));
                }
                Ok(GroupResponse::Done) => {
                    let _ = self.sync(group).await;
                    if matches!(change, GroupChange::Remove { is_lost: true, .. }) {
                        // Until its lease ends, the lost group may wake and acknowledge writes
                        // without asking.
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

    /// Repeats a request while it is pending, for at most [`PENDING_TIMEOUT`].
    async fn ask_until_decided(
        &self,
        group: GroupId,
        change: &GroupChange,
    ) -> Result<GroupResponse, StoreError> {
        let deadline = Instant::now() + PENDING_TIMEOUT;
        loop {
            match self.ask(group, Recipient::Leader, GroupRequest::Change(change.clone())).await {
                Ok(GroupResponse::Pending) if Instant::now() < deadline => {
                    sleep(POLL_INTERVAL).await
                }
                response => return response,
            }
        }
    }
}

/// Returns the groups whose leaders may commit a change, in the order in which to ask them.
fn deciding_groups(map: &ShardMap, change: &GroupChange) -> Vec<GroupId> {
    match change {
        // The coordinator may be the lost group. An only group is asked itself, and will refuse.
        GroupChange::Remove { name, is_lost: true } => {
            let others =
                map.groups.iter().filter(|group| group.name != *name || map.groups.len() == 1);
            others.map(|group| group.id).collect()
        }
        _ => vec![map.coordinator()],
    }
}

impl Shards for MemberShards {
    fn map(&self) -> Result<Option<Arc<ShardMap>>, StoreError> {
        match self.0.route() {
            Ok(route) => Ok(route.map(|route| route.map)),
            Err(error) => Err(StoreError::GroupUnavailable {
                group: self.0.group_name().unwrap_or_default(),
                what: error.to_string(),
            }),
        }
    }

    fn own_group(&self) -> Option<GroupId> {
        self.0.share.group()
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
        self.0.block_on(|recorder| async move { recorder.sync_map(group).await });
    }

    fn position(&self, group: GroupId, seen: u64) -> u64 {
        let is_own_group = self.own_group() == Some(group);
        let applied = if is_own_group { *self.0.applied_index.borrow() } else { 0 };
        self.0.link.advance_position(group, seen.max(applied))
    }

    fn accept(&self, service: Service, handler: Box<dyn Fn(TcpStream) + Send + Sync>) {
        self.0.upgrade_handlers.lock().insert(service, handler);
    }

    fn at_version(&self, group: GroupId, version: u64, snapshot: &mut dyn FnMut()) -> bool {
        self.0.share.at_version(group, version, snapshot)
    }

    fn columns(&self, table: &TableName, fields: &[&str], limit: Duration) -> Vec<Column> {
        let link = &self.0.link;
        let own_group = self.own_group();
        let mut groups = link.map().map(|map| map.ids()).unwrap_or_default();
        groups.retain(|group| Some(*group) != own_group && !link.seems_down(*group));

        let fields = fields.iter().map(|name| (*name).to_owned()).collect();
        let request = GroupRequest::Columns { table: table.into(), fields };
        let ask =
            move |link: Arc<GroupLink>, group| link.group_columns(group, request.clone(), limit);
        let by_group = link.block_on(|link| async move { link.in_parallel(groups, ask).await });
        by_group.unwrap_or_default().into_iter().flatten().collect()
    }

    fn status(&self) -> Vec<GroupStatus> {
        let Ok(Some(map)) = self.map() else { return Vec::new() };
        let poll = |link: Arc<GroupLink>| async move {
            link.in_parallel(map.ids(), GroupLink::group_status).await
        };
        self.0.link.block_on(poll).unwrap_or_default()
    }

    fn change(&self, change: GroupChange) -> Result<(), MembershipError> {
        self.0.route().map_err(|error| MembershipError::Impossible(error.to_string()))?;
        let changed = self.0.link.block_on(|link| link.change(change));
        changed.unwrap_or_else(|| Err(MembershipError::Alone("this recorder is stopping".into())))
    }
}

impl ShardClient {
    /// Returns a client that connects on demand, or `None` if the recording is not the share of a
    /// group.
    ///
    /// # Errors
    /// The recorder's files cannot be read.
    pub fn of(recording: &Path, secret: &str) -> Result<Option<Self>, ClusterError> {
        let Some(Share { group, map }) = Share::read(recording)? else { return Ok(None) };
        let identity = Identity::read(&recording.join(CLUSTER_DIR))?;
        let handshaker = Arc::new(Handshaker::client(&identity.unwrap_or_default(), secret));

        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(ClusterError::io(recording))?;
        let link = GroupLink::new(handshaker, Tasks::new(runtime.handle().clone()));
        link.learn_map(map.into());
        Ok(Some(Self { link, group, runtime: Some(runtime) }))
    }
}

impl Drop for ShardClient {
    fn drop(&mut self) {
        // It may be dropped inside another runtime, which must not block.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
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
        self.link.block_on(|link| async move { link.sync(group).await });
    }

    fn position(&self, group: GroupId, seen: u64) -> u64 {
        self.link.advance_position(group, seen)
    }
}
