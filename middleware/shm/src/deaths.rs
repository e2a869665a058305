//! Reports the dead participants that the janitor finds, so that DDS can dispose them.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_transport::Prefix;

type Observer = Box<dyn Fn(&Prefix) + Send>;

/// Each killed participant is reported only by the process that removed its file.
#[derive(Clone, Default)]
pub(crate) struct Deaths(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Found before an observer was set.
    early: Vec<Prefix>,
    observer: Option<Observer>,
}

impl Deaths {
    pub(crate) fn report(&self, dead: Vec<Prefix>) {
        let mut state = self.0.lock();
        match &state.observer {
            Some(observer) => dead.iter().for_each(observer),
            None => state.early.extend(dead),
        }
    }

    pub(crate) fn observe(&self, observer: Observer) {
        let mut state = self.0.lock();
        state.early.drain(..).for_each(|dead| observer(&dead));
        state.observer = Some(observer);
    }
}
