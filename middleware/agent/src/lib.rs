//! The authenticated tunnel from a launcher to the agent of another host.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! Both hold the same [`Key`], and each proves that to the other in TLS 1.3 with raw public keys
//! (RFC 7250). Either side then gets a plain local socket. This crate knows nothing of the protocol
//! inside. Start at [`Listener`] and [`connect`].
//!
//! ```
//! use std::io::{Read, Write};
//! use std::time::Duration;
//! use tidewire_agent::{Key, Listener, connect};
//!
//! let dir = tempfile::tempdir()?;
//! let key = Key::create(&dir.path().join("agent.key"))?;
//! let listener = Listener::open("127.0.0.1:0", &key)?;
//! let address = listener.address().to_string();
//! std::thread::spawn(move || listener.serve(|mut launcher, _| drop(launcher.write_all(b"at your service"))));
//!
//! let mut said = String::new();
//! connect(&address, &key, Duration::from_secs(30))?.read_to_string(&mut said)?;
//! assert_eq!(said, "at your service");
//! let other = Key::create(&dir.path().join("other.key"))?;
//! assert!(matches!(connect(&address, &other, Duration::from_secs(30)), Err(tidewire_agent::Error::OtherKey { .. })));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod deprecated;
mod error;
mod key;
mod tls;
mod tunnel;

#[allow(deprecated)]
pub use deprecated::*;
pub use error::Error;
pub use key::Key;
pub use tunnel::{Listener, PORT, connect};
