//! The server as its users meet it. One program, since each would be linked with all that answers SQL.

#[path = "../../../influxql/tests/support/mod.rs"]
mod recorded;
mod support;

mod access;
mod calls;
mod clients;
mod conformance;
mod flight;
mod influxdb2;
mod limits;
mod live;
mod openapi;
mod oracle;
mod page;
mod programs;
mod repeats;
mod rules;
mod server;
mod sql;
mod write;
