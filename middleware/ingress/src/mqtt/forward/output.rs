//! The writer that puts the buffered rows of one table on the bus.
//!
//! The writer is created when it is first needed, and takes rows only once its *port* is open,
//! which means that the topic's expected readers are matched. [`TableDelivery`] decides which rows
//! are due, and follows them to the recorder.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_bus::WriteError;
use tidewire_qos::Durability;

use super::table::{NOT_SENT, SentRow, TableDelivery};
use crate::mqtt::buffer::BufferedRow;
use crate::mqtt::stats::{BrokerCounter, BrokerStats};
use crate::publish::{Publisher, WriterPort};
use crate::{Reason, Reject};

/// The pause before another attempt to create a writer.
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(super) struct TableOutput {
    pub delivery: TableDelivery,
    pub writer: WriterState,
}

pub(super) enum WriterState {
    NotCreated,
    /// The bus could not create the writer.
    Failed {
        retry_at: Instant,
    },
    /// The options no longer allow the topic, whose rows are from an earlier run.
    Forbidden,
    /// The writer waits for the topic's readers.
    Opening(Arc<WriterPort>),
    Open(Arc<WriterPort>),
}

impl TableOutput {
    pub fn new(delivery: TableDelivery) -> Self {
        Self { delivery, writer: WriterState::NotCreated }
    }

    pub fn port(&self) -> Option<&WriterPort> {
        match &self.writer {
            WriterState::Opening(port) | WriterState::Open(port) => Some(port),
            _ => None,
        }
    }

    pub fn create_writer(&mut self, table: &str, publisher: &Publisher<'_>, stats: &BrokerStats) {
        self.writer = match publisher.port_for_rows(table) {
            Ok(port) => WriterState::Opening(port),
            Err(reject) if reject.reason == Reason::Topic => WriterState::Forbidden,
            Err(reject) => {
                stats.endpoint.reject(&reject, &"the buffer");
                WriterState::Failed { retry_at: Instant::now() + RETRY_DELAY }
            }
        };
    }

    /// Whether a row before the position `end` is still to be written, or to be confirmed by a
    /// recorder that is expected. `scanned` is how far the buffer has been read.
    pub fn needs_rows_before(&self, end: u64, scanned: u64) -> bool {
        let has_unwritten = self.port().is_some() && self.delivery.resumes_at(scanned) < end;
        let has_unconfirmed = self.delivery.is_recorded && self.delivery.confirmed(scanned) < end;
        has_unwritten || has_unconfirmed
    }

    /// Writes, defers, skips or drops the row at `position` of the buffer. Returns false if no
    /// reader had space for it, so that it must be offered again.
    pub fn offer(
        &mut self,
        position: u64,
        row: &BufferedRow<'_>,
        publisher: &Publisher<'_>,
        stats: &BrokerStats,
    ) -> bool {
        if matches!(self.writer, WriterState::NotCreated) {
            self.create_writer(row.table, publisher, stats);
        }
        if matches!(self.writer, WriterState::Forbidden) {
            stats.add_and_warn(BrokerCounter::DroppedRows, 1, || {
                format!("buffered rows of `{}` are dropped: see --allow", row.table)
            });
            return true;
        }

        let is_open = matches!(self.writer, WriterState::Open(_));
        if !self.delivery.admit(position, is_open) {
            return true;
        }
        self.write(position, row, stats)
    }

    /// Returns false if no reader had space for the row.
    fn write(&mut self, position: u64, row: &BufferedRow<'_>, stats: &BrokerStats) -> bool {
        let WriterState::Open(port) = &self.writer else { return true };
        let dds_count_before = port.writer.dds_data_written();
        let (time, payload) = row.for_table(self.delivery.is_event_table);

        // Without a reader the row stays off the bus. A first recorder that came during the write
        // would get it without its arrival number now and with it later, so an event table would
        // have it twice.
        if self.delivery.awaits_first_reader()
            && port.writer.qos().durability == Durability::Volatile
        {
            if let Err(error) = port.withhold(&payload, time) {
                report_write_error(&error, stats);
            }
            self.delivery.add_unread(position);
            return true;
        }

        let Some(result) = port.offer(&payload, time, row.key) else { return false };
        let local = port.writer.local_sequence();
        let dds_count = port.writer.dds_data_written();
        let mut remote = if dds_count > dds_count_before { dds_count } else { NOT_SENT };
        match result {
            // After a timeout, the receipts will show whether the recorder has missed the row.
            Ok(()) | Err(WriteError::Timeout { .. }) => {}
            // The profile's limit is permanent, so the row shares the receipt of the one before.
            Err(error @ WriteError::Instances { .. }) => {
                remote = dds_count;
                report_write_error(&error, stats);
            }
            Err(error) => report_write_error(&error, stats),
        }

        let is_resent = self.delivery.add(SentRow { position, local, remote });
        if is_resent {
            stats.add(BrokerCounter::ResentRows, 1);
        }
        true
    }
}

fn report_write_error(error: &WriteError, stats: &BrokerStats) {
    stats.endpoint.reject(&Reject::new(Reason::Bus, error.to_string()), &"the buffer");
}
