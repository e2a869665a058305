//! All that a cluster does for a recorder, by concern.
//!
//! The store calls only the [`Replication`]. The other traits are defined here because the cluster,
//! which implements them, and the server, which calls them, do not depend on each other. Their
//! default methods describe a recorder without peers.

use std::fmt::Debug;
use std::io;
use std::net::TcpStream;
use std::sync::Arc;

use super::checksum::{Comparison, GroupComparison};
use super::log::ReplicatedLog;
use super::membership::{ClusterCondition, Member, MembershipError, OnPeerDown};
use super::placement::{Placement, PlacementChange};
use super::replica_volumes::ReplicaVolumes;

/// The services of a cluster that a store and its readers need.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Replication {
    pub log: Arc<dyn ReplicatedLog>,
    pub volumes: Arc<dyn ReplicaVolumes>,
}

/// A recorder's handles on its cluster.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClusterServices {
    pub replication: Replication,
    pub membership: Arc<dyn Membership>,
    pub placement: Arc<dyn PlacementControl>,
    pub connections: Arc<dyn PeerConnections>,
}

impl ClusterServices {
    /// The handles on one value that serves all concerns.
    pub fn of<C>(cluster: Arc<C>) -> Self
    where
        C: ReplicatedLog
            + ReplicaVolumes
            + Membership
            + PlacementControl
            + PeerConnections
            + 'static,
    {
        Self {
            replication: Replication { log: cluster.clone(), volumes: cluster.clone() },
            membership: cluster.clone(),
            placement: cluster.clone(),
            connections: cluster,
        }
    }

    /// A cluster that only replicates writes.
    pub fn of_log(log: Arc<dyn ReplicatedLog>) -> Self {
        Self {
            replication: Replication { log, volumes: Arc::new(NoPeers) },
            membership: Arc::new(NoPeers),
            placement: Arc::new(NoPeers),
            connections: Arc::new(NoPeers),
        }
    }
}

/// Lists, checks and removes the recorders of a replica group.
pub trait Membership: Debug + Send + Sync {
    /// The members of the cluster. Each has one second to respond.
    fn members(&self) -> Vec<Member> {
        Vec::new()
    }

    /// The members, each with the number of its damaged files.
    fn members_with_damage(&self) -> Vec<(Member, u64)> {
        self.members().into_iter().map(|member| (member, 0)).collect()
    }

    /// The cluster as this recorder has lately seen it. It asks no peer, so it returns at once.
    #[doc(hidden)]
    fn condition(&self) -> Option<ClusterCondition> {
        None
    }

    /// Has the replicas of each group compare their rows. It returns `None` until they have: repeat
    /// it with the same `request`, which is a random number.
    #[doc(hidden)]
    fn compare_replicas(&self, request: u64) -> Option<Vec<Comparison>> {
        let _ = request;
        let problems = vec!["this recorder is not running in a cluster".to_owned()];
        Some(vec![Comparison { problems, ..Default::default() }])
    }

    /// Works like [`Self::compare_replicas`], and also counts the rows that were left out.
    #[doc(hidden)]
    fn compare_groups(&self, request: u64) -> Option<Vec<GroupComparison>> {
        Some(self.compare_replicas(request)?.into_iter().map(GroupComparison::from).collect())
    }

    /// Removes a member that has stopped permanently.
    ///
    /// # Errors
    /// It still runs, the address is unknown, or there is no quorum.
    fn remove_member(&self, address: &str) -> Result<(), MembershipError> {
        Err(MembershipError::Unknown { address: address.to_owned(), known: "none".to_owned() })
    }

    /// Announces this recorder's name on the bus to its peers, and registers a callback for the
    /// names of failed peers. `None` ends both.
    fn advertise(&self, announcement: Option<(String, OnPeerDown)>) {
        let _ = announcement;
    }

    /// Whether the other recorders may be committing while this one cannot. `is_on_bus` tells
    /// whether a name that one of them has advertised is still there.
    #[doc(hidden)]
    fn may_others_commit(&self, is_on_bus: &dyn Fn(&str) -> bool) -> bool {
        let _ = is_on_bus;
        true
    }
}

/// Shows and changes which recorders hold each volume, a partition of old data.
pub trait PlacementControl: Debug + Send + Sync {
    /// Which recorders hold each volume.
    fn placement(&self) -> Placement {
        Placement::default()
    }

    /// Changes the placement. The files follow in the background.
    ///
    /// # Errors
    /// There is no such recorder or volume, or no quorum.
    fn change_placement(&self, change: PlacementChange) -> Result<(), MembershipError> {
        let _ = change;
        Err(MembershipError::Impossible("it is not in a cluster".to_owned()))
    }
}

/// Makes and accepts connections between recorders.
pub trait PeerConnections: Debug + Send + Sync {
    /// Connects to a peer for a distributed query.
    fn connect(&self, address: &str) -> io::Result<TcpStream> {
        let _ = address;
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Sets the handler for connections that peers make with [`Self::connect`].
    fn set_connection_handler(&self, handler: ConnectionHandler) {
        let _ = handler;
    }
}

/// Accepts connections from peers.
pub type ConnectionHandler = Box<dyn Fn(TcpStream) + Send + Sync>;

#[derive(Debug)]
struct NoPeers;

impl ReplicaVolumes for NoPeers {}
impl Membership for NoPeers {}
impl PlacementControl for NoPeers {}
impl PeerConnections for NoPeers {}
