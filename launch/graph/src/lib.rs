//! Launch files: YAML in, a checked graph of nodes in start order out.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! This crate knows the file format and nothing of processes, buses or kinds: the caller supplies
//! the kinds' schemas and runs the result. Start at [`load`], which returns a [`Graph`] or every
//! problem with file, line, column and remedy. [`to_mermaid`] and [`to_dot`] draw the graph.
//! [`Document`] reads a single value the same way.
//!
//! ```
//! use tidewire_graph::{Command, KindSchema, Options, ParamSpec, ParamType, TopicHint, parse};
//! let kinds = [KindSchema {
//!     name: "sim.pump",
//!     help: "a pump with sensors",
//!     params: vec![ParamSpec::optional("rate", ParamType::Float, "samples per second")],
//!     reads: vec![],
//!     writes: vec![TopicHint::Named("vibration")],
//! }];
//! let file = r#"
//! version: 1
//! args: {rate: {default: 1000, help: "samples per second"}}
//! sites: {plant: {domain: 10}}
//! nodes:
//!   logger: {run: "python3 log.py --rate ${rate}", needs: pump1, site: plant}
//!   pump1:
//!     kind: sim.pump
//!     site: plant
//!     namespace: pump1
//!     params: {rate: "${rate}"}
//! "#;
//! let args = ["rate:=200".to_owned()];
//! let graph = parse("demo.yaml", file, &Options { kinds: &kinds, args: &args, ..Options::default() })?;
//! assert_eq!(graph.nodes[0].name, "pump1"); // it is needed, so it starts first
//! assert_eq!(graph.nodes[0].writes, ["pump1/vibration"]);
//! assert_eq!(graph.nodes[0].domain, 10);
//! assert!(matches!(&graph.nodes[1].command, Command::Executable { argv, .. } if argv[3] == "200"));
//!
//! let wrong = parse("demo.yaml", "nodes: {p: {kind: sim.pmup}}", &Options { kinds: &kinds, ..Options::default() });
//! assert_eq!(wrong.unwrap_err().to_string(), "\
//! demo.yaml:1:19: unknown node kind `sim.pmup`
//!   |
//! 1 | nodes: {p: {kind: sim.pmup}}
//!   |                   ^^^^^^^^
//!   = did you mean `sim.pump`? known: sim.pump");
//! # Ok::<(), tidewire_graph::GraphError>(())
//! ```
//!
//! # The file
//!
//! `launch/launch.schema.json` lists every key, and docs/reference/launch-files.md explains them.
//!
//! In every value, `${name}` is an argument, `${env:NAME}` or `${env:NAME:-default}` the
//! environment, `${launch_dir}` the file's folder, and `$${` a plain `${`. Inside `{…}` and `[…]`
//! YAML wants quotes around `${…}`; a number stays a number all the same. JSON is YAML, too.

pub mod deployment;
mod deprecated;
mod document;
pub mod draw;
pub mod error;
pub mod graph;
mod read;
pub mod schema;

pub use deployment::{Class, Deployment, Host, LOCAL, Placement, Reach, Resources};
#[allow(deprecated)]
pub use deprecated::*;
pub use document::Document;
pub use draw::{to_dot, to_mermaid};
pub use error::GraphError;
pub use graph::{Arg, Command, Graph, Node, Readiness, ReadyWhen, Respawn, RespawnPolicy, Site};
pub use read::{Options, QosCheck, load, parse};
pub use schema::{KindSchema, ParamSpec, ParamType, TopicHint};
pub use tidewire_yaml::{Problem, Span, parse_duration, parse_size};
