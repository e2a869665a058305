//! `/api/v1`: SQL, subscriptions, the cluster, the dashboard's data, and Prometheus.

pub mod alerts;
pub mod annotations;
pub mod boards;
pub mod cluster;
pub mod collectd;
pub mod fleet;
pub mod foxglove;
pub mod graph;
pub mod import;
pub mod incidents;
pub mod links;
pub mod problems;
pub mod prom;
pub mod queries;
pub mod recording;
pub mod restore;
pub mod schema;
pub mod sql;
pub mod subscribe;
mod websocket;
