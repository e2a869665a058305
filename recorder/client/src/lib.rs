//! A client that writes points to a Tidewire server, with a store-and-forward buffer on disk.
//!
//! A [`Buffer`] accepts lines of InfluxDB's line protocol at any time. It keeps them in a folder
//! and sends them when the server is reachable, the oldest first. Nothing is lost or duplicated
//! when the server restarts, the link breaks, or this program is killed and restarted.
//!
//! ```
//! use std::time::Duration;
//! use tidewire_client::{Buffer, BufferOptions, Client, ClientOptions};
//!
//! # let folder = tempfile::tempdir()?;
//! # let folder = folder.path().join("waiting");
//! # let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
//! # let server = format!("http://{}", silent.local_addr()?);
//! // Such as http://plant.example:8080. It does not respond yet.
//! let options = ClientOptions { server, database: "plant".into(), ..ClientOptions::default() };
//! let buffer = Buffer::open(&folder, Client::new(options)?, BufferOptions::default())?;
//! buffer.push("pump,site=oslo flow=1.5 1777636800000000000")?;
//! assert_eq!(buffer.status().waiting_lines, 1);
//!
//! // What is not sent in time stays in the folder, for the next opening.
//! let status = buffer.close(Duration::from_millis(10))?;
//! assert_eq!(status.waiting_lines, 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! [`Client::write`] sends lines without a folder, and returns when they are stored.
//!
//! Start reading at `client/write.rs`, which sends, and at `buffer/mod.rs`.
//! docs/development/file-formats.md describes the folder.

mod buffer;
mod client;
mod deprecated;
mod error;
mod key;
mod lines;
mod options;
mod response;
mod retry;

pub use buffer::{Buffer, BufferOptions, Outage, Status, WhenFull};
pub use client::{Client, QueryResult, Written};
#[allow(deprecated)]
pub use deprecated::*;
pub use error::{BufferError, ClientError};
pub use options::{ClientOptions, Compression, Precision};
pub use response::LineError;
#[doc(hidden)]
pub use response::parse_retry_after;
