//! `tidewire up`: runs the nodes of a launch file as processes, supervises them, and compares their sample counts at the end.
//!
//! [`load`] reads the file and [`plan`] resolves it. The [`supervisor`] decides which node runs on which host. On each host a
//! [`host_supervisor`] starts the processes and assigns their resources. The two speak the [`protocol`] over a [`link`]. Nodes speak
//! [`control`](crate::base::control) with their host supervisor.

mod audit;
pub mod controller_process;
pub mod demand;
mod empty_run;
pub mod failure;
pub mod file_staging;
pub mod host_supervisor;
mod link;
pub mod load;
pub mod node_process;
pub mod plan;
mod program_domain;
pub mod protocol;
pub mod ros;
pub mod run;
mod status_table;
mod summary;
pub mod supervisor;
