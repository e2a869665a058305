//! Imports a file into a recording, in this process or in the one that is writing the recording.
//!
//! A recording has one writer. So `serve` and `record` run an [`ImportService`], and
//! `tidewire import` hands its files to that through a [`RunningWriter`]. They meet on a Unix
//! socket, where the kernel says who the other side is. Unlike HTTP, that needs no token or
//! certificate, and a large file is read where it lies.

mod client;
mod job;
mod protocol;
mod service;

pub use client::RunningWriter;
pub use job::{FileOutcome, ImportOptions, PartOutcome, error_of};
pub use service::ImportService;
