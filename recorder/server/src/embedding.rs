//! The hooks through which the program that embeds the server, such as `tidewire serve`, supplies
//! what this crate does not know. They are set on the [`Listener`](crate::Listener), and all are
//! optional.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use serde_json::Value;
use tidewire_store::replication::ClusterServices;
use tidewire_store::replication::shards::ShardAccess;
use tidewire_store::{Store, StoreError, TableName};

use crate::alerting::Alerting;
use crate::bus::Bus;
use crate::fleet::Fleet;
use crate::groups::GroupName;
use crate::trouble::Monitored;

/// Returns the unit of a row table's field.
pub type Units = Box<dyn Fn(&TableName, &str) -> Option<String> + Send + Sync>;

/// Takes a collection point (a machine, robot or gateway) and a time range in ns, and returns the
/// snapshots of that point's site that overlap the range. Each is a JSON object with an array
/// `topics`, whose items have their name in `topic`. The function blocks.
pub type FindSnapshots =
    Box<dyn Fn(&str, RangeInclusive<i64>) -> Result<Vec<Value>, StoreError> + Send + Sync>;

#[derive(Default)]
pub struct Embedding {
    /// The commit that the program was built from, which `/health` reports.
    pub commit: Option<&'static str>,
    /// The cluster that this recorder is a member of.
    pub cluster: Option<ClusterServices>,
    /// Finds the other replica groups of a recording that is served outside its sharded cluster.
    pub shards: ShardAccess,
    /// Names this recorder's replica group until its cluster has a shard map.
    pub group: Option<GroupName>,
    /// Supplies the graph of nodes, and delivers the reviews of incidents.
    pub bus: Option<Arc<dyn Bus>>,
    /// Evaluates alert rules.
    pub alerting: Option<Arc<dyn Alerting>>,
    /// The sources of data and other parts that run beside the server.
    pub parts: Vec<Arc<dyn Monitored>>,
    pub units: Option<Units>,
    pub snapshots: Option<FindSnapshots>,
    pub fleet: Option<Arc<dyn Fleet>>,
}

impl Embedding {
    /// Everything that adds to the server's metrics and troubles.
    pub fn monitored(&self) -> impl Iterator<Item = &dyn Monitored> {
        let alerting = self.alerting.as_deref().map(|alerting| alerting as &dyn Monitored);
        self.parts.iter().map(|part| &**part).chain(alerting)
    }

    /// The server's cluster. A program that calls `Server::start` has told only the store of it.
    pub fn cluster_of(&self, store: &Store) -> Option<ClusterServices> {
        self.cluster.clone().or_else(|| store.attached_cluster())
    }
}

impl fmt::Debug for Embedding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Embedding").field("group", &self.group).finish_non_exhaustive()
    }
}
