//! The bridge's interface under the names that store-and-forward programs use.
//!
//! There is only one bridge, so this module mostly re-exports. It keeps its log on disk if it gets
//! [`Options::new`].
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

pub use crate::bus::backfill::Past;
pub use crate::error::{Error, Failure};
pub use crate::forwarding::Options;
pub use crate::log::topic::Topic;
pub use crate::record::Recording;
pub use crate::run::{Hooks, run_with as run};
pub use crate::status::{Behind, Dropped, Flow, Site, Status, forget};

/// Whether bytes decode as a message of another site, and its fragments as batches. For fuzzing.
#[doc(hidden)]
pub fn is_message(bytes: &[u8]) -> bool {
    use crate::link::batch::{Batch, History};
    use crate::link::message::{Message, Request};

    match Message::parse(bytes.to_vec().into()) {
        Some(Message::Request(_, Request::Data { fragments, .. })) => {
            let mut history = History::default();
            fragments
                .into_iter()
                .all(|fragment| Batch::decode(fragment.bytes, &mut history).is_some())
        }
        message => message.is_some(),
    }
}

#[doc(hidden)]
#[deprecated(note = "use `Hooks`")]
pub type Beside<'a> = Hooks<'a>;
