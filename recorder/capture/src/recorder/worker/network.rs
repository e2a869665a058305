//! How the recorder's thread follows the network: it moves to a new participant when its own has
//! missed an interface. Each topic then changes its readers without a gap.

use tidewire_bus::BusError;

use super::RecorderWorker;
use crate::receipts::ReceiptSender;

impl RecorderWorker {
    /// Returns whether the recorder has a new participant.
    pub(super) fn follow_network(&mut self) -> bool {
        let Some(interface) = self.participant.take_missed_interface() else { return false };
        match self.rejoin() {
            Ok(()) => {
                tracing::info!(interface, "recording on a new network interface too");
                true
            }
            Err(error) => {
                self.report(format!(
                    "the network interface {interface} came up later and is not recorded, so start \
                     the recorder again: {error}"
                ));
                false
            }
        }
    }

    fn rejoin(&mut self) -> Result<(), BusError> {
        let participant = self.participant.rejoin()?;
        let receipts = match self.receipts {
            Some(_) => Some(ReceiptSender::new(&participant)?),
            None => None,
        };
        self.ros.move_to(&participant)?;

        // Nothing fails from here on.
        self.receipts = receipts;
        self.selection.move_to(&participant, &self.options);
        self.types.forget_lookups();
        for topic in &mut self.topics {
            topic.begin_handover();
        }
        if let Some(cluster_feed) = &self.cluster_feed {
            cluster_feed.move_to(&participant);
        }
        self.shared.attach(&participant);
        self.participant = participant;
        Ok(())
    }
}
