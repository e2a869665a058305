//! The cluster parameters of `record` and `serve`.
//!
//! Most can come from environment variables, which may be set and empty. An empty value therefore
//! counts as not given.

use std::net::SocketAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use tidewire_store::replication::shards::HashFunction;

use super::retention::{Size, SizeError};
use crate::kinds::kind::ParamMap;
use crate::kinds::params;

/// The cluster address of a recorder: `127.0.0.1:9001`, or a host name with a port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct ClusterAddress(String);

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not an address: write 127.0.0.1:9001, or recorder1:9001")]
pub struct InvalidClusterAddress(String);

impl FromStr for ClusterAddress {
    type Err = InvalidClusterAddress;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.is_empty() || text.parse::<SocketAddr>().is_ok() || is_name_and_port(text) {
            Ok(Self(text.to_owned()))
        } else {
            Err(InvalidClusterAddress(text.to_owned()))
        }
    }
}

fn is_name_and_port(text: &str) -> bool {
    let Some((name, port)) = text.rsplit_once(':') else { return false };
    let is_name =
        !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "-._".contains(c));
    is_name && port.parse::<u16>().is_ok_and(|port| port > 0)
}

impl TryFrom<String> for ClusterAddress {
    type Error = InvalidClusterAddress;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl ClusterAddress {
    fn given(&self) -> Option<String> {
        (!self.0.is_empty()).then(|| self.0.clone())
    }
}

params::declare! {
    /// How a recorder takes part in a Raft cluster.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    #[command(next_help_heading = "Cluster")]
    pub struct ClusterParams {
        /// Replicate with other recorders, which reach this one here [default: a free port when joining]
        #[arg(long, value_name = "ADDRESS", env = "TIDEWIRE_RAFT_ADDRESS")]
        pub cluster: Option<ClusterAddress> => optional(Text),
        /// Member of the cluster to join; without it a new cluster starts
        #[arg(long, value_name = "ADDRESS", env = "TIDEWIRE_JOIN_ADDRESS", value_delimiter = ',')]
        pub join: Vec<ClusterAddress> => optional(List(&Text)),
        /// Replica group to join or to add; each group stores a share of the series [default: that of the member it joins; a in a new cluster]
        #[arg(long, value_name = "NAME", env = "TIDEWIRE_GROUP")]
        pub group: Option<String> => optional(Text),
        /// Tags that decide which group stores a series: cpu*=site,host; the first match applies [default: the collection point, else all tags] (repeatable)
        #[arg(long, value_name = "[TABLES=]TAGS", env = "TIDEWIRE_SHARD_KEY", value_delimiter = ';')]
        pub shard_key: Vec<String> => optional(List(&Text)),
        /// Hash function of the shard key: xxh64, crc32 or fnv1a [default: xxh64]
        #[arg(long, value_name = "NAME", env = "TIDEWIRE_SHARD_HASH")]
        pub shard_hash: Option<String> => optional(Choice(&HashFunction::NAMES)),
        /// A new group or shard key applies from the next multiple of this [default: 1h]
        #[arg(long, value_name = "DURATION", env = "TIDEWIRE_SHARD_PERIOD")]
        pub shard_period: Option<String> => optional(Text),
        /// Raft log kept for lagging followers; one further behind gets all files again
        #[arg(long, value_name = "SIZE", default_value = "256MiB")]
        pub keep_log: Option<String> => optional(Text),
        /// Encrypt cluster traffic with a key derived from TIDEWIRE_CLUSTER_SECRET
        #[arg(long)]
        pub cluster_tls: bool => optional(Bool),
    }
}

impl ClusterParams {
    /// The size of the Raft log, if one is given.
    pub fn log_size(&self) -> Result<Option<Size>, SizeError> {
        self.keep_log.clone().map(Size::try_from).transpose()
    }

    pub fn group(&self) -> Option<String> {
        self.group.clone().filter(|name| !name.is_empty())
    }

    /// Where the other members reach this recorder, if the user has said so.
    pub fn own_address(&self) -> Option<String> {
        self.cluster.as_ref()?.given()
    }

    /// The named members of an existing cluster.
    pub fn members(&self) -> Vec<String> {
        self.join.iter().filter_map(ClusterAddress::given).collect()
    }

    /// Whether the recorder runs without a cluster.
    pub fn is_alone(&self) -> bool {
        self.own_address().is_none() && !self.joins()
    }

    /// Whether a member of an existing cluster is named.
    pub fn joins(&self) -> bool {
        !self.members().is_empty()
    }
}

/// Whether the parameters of a node in a launch file make it a member of a cluster.
pub fn is_clustered(params: &ParamMap) -> bool {
    ["cluster", "join"].iter().any(|key| params.contains_key(*key))
}

#[cfg(test)]
mod tests {
    use super::{ClusterAddress, ClusterParams};

    #[test]
    fn addresses_as_typed() {
        for fine in ["127.0.0.1:9001", "[::1]:0", "localhost:9001", "tidewire-0.tidewire:9001"] {
            assert!(fine.parse::<ClusterAddress>().is_ok(), "{fine}");
        }
        // Empty environment variables.
        let empty = || "".parse::<ClusterAddress>().unwrap();
        let params = ClusterParams {
            cluster: Some(empty()),
            join: vec![empty()],
            ..ClusterParams::default()
        };
        assert!(params.is_alone() && !params.joins());
        for wrong in ["9001", "recorder", "http://recorder:9001", "recorder:0", ":9001", "a b:1"] {
            assert!(
                wrong.parse::<ClusterAddress>().unwrap_err().to_string().contains("127.0.0.1:9001"),
                "{wrong}"
            );
        }
    }
}
