//! The server's integration tests. They are one binary, since each would link the whole SQL engine.

#[path = "../../../influxql/tests/support/mod.rs"]
mod recorded;
mod support;

mod access;
mod boards;
mod clients;
mod conformance;
mod corrections;
mod flight;
mod groups;
mod idempotency;
mod import;
mod incidents;
mod influxdb2;
mod json;
mod limits;
mod live;
mod openapi;
mod oracle;
mod page;
mod programs;
mod rules;
mod schema;
mod server;
mod sql;
mod write;
