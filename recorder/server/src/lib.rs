//! The server: writes and queries over HTTP, gRPC and Arrow Flight SQL, with the InfluxDB and
//! Prometheus APIs.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`Server`] serves an open [`Store`](tidewire_store::Store) until it is stopped. The user manual
//! is `docs/reference/http.md`.
//!
//! A request goes from its `connection` to the `app`, which authenticates it (`auth`), and on to a
//! handler in `grpc` or in `routes`, which has a file for each URL path. Handlers share the
//! `context`. They pass `admission` (concurrency and memory limits), and leave the work to
//! `write_path`, `query_execution` or `live`.
//!
//! ```
//! use std::io::{Read, Write};
//! use std::net::TcpStream;
//! use std::sync::Arc;
//! use tidewire_server::{Server, ServerOptions};
//! use tidewire_store::{Store, StoreOptions};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Arc::new(Store::open(dir.path(), StoreOptions::default())?);
//! let options = ServerOptions { http: "127.0.0.1:0".parse()?, ..ServerOptions::default() };
//! let server = Server::start(store, options)?;
//!
//! let mut connection = TcpStream::connect(server.address())?;
//! let point = r#"{"measurement": "cpu_usage", "value": 0.75, "tags": {"host": "server1"}}"#;
//! write!(connection, "POST /ingest HTTP/1.1\r\nHost: here\r\nContent-Length: {}\r\n\r\n{point}", point.len())?;
//! let mut response = [0; 12];
//! connection.read_exact(&mut response)?;
//! assert_eq!(&response, b"HTTP/1.1 204");
//! server.stop();
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod admission;
#[doc(hidden)]
pub mod alerting;
mod answer_memory;
mod api_error;
mod app;
mod auth;
mod boards;
#[doc(hidden)]
pub mod bus;
mod companions;
mod connection;
mod connection_limit;
mod context;
mod deprecated;
mod embedding;
mod error;
#[doc(hidden)]
pub mod fleet;
mod foxglove;
mod gone_series;
#[doc(hidden)]
pub mod groups;
mod grpc;
mod idempotency;
mod incidents;
mod live;
mod metrics;
mod options;
mod peers;
mod query_execution;
mod query_registry;
mod request;
mod response;
mod routes;
mod server;
mod shutdown;
mod streaming;
mod tls;
#[doc(hidden)]
pub mod trouble;
mod viewer;
mod write_path;

pub use auth::tokens;
#[doc(hidden)]
pub use boards::SavedBoards;
pub use boards::check_board;
pub use companions::COMPANIONS;
#[allow(deprecated)]
pub use deprecated::*;
pub use error::ServerError;
#[doc(hidden)]
pub use foxglove::fuzzing;
pub use metrics::{Metric, MetricSource};
pub use options::ServerOptions;
pub use server::{Listener, Server};
pub use tls::{TlsError, TlsFiles};
pub use viewer::WebViewer;
