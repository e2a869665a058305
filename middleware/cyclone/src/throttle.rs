//! The remote writers that are slowed down for readers that are behind.
//!
//! A receive thread adds a writer when it finds a reader under pressure, and begins a refusal
//! itself. The event thread then follows the reader's gauge until it is relaxed, so taking samples
//! needs no call into Cyclone DDS.
//!
//! A reader's *gauge* shows its pressure, which is how much its writers are to be held back. A
//! *round* reads the gauges, and applies to each writer the highest pressure among its readers.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_transport::dds::{Pressure, PressureGauge};

use crate::proxy_writer;
use crate::sys::DomainState;

/// How often the gauges are read. A reader relaxes while it still has several MiB to take, which
/// lasts longer than this.
const ROUND_INTERVAL: Duration = Duration::from_millis(2);

/// The throttled writers of one participant.
#[derive(Default)]
pub(crate) struct Throttles {
    /// The gauges of each writer's readers. Receive threads lock it while they hold a writer's
    /// lock.
    writers: Mutex<HashMap<Guid, Vec<Weak<PressureGauge>>>>,
    /// This is locked during a round, so that the domain cannot be deleted then.
    domain: Mutex<DomainStatus>,
}

#[derive(Default)]
enum DomainStatus {
    /// The participant has had no reader yet.
    #[default]
    Unknown,
    Alive(DomainState),
    Left,
}

/// The event thread's timer for rounds. It runs only while a writer is throttled.
#[derive(Default)]
pub(crate) struct ThrottleTimer {
    due: Option<Instant>,
}

impl Throttles {
    /// Notes the domain of the participant's readers.
    pub fn join(&self, state: DomainState) {
        let mut domain = self.domain.lock();
        if matches!(*domain, DomainStatus::Unknown) {
            *domain = DomainStatus::Alive(state);
        }
    }

    /// Ends all rounds, and waits for a running one. Call it before the domain is deleted.
    pub fn leave(&self) {
        *self.domain.lock() = DomainStatus::Left;
    }

    /// Makes a writer follow a reader's gauge. Returns whether that is new, so that the event
    /// thread must be told.
    pub fn add(&self, writer: Guid, gauge: &Arc<PressureGauge>) -> bool {
        let mut writers = self.writers.lock();
        let gauges = writers.entry(writer).or_default();
        let is_new = !gauges.iter().any(|known| known.as_ptr() == Arc::as_ptr(gauge));
        if is_new {
            gauges.push(Arc::downgrade(gauge));
        }
        is_new
    }

    /// Each writer with the gauge of its fullest reader. Writers that no reader presses any more
    /// are listed a last time, without one.
    fn fullest_readers(&self) -> Vec<(Guid, Option<Arc<PressureGauge>>)> {
        let mut fullest = Vec::new();
        self.writers.lock().retain(|writer, gauges| {
            gauges.retain(|gauge| {
                gauge.upgrade().is_some_and(|gauge| gauge.get() != Pressure::Relaxed)
            });
            let gauge = gauges.iter().filter_map(Weak::upgrade).max_by_key(|gauge| gauge.get());
            let is_pressed = gauge.is_some();
            fullest.push((*writer, gauge));
            is_pressed
        });
        fullest
    }
}

impl ThrottleTimer {
    pub fn next_due(&self) -> Option<Instant> {
        self.due
    }

    /// Makes a round due now.
    pub fn start(&mut self) {
        self.due = Some(Instant::now());
    }

    /// Applies the pressures, if that is due. They are applied anew each time, since Cyclone DDS
    /// overwrites them with each NACK.
    pub fn run_if_due(&mut self, throttles: &Throttles) {
        let is_due = self.due.is_some_and(|due| due <= Instant::now());
        if !is_due {
            return;
        }
        // Any writer that stays throttled sets the timer again.
        self.due = None;

        let domain = throttles.domain.lock();
        let DomainStatus::Alive(state) = *domain else { return };
        for (writer, gauge) in throttles.fullest_readers() {
            let pressure = gauge.as_ref().map_or(Pressure::Relaxed, |gauge| gauge.get());
            // SAFETY: `leave` waits for the lock that is held here.
            let last_written = unsafe { proxy_writer::apply(state, writer, pressure) };

            let Some(gauge) = gauge else { continue };
            let Some(last_written) = last_written else {
                // The writer is gone.
                throttles.writers.lock().remove(&writer);
                continue;
            };
            if pressure == Pressure::Refusing {
                gauge.note_refused(writer, last_written);
            }
            self.due = Some(Instant::now() + ROUND_INTERVAL);
        }
    }
}
