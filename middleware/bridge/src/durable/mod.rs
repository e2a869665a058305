//! A store-and-forward bridge, which loses nothing to an outage or a restart: all samples go through a log on disk at each site.
//!
//! ```text
//! bus → intake → log → sender ~ zenoh ~ receiver → log → outlet → bus
//!                                                      → sender → the next site
//!                                                      → recording
//! ```
//!
//! Each consumer of a log remembers its index, and the log is trimmed to what some consumer still lacks. The origin site numbers
//! each sample, and every log accepts each number once, so a sample may be resent or come by two routes. `docs/guides/store-and-forward.md` has the
//! guarantees and the formats.
//!
//! Start reading at [`run`]. `disk` has the logs, `link` the protocol between two sites, `bus` the readers and writers within one.
//!
//! ```
//! use std::sync::atomic::{AtomicBool, Ordering};
//! use tidewire_bridge::BridgeOptions;
//! use tidewire_bridge::durable::{self, Hooks, Options, Status};
//!
//! let dir = tempfile::tempdir()?;
//! let domain = tidewire_bus::testing::free_domain();
//! let bridge = BridgeOptions { site: "mine".into(), domain, ..BridgeOptions::default() };
//! let mut options = Options::new(dir.path());
//! options.sites.push("office".into());
//! options.priority.push(("alarm*".into(), 10));
//!
//! let stop = AtomicBool::new(false);
//! let on_status = |_: &Status| stop.store(true, Ordering::Relaxed);
//! let mut hooks = Hooks::default();
//! hooks.told = Some(&on_status);
//! durable::run(&bridge, &options, &Default::default(), &stop, hooks)?;
//! assert_eq!(Status::read(dir.path())?.sites[0].site, "office");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod bus;
mod disk;
mod entry;
mod error;
mod link;
mod options;
mod ranges;
mod record;
mod run;
mod shared;
mod status;
mod trim;

pub use bus::backfill::Past;
pub use disk::feed::Topic;
pub use error::Error;
pub use options::Options;
pub use record::Recording;
pub use run::{Hooks, run};
pub use status::{Behind, Dropped, Flow, Site, Status, forget};

/// An error of a [`Recording`] or a [`Past`].
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Reasons for dropped samples that several modules report.
const DAMAGED: &str = "the log is damaged";
const NOT_LIVE: &str = "the topic is forwarded live only, and the link was down or too slow";

fn spawn(
    name: &str,
    work: impl FnOnce() + Send + 'static,
) -> Result<std::thread::JoinHandle<()>, Error> {
    Ok(std::thread::Builder::new()
        .name(name.into())
        .spawn(work)
        .map_err(crate::BridgeError::Thread)?)
}

/// Whether bytes decode as a message of another site, and its fragments as batches. For fuzzing.
#[doc(hidden)]
pub fn is_message(bytes: &[u8]) -> bool {
    use link::message::{Message, Request};
    match Message::parse(bytes.to_vec().into()) {
        Some(Message::Request(_, Request::Data { fragments, .. })) => {
            fragments.into_iter().all(|fragment| link::batch::decode(fragment.bytes).is_some())
        }
        message => message.is_some(),
    }
}

#[doc(hidden)]
#[deprecated(note = "use `Hooks`")]
pub type Beside<'a> = Hooks<'a>;
