//! The full program's commands for launch files, which describe a system of nodes in YAML.

pub mod check;
pub mod demo;
pub mod init;
