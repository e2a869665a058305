//! The remote writers that are slowed down for readers that are behind.
//!
//! A receive thread adds a writer when it finds a reader under pressure. The event thread then follows the reader's gauge until it is
//! relaxed, so taking samples needs no call into Cyclone DDS.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_transport::dds::{Pressure, PressureGauge};

use crate::proxy_writer;
use crate::sys::DomainState;

/// How often the gauges are read. A reader relaxes while it still has several MiB to take, which lasts longer than this.
const REVIEW_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(crate) struct Throttles {
    /// The gauges of each writer's readers. Receive threads lock it while they hold a writer's lock.
    writers: Mutex<HashMap<Guid, Vec<Weak<PressureGauge>>>>,
    /// It is locked during a review, so that the domain cannot be deleted then.
    domain: Mutex<Domain>,
}

#[derive(Default)]
enum Domain {
    #[default]
    Unknown,
    Alive(DomainState),
    Left,
}

/// The event thread's part.
#[derive(Default)]
pub(crate) struct ThrottleReview {
    due: Option<Instant>,
}

impl Throttles {
    /// Notes the domain of the participant's readers.
    pub fn join(&self, state: DomainState) {
        let mut domain = self.domain.lock();
        if matches!(*domain, Domain::Unknown) {
            *domain = Domain::Alive(state);
        }
    }

    /// Must be called before the domain is deleted.
    pub fn leave(&self) {
        *self.domain.lock() = Domain::Left;
    }

    /// Makes a writer follow a reader's gauge. Returns whether that is new, so that the event thread must be told.
    pub fn add(&self, writer: Guid, gauge: &Arc<PressureGauge>) -> bool {
        let mut writers = self.writers.lock();
        let gauges = writers.entry(writer).or_default();
        let is_new = !gauges.iter().any(|known| known.as_ptr() == Arc::as_ptr(gauge));
        if is_new {
            gauges.push(Arc::downgrade(gauge));
        }
        is_new
    }

    /// Each writer with the gauge of its fullest reader. Writers that no reader presses any more are listed a last time, without one.
    fn fullest_readers(&self) -> Vec<(Guid, Option<Arc<PressureGauge>>)> {
        let mut fullest = Vec::new();
        self.writers.lock().retain(|writer, gauges| {
            gauges.retain(|gauge| gauge.upgrade().is_some_and(|it| it.get() != Pressure::Relaxed));
            let gauge = gauges.iter().filter_map(Weak::upgrade).max_by_key(|gauge| gauge.get());
            let is_pressed = gauge.is_some();
            fullest.push((*writer, gauge));
            is_pressed
        });
        fullest
    }
}

impl ThrottleReview {
    pub fn next(&self) -> Option<Instant> {
        self.due
    }

    pub fn start(&mut self) {
        self.due = Some(Instant::now());
    }

    /// Applies the pressures, if that is due. They are applied anew each time, since Cyclone DDS overwrites them with each NACK.
    pub fn run_if_due(&mut self, throttles: &Throttles) {
        if self.due.take_if(|due| *due <= Instant::now()).is_none() {
            return;
        }
        let domain = throttles.domain.lock();
        let Domain::Alive(state) = *domain else { return };
        for (writer, gauge) in throttles.fullest_readers() {
            let pressure = gauge.as_ref().map_or(Pressure::Relaxed, |gauge| gauge.get());
            // SAFETY: `leave` waits for the lock that is held here.
            let last_written = unsafe { proxy_writer::apply(state, writer, pressure) };
            let Some(gauge) = gauge else { continue };
            let Some(last_written) = last_written else {
                throttles.writers.lock().remove(&writer);
                continue;
            };
            if pressure == Pressure::Refusing {
                gauge.note_refused(writer, last_written);
            }
            self.due = Some(Instant::now() + REVIEW_INTERVAL);
        }
    }
}
