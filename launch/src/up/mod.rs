//! `tidewire up`: a launch file's graph as processes, watched while it runs, balanced when it ends.
//!
//! The [`supervisor`] decides what runs where. Each host has a [`keeper`], which starts the processes and gives them their share.
//! The two exchange [`orders`] and news over a [`link`]. Nodes speak [`control`] with their keeper.

pub mod books;
pub mod control;
pub mod keeper;
pub mod link;
pub mod luggage;
pub mod orders;
pub mod plan;
pub mod run;
pub mod summary;
pub mod supervisor;
pub mod table;
