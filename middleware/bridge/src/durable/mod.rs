//! A bridge that loses nothing to an outage or a restart: all that crosses goes through a log on disk at each site.
//!
//! ```text
//! bus → intake → log → courier ~ zenoh ~ porter → log → outlet → bus
//!                                                     → courier → the next site
//!                                                     → recording
//! ```
//!
//! Whoever reads a log remembers its place in it, and the log lets go of what all have. The site where a sample is written numbers it,
//! and every log takes each number once: so a sample may be sent again, or come by two ways. `docs/sites.md` has the promises and the bytes.
//!
//! Start reading at [`run`]. `disk` has the logs, `link` what goes on between two sites, `bus` what goes on within one.
//!
//! ```
//! use std::sync::atomic::{AtomicBool, Ordering};
//! use tidewire_bridge::BridgeOptions;
//! use tidewire_bridge::durable::{self, Beside, Options, Status};
//!
//! let dir = tempfile::tempdir()?;
//! let domain = tidewire_bus::testing::free_domain();
//! let bridge = BridgeOptions { site: "mine".into(), domain, ..BridgeOptions::default() };
//! let mut options = Options::new(dir.path());
//! options.sites.push("office".into());
//! options.priority.push(("alarm*".into(), 10));
//!
//! let stop = AtomicBool::new(false);
//! let told = |_: &Status| stop.store(true, Ordering::Relaxed);
//! let mut beside = Beside::default();
//! beside.told = Some(&told);
//! durable::run(&bridge, &options, &Default::default(), &stop, beside)?;
//! assert_eq!(Status::read(dir.path())?.sites[0].site, "office");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod bus;
mod disk;
mod entry;
mod error;
mod here;
mod link;
mod options;
mod ranges;
mod record;
mod run;
mod status;
mod trim;

pub use bus::past::Past;
pub use disk::feed::Topic;
pub use error::Error;
pub use options::Options;
pub use record::Recording;
pub use run::{Beside, run};
pub use status::{Behind, Dropped, Flow, Site, Status, forget};

/// Why a [`Recording`] or a [`Past`] cannot do its work.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Reasons for losses that several parts meet.
const DAMAGED: &str = "the log is damaged";
const NOT_LIVE: &str = "the topic crosses live only, and the link was down or too slow";

fn spawn(
    name: &str,
    work: impl FnOnce() + Send + 'static,
) -> Result<std::thread::JoinHandle<()>, Error> {
    Ok(std::thread::Builder::new()
        .name(name.into())
        .spawn(work)
        .map_err(crate::BridgeError::Thread)?)
}

/// Reads bytes as a message of another site, and its pieces as parcels. Says whether they are one. For fuzzing.
#[doc(hidden)]
pub fn is_message(bytes: &[u8]) -> bool {
    use link::message::{Ask, Message};
    match Message::parse(bytes.to_vec().into()) {
        Some(Message::Ask(_, Ask::Data { pieces, .. })) => {
            pieces.into_iter().all(|piece| link::parcel::unpack(piece.bytes).is_some())
        }
        message => message.is_some(),
    }
}
