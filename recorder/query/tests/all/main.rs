//! Questions and their answers. One program, since each would be linked with all that answers SQL.

mod common;

mod answers;
mod conformance;
mod functions;
mod influxql;
mod killed;
mod leaves;
mod memory;
mod mistakes;
mod parity;
mod questions;
mod recordings;
mod rollups;
mod rows;
mod series;
mod spread;
mod standing;
