//! Replaces a participant that misses a network, which `network_watch` has noticed.
//!
//! One part of a program, the participant's *owner*, makes the new one. The parts that share the
//! participant find that as its *successor*.

use std::sync::Arc;

use super::Participant;
use crate::error::BusError;

impl Participant {
    /// Replaces this handle by a new participant if a network with others of the domain has come up
    /// since it joined, or the host has another address there. Returns whether it did.
    ///
    /// DDS chooses its interfaces once, so a program that starts at boot calls this in its loop.
    /// Readers and writers stay with the old participant, and have to be made again:
    ///
    /// ```
    /// use tidewire_bus::{Participant, RawTopic};
    /// use tidewire_qos::Qos;
    ///
    /// let mut bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
    /// let topic = RawTopic::new("state", "State", false);
    /// let mut reader = bus.raw_reader(&topic, &Qos::event())?;
    ///
    /// if bus.follow_network() {
    ///     reader = bus.raw_reader(&topic, &Qos::event())?;
    /// }
    /// assert!(reader.take()?.is_none());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn follow_network(&mut self) -> bool {
        let Some(interface) = self.take_missed_interface() else { return false };
        match self.rejoin() {
            Ok(successor) => {
                tracing::info!(interface, "using a new network interface too");
                *self = successor;
                true
            }
            Err(error) => {
                tracing::warn!(
                    "the network interface {interface} came up later and is not used, so start \
                     this program again: {error}"
                );
                false
            }
        }
    }

    /// Replaces this handle by the newest participant that its owner has made in its place. Returns
    /// whether there is one.
    #[doc(hidden)]
    pub fn follow_successor(&mut self) -> bool {
        let Some(network) = self.core.network.get() else { return false };
        let Some(newest) = network.lineage.lock().upgrade() else { return false };
        if Arc::ptr_eq(&newest, &self.core) {
            return false;
        }
        *self = Self::new(newest);
        true
    }

    /// Where DDS looks for other participants, in words, unless its own configuration decides that.
    #[doc(hidden)]
    pub fn reach(&self) -> Option<String> {
        Some(self.core.network.get()?.reach.to_string())
    }

    /// Names, once, a network interface that came up too late for this participant and has others of
    /// its domain. The participant is woken for that. A program that calls this is expected to
    /// [`rejoin`](Self::rejoin), and all others warn their user.
    #[doc(hidden)]
    pub fn take_missed_interface(&self) -> Option<String> {
        self.core.network.get()?.watch.as_ref()?.take_missed()
    }

    /// Another participant with the settings of this one, on the interfaces that the host has now.
    ///
    /// # Errors
    /// It fails for the same reasons as [`Builder::build`](super::Builder::build).
    #[doc(hidden)]
    pub fn rejoin(&self) -> Result<Self, BusError> {
        let Some(network) = self.core.network.get() else { return Ok(self.clone()) };
        let successor = network.builder.clone().build_in(network.lineage.clone())?;
        *network.lineage.lock() = Arc::downgrade(&successor.core);
        Ok(successor)
    }
}
