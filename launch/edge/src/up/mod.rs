//! `tidewire up`: runs the nodes of a launch file as processes, supervises them, and compares their
//! sample counts at the end.
//!
//! [`load`] reads the file and [`plan`] resolves it. The [`supervisor`] decides which node runs on
//! which host. On each host a [`host_supervisor`] starts the processes and assigns their resources.
//! The two speak the [`protocol`] over a [`link`]. Nodes speak [`control`](crate::base::control)
//! with their host supervisor.
//!
//! [`run`] drives the supervisor through one run. Afterwards each recording gets an [`audit`],
//! which [`tally`] compares with the nodes' counts for the [`outcome`].

mod audit;
pub mod controller_process;
mod dashboard;
pub mod demand;
mod display;
mod empty_run;
pub mod failure;
pub mod file_staging;
pub mod host_supervisor;
mod link;
pub mod load;
mod logs;
pub mod memory_share;
pub mod node_process;
pub mod outcome;
pub mod plan;
mod program_domain;
pub mod protocol;
pub mod ros;
pub mod run;
mod status_table;
pub mod summary;
pub mod supervisor;
mod tally;
