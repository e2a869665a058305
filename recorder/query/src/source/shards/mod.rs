//! The tables of a sharded cluster: each replica group has a share of their rows.
//!
//! A query has one [`ClusterSession`], which pins a snapshot on one recorder of each group that it
//! needs, its own included. `description` merges the groups' schemas, `table` finds the groups for
//! a condition, and `scan` and `series` read from them. The other end is
//! [`ShardWorker`](crate::ShardWorker).

mod attempt;
mod conditions;
mod connection;
mod description;
mod groups;
pub(crate) mod page;
mod parallel;
pub(crate) mod protocol;
mod scan;
mod series;
mod session;
mod table;

pub(crate) use attempt::Attempt;
pub(crate) use conditions::of_statement;
pub(crate) use connection::{WorkerConnection, encode};
pub(crate) use description::GroupDescription;
pub(crate) use groups::GroupConnections;
pub(crate) use scan::ShardScan;
pub(crate) use session::ClusterSession;
pub(crate) use table::ShardedSource;
