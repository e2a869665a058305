//! Commands that run, feed and administer the database server and its cluster.

pub mod cluster;
pub mod rules;
pub mod serve;
mod serve_file;
pub mod token;
pub mod write;
