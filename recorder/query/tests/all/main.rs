//! All integration tests in one binary, since each binary would link DataFusion.

mod common;

mod conformance;
mod continuous;
mod distributed;
mod errors;
mod functions;
mod influxql;
mod killed;
mod leaves;
mod manual;
mod memory;
mod parity;
mod recordings;
mod rollups;
mod rows;
mod series;
mod shortcuts;
mod sql;
