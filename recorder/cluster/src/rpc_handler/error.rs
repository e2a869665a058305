//! Why a recorder fails a request.
//!
//! The caller gets only the text, and usually shows it after this recorder's address.

use openraft::BasicNode;
use openraft::error::{ChangeMembershipError, ClientWriteError, Fatal, RaftError};
use tidewire_store::StoreError;

use crate::checksums::ChecksumError;
use crate::command::DecodeError;
use crate::file_shipping::ShipmentError;
use crate::gossip::UnreadableState;
use crate::heal::HealError;
use crate::shards::GroupError;
use crate::volumes::serve::ServeError;

type RaftWriteError = RaftError<u64, ClientWriteError<u64, BasicNode>>;

#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error("this recorder is about to restart")]
    Restarting,
    #[error("this recorder is not the leader")]
    NotLeader,
    #[error("the cluster has no leader")]
    NoLeader,
    #[error("it has not applied the log that far yet")]
    NotApplied,
    #[error("its copy has not had the same corrections as this folder; back up a running recorder")]
    OtherCorrection,
    #[error("it lags behind the leader")]
    Lagging,
    #[error("only a new connection can be upgraded")]
    LateUpgrade,

    // These concern the Raft log.
    #[error("it is still appending earlier entries")]
    StillAppending,
    #[error("entries were damaged in transit")]
    DamagedEntries,
    #[error("this recorder does not vote until its log is repaired")]
    LogUnderRepair,

    // These concern snapshots.
    #[error("the disk has no space for a snapshot: {needed} bytes are needed, {free} are free")]
    NoSpace { needed: u64, free: u64 },
    #[error("another snapshot is being received")]
    OtherSnapshot,

    // These concern changes of the membership.
    #[error("its folder is a copy of that of the recorder at {original}: join with a new one")]
    CopiedFolder { original: String },
    #[error("it has rows from before the cluster, and is about to share them")]
    UnloggedRows,
    #[error("it is still catching up")]
    LearnerLags,
    #[error("another recorder is about to join or leave")]
    MembershipChanging,
    #[error(transparent)]
    Membership(Box<RaftWriteError>),

    #[error(transparent)]
    Raft(#[from] Box<RaftError<u64>>),
    #[error(transparent)]
    RaftStopped(#[from] Box<Fatal<u64>>),
    #[error(transparent)]
    Checksum(#[from] ChecksumError),
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error(transparent)]
    Gossip(#[from] UnreadableState),
    #[error(transparent)]
    Group(#[from] GroupError),
    #[error(transparent)]
    Heal(#[from] HealError),
    #[error(transparent)]
    Serve(#[from] ServeError),
    #[error(transparent)]
    Shipment(#[from] ShipmentError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

impl From<RaftWriteError> for RequestError {
    fn from(error: RaftWriteError) -> Self {
        match error {
            RaftError::APIError(ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_),
            )) => Self::MembershipChanging,
            other => Self::Membership(Box::new(other)),
        }
    }
}
