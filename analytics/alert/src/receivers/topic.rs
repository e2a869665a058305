//! The bus as a receiver: a late joiner gets the last sample of each alert.

use tidewire_bus::{Participant, WriteError, Writer};
use tidewire_qos::{History, Profile, Qos};
use tidewire_types::event;

use crate::alert::Alert;
use crate::error::AlertError;
use crate::notification::Notification;

pub(crate) struct AlertTopic {
    writer: Writer<event::Alert>,
    /// The collection point of alerts that have none.
    node: String,
    pub written: u64,
    pub refused: u64,
}

impl AlertTopic {
    /// The writer is RELIABLE, TRANSIENT_LOCAL and KEEP_LAST(1), unless a profile says otherwise.
    pub fn new(
        participant: &Participant,
        topic: &str,
        profile: Option<&Profile>,
    ) -> Result<Self, AlertError> {
        let qos = match profile {
            Some(profile) => profile.writer_qos(topic),
            None => Qos { history: History::KeepLast(1), ..Qos::event() },
        };
        let writer = participant.writer(topic, &qos)?;
        Ok(Self { writer, node: participant.name().to_owned(), written: 0, refused: 0 })
    }

    /// A full reader must not block evaluation: samples that the bus refuses are only counted.
    pub fn notify(&mut self, alerts: &[Notification]) {
        for alert in alerts {
            match self.write(alert) {
                Ok(()) => self.written += 1,
                Err(error) => {
                    self.refused += 1;
                    tracing::warn!(alert = alert.rule(), %error, "not published");
                }
            }
        }
    }

    fn write(&self, alert: &Alert) -> Result<(), WriteError> {
        self.writer.write(&alert.to_sample(&self.node))
    }
}
