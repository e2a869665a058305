//! Why a request between groups, or a step of the coordinator, has not succeeded.
//!
//! The two types differ in what a client does next. After a [`GroupError`] it tries another
//! recorder of the group. A [`MapRefusal`] is final. Both travel as text, in which "it" is the
//! recorder that responds.

use tidewire_store::StoreError;

use crate::recorder::RouteError;
use crate::rpc::GroupResponse;

#[derive(Debug, thiserror::Error)]
pub enum GroupError {
    #[error("it is not the leader")]
    NotLeader,
    #[error("the cluster has no leader")]
    NoLeader,
    #[error("it is waiting for the shard map")]
    WaitingForMap,
    #[error("it has no shard map")]
    NoMap,
    #[error("it is in another group")]
    OtherGroup,
    #[error("it is joining a cluster itself")]
    Joining,
    #[error("{address} cannot copy its rows: {reason}")]
    CopyFailed { address: String, reason: String },
    #[error("{task} continues after the current period, at {time}")]
    Postponed { task: &'static str, time: jiff::Timestamp },
    /// Another group has refused a request, or sent an unexpected response.
    #[error("{0}")]
    Response(String),
    #[error(transparent)]
    Route(#[from] RouteError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

/// Why a group cannot be added, drained or removed.
#[derive(Debug, thiserror::Error)]
pub enum MapRefusal {
    #[error(
        "the cluster cannot get a second group while {address} does not respond: start it, or \
         remove it from the cluster"
    )]
    SilentMember { address: String },
    #[error(
        "the cluster cannot get a second group while {address} runs a release without groups: \
         upgrade it"
    )]
    OutdatedMember { address: String },
    #[error(
        "this folder has the rows of a group, and the cluster was not restored from the same \
         backup: join with an empty folder"
    )]
    OtherBackup,
    #[error("group {name} has no recorder yet: start its restored folder first")]
    NotRestoredYet { name: String },
    #[error("group {name} was removed from the cluster: join with an empty folder")]
    Removed { name: String },
    #[error("the cluster has had too many groups")]
    TooManyGroups,
    #[error("the cluster has no group {name}; it has {known}")]
    UnknownGroup { name: String, known: String },
    #[error("no other group can take the rows of group {name}: add one first")]
    NoHeir { name: String },
    #[error(
        "group {name} is not drained: run `tidewire cluster drain --group {name} --wait` first, or \
         give --lost if its recorders are gone for good"
    )]
    NotDrained { name: String },
    #[error("group {name} is not lost: drain it, or stop its recorders first")]
    NotLost { name: String },
    #[error("group {name} is back: try again")]
    EarlierGroupIsBack { name: String },
}

impl From<MapRefusal> for GroupResponse {
    fn from(refusal: MapRefusal) -> Self {
        Self::Refused(refusal.to_string())
    }
}
