//! Reports killed participants to an observer, so that it can dispose them in DDS discovery.
//!
//! Other hosts would otherwise wait for such a participant until its lease ends. Deaths are found
//! while joining the domain, and later by the janitor thread.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_transport::Prefix;

type DeathObserver = Box<dyn Fn(&Prefix) + Send>;

/// Each killed participant is reported only by the process that removed its file.
#[derive(Clone, Default)]
pub(crate) struct Deaths(Arc<Mutex<DeathReports>>);

#[derive(Default)]
struct DeathReports {
    /// The deaths that were found before an observer was set.
    unreported: Vec<Prefix>,
    observer: Option<DeathObserver>,
}

impl Deaths {
    pub(crate) fn report(&self, dead: Vec<Prefix>) {
        let mut reports = self.0.lock();
        match &reports.observer {
            Some(observer) => dead.iter().for_each(observer),
            None => reports.unreported.extend(dead),
        }
    }

    /// Sets the observer, and tells it of the deaths that no observer has heard of.
    pub(crate) fn observe(&self, observer: DeathObserver) {
        let mut reports = self.0.lock();
        for dead in reports.unreported.drain(..) {
            observer(&dead);
        }
        reports.observer = Some(observer);
    }
}
