//! The recorder's HTTP door: points in, answers out, also for programs made for InfluxDB 1.
//!
//! It may use the crates of the recorder, and knows no bus. [`Server`] serves an open
//! [`Store`](tidewire_store::Store) until it is stopped. `paths` has a file for each path, `request`
//! reads what comes, `reply` is what goes. `docs/server.md` is what a user reads.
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
//! let mut answer = [0; 12];
//! connection.read_exact(&mut answer)?;
//! assert_eq!(&answer, b"HTTP/1.1 204");
//! server.stop();
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod answered;
mod asked;
mod boards;
mod connection;
mod counts;
mod error;
mod foxglove;
mod gate;
mod grpc;
mod live;
mod options;
mod others;
mod paths;
mod reply;
mod request;
mod run;
mod slots;
mod stopping;
mod streaming;
mod tls;
mod viewer;
mod who;

pub use counts::{Figure, Figures};
pub use error::ServerError;
pub use options::ServerOptions;
pub use run::{Listener, Server};
pub use tls::{TlsError, TlsFiles};
pub use viewer::WebViewer;
pub use who::tokens;
