//! Why a recorder takes no part in a cluster.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use tidewire_store::StoreError;

/// A recorder cannot take part in a cluster.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// It cannot listen.
    #[error(
        "cannot listen on {address} for the cluster: {source}; choose another port, or an address of this machine"
    )]
    Listen {
        /// Where it should.
        address: SocketAddr,
        /// The system's answer.
        source: io::Error,
    },
    /// Others can reach it, and anybody could write.
    #[error(
        "{0} can be reached from other machines: give all recorders of the cluster the same secret in \
         TIDEWIRE_CLUSTER_SECRET, or use 127.0.0.1"
    )]
    NoSecret(SocketAddr),
    /// There is nothing to derive a key from.
    #[error(
        "encryption needs a secret: give all recorders of the cluster the same in TIDEWIRE_CLUSTER_SECRET"
    )]
    NoKey,
    /// Its log is damaged, and it is the only recorder.
    #[error(
        "{}, offset {offset}: {what}, and no other recorder can repair it; restore a backup, or move the folder `cluster` \
         away to begin a new cluster with the rows that the recording has",
        path.display()
    )]
    Unrepairable {
        /// The file.
        path: PathBuf,
        /// Where in it, in bytes.
        offset: u64,
        /// What is wrong there.
        what: String,
    },
    /// The others would not find it.
    #[error("{0} is no address under which others reach this machine: give the one that they use")]
    Nowhere(SocketAddr),
    /// It has rows that the cluster does not know.
    #[error(
        "{}: this recording is not empty, and would lose what it has in the cluster that it joins; join with a new \
         folder, or begin the cluster with this one", .0.display()
    )]
    HasRows(PathBuf),
    /// The same recorder runs already.
    #[error(
        "{}: this folder is a copy of that of the recorder at {address}, which runs: join with an empty folder",
        dir.display()
    )]
    Copy {
        /// The copy.
        dir: PathBuf,
        /// Where the other one listens.
        address: SocketAddr,
    },
    /// It cannot let itself in.
    #[error("{0} is this recorder itself: name one that is in the cluster already")]
    Itself(String),
    /// What it remembers of the cluster cannot be used.
    #[error(
        "{}: {what}; to take part again, remove this recorder from the cluster and join with a new folder",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong in it.
        what: String,
    },
    /// The disk refuses.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The system's answer.
        source: io::Error,
    },
    /// The recording fails.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The log or the recording stops it.
    #[error("the cluster cannot be started: {0}")]
    Start(String),
}

impl ClusterError {
    pub(crate) fn io(path: &std::path::Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }
}
