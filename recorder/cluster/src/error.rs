//! Errors of starting a cluster member.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use tidewire_store::StoreError;

/// A recorder cannot join or start a cluster.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// The recorder cannot listen for its peers.
    #[error(
        "cannot listen on {address} for the cluster: {source}; choose another port, or an address \
         of this machine"
    )]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        source: io::Error,
    },
    /// The address is reachable from other hosts, and there is no secret.
    #[error(
        "{0} can be reached from other machines: give all recorders of the cluster the same secret \
         in TIDEWIRE_CLUSTER_SECRET, or use 127.0.0.1"
    )]
    NoSecret(SocketAddr),
    /// Encryption is requested, and there is no secret to derive its key from.
    #[error(
        "encryption needs a secret: give all recorders of the cluster the same one in \
         TIDEWIRE_CLUSTER_SECRET"
    )]
    NoKey,
    /// The Raft log is damaged, and there is no other recorder to repair it from.
    #[error(
        "{}, offset {offset}: {what}, and no other recorder can repair it; restore a backup, or \
         move the folder `cluster` away to start a new cluster from the recording's rows",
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
    /// Peers cannot connect to an unspecified address.
    #[error(
        "{0} is not an address at which peers can reach this machine: give the one that they use"
    )]
    Nowhere(SocketAddr),
    /// The recording is not empty, and would be replaced by the cluster's.
    #[error(
        "{}: this recording is not empty, and joining a cluster would discard its data; join with \
         a new folder, or start the cluster from this one", .0.display()
    )]
    HasRows(PathBuf),
    /// The recording would found a cluster at the address of another cluster's member.
    #[error(
        "{}: {peer} of an existing cluster looks for a recorder at this address; to start a new \
         cluster from this recording, stop the old one first; to rejoin it, use an empty folder",
        dir.display()
    )]
    OldCluster {
        /// The folder.
        dir: PathBuf,
        /// The recorder that has called.
        peer: String,
    },
    /// The name of a group is invalid.
    #[error("`{0}` is not a name for a group: write 1 to 32 of a-z, 0-9, - and _")]
    GroupName(String),
    /// The folder belongs to another group than the given one.
    #[error(
        "{}: this folder belongs to group {own}; to join group {wanted}, start with an empty \
         folder",
        dir.display()
    )]
    OtherGroup {
        /// The folder.
        dir: PathBuf,
        /// The group that the folder belongs to.
        own: String,
        /// The group that was given.
        wanted: String,
    },
    /// A recorder with the same node id is running.
    #[error(
        "{}: this folder is a copy of that of the recorder at {address}, which is running: join \
         with an empty folder",
        dir.display()
    )]
    Copy {
        /// The copy.
        dir: PathBuf,
        /// Where the other one listens.
        address: SocketAddr,
    },
    /// The only address to join is its own.
    #[error("{0} is this recorder itself: name one that is in the cluster already")]
    Itself(String),
    /// A file of its cluster state is damaged.
    #[error(
        "{}: {what}; to rejoin, remove this recorder from the cluster and join with a new folder",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong in it.
        what: String,
    },
    /// An I/O error.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// An error of the store.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Raft fails to start.
    #[error("the cluster cannot be started: {0}")]
    Start(String),
}

impl ClusterError {
    /// Returns a function for `map_err` that attributes an I/O error to `path`.
    pub(crate) fn io(path: &std::path::Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }
}
