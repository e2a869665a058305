//! The simplest way to run a bridge: with a log in memory and no further options. It reports in the
//! counters of [`BridgeStats`], which are sums over its [`Status`].

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use tidewire_idl::TypeRegistry;

use crate::context::BridgeContext;
use crate::loss::Loss;
use crate::run::run_observed;
use crate::{BridgeError, BridgeOptions, Error, Hooks, Options, Status};

/// What the bridge has done so far, updated twice a second. Clones share their counts.
#[derive(Clone, Debug, Default)]
pub struct BridgeStats {
    /// The other sites whose bridges can be reached, and which start of each it is.
    pub sites: Arc<Mutex<BTreeMap<String, String>>>,
    /// Samples of this site read for other ones.
    pub taken: Arc<AtomicU64>,
    /// Samples sent to other sites, counted for each.
    pub sent: Arc<AtomicU64>,
    /// Samples of other sites written here.
    pub received: Arc<AtomicU64>,
    /// Samples of other sites that were not written: they were not valid, or had expired.
    pub refused: Arc<AtomicU64>,
    /// It stays 0, since every writer keeps its own type.
    pub other_type: Arc<AtomicU64>,
    /// Local samples that a site will not get: it did not reconnect, or was slower than a
    /// BEST_EFFORT topic's writers.
    pub unsent: Arc<AtomicU64>,
    /// Samples of other sites that did not come, for the same reasons.
    pub missed: Arc<AtomicU64>,
    /// Topics of other sites that wait for a reader here.
    pub held: Arc<Mutex<Vec<String>>>,
    /// `received`, by topic.
    pub written: Arc<Mutex<HashMap<String, u64>>>,
}

impl BridgeStats {
    fn update(&self, context: &BridgeContext, status: &Status) {
        self.update_links(context);
        self.update_topics(status);
    }

    fn update_links(&self, context: &BridgeContext) {
        let mut sites = BTreeMap::new();
        let mut sent = 0;
        for (site, link) in context.links.lock().iter() {
            let link = link.lock();
            sent += link.sent_samples;
            if link.is_joined {
                sites.insert(site.clone(), link.run.clone());
            }
        }
        *self.sites.lock() = sites;
        self.sent.store(sent, Ordering::Relaxed);
    }

    fn update_topics(&self, status: &Status) {
        let mut taken = 0;
        let mut unsent = 0;
        let mut missed = 0;
        let mut refused = status.refused;
        let mut written = HashMap::new();
        let mut held = Vec::new();

        for flow in &status.topics {
            let is_own = flow.from == status.site;
            if is_own {
                taken += flow.samples;
            } else if flow.written > 0 {
                *written.entry(flow.topic.clone()).or_default() += flow.written;
            }
            if flow.why.is_some() {
                held.push(flow.topic.clone());
            }

            // The status has the reason for a loss only as a text.
            for dropped in &flow.dropped {
                if is_own {
                    unsent += dropped.samples;
                } else if dropped.why == Loss::NeverSent.why() {
                    missed += dropped.samples;
                } else {
                    refused += dropped.samples;
                }
            }
        }

        self.taken.store(taken, Ordering::Relaxed);
        self.unsent.store(unsent, Ordering::Relaxed);
        self.missed.store(missed, Ordering::Relaxed);
        self.refused.store(refused, Ordering::Relaxed);
        self.received.store(written.values().sum(), Ordering::Relaxed);
        *self.written.lock() = written;
        *self.held.lock() = held;
    }
}

/// Bridges until `stop` is set. `types` give the instance keys of samples from DDS. `ready` is
/// called once both sides are open.
///
/// # Errors
/// Invalid options, a domain that cannot be joined, or zenoh cannot start. An unreachable site is
/// no error: it is retried for ever.
pub fn run(
    options: &BridgeOptions,
    types: &TypeRegistry,
    stop: &AtomicBool,
    stats: &BridgeStats,
    ready: impl FnOnce(),
) -> Result<(), BridgeError> {
    let observe = |context: &BridgeContext, status: &Status| stats.update(context, status);
    let in_memory = Options::in_memory();
    match run_observed(options, &in_memory, types, stop, Hooks::default(), &observe, ready) {
        Ok(()) => Ok(()),
        Err(Error::Bridge(error)) => Err(error),
        // The other errors concern a folder or further options, and this bridge has neither.
        Err(other) => Err(std::io::Error::other(other).into()),
    }
}
