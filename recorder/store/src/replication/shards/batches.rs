//! Reads stored rows and samples back into encoded batches that another store can apply.
//!
//! A move between replica groups and a restore both send their data in this form.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use tidewire_table::{Batch, Column, Piece, ReadRequest, TableView};

use crate::base::StoreError;
use crate::correction::tags;
use crate::reader::{Scan, StoreReader};
use crate::replication::samples::Samples;
use crate::rows::{table_error, to_bytes};

/// Rows or samples of about this size are sent at once.
const BATCH_BYTES: usize = 2 << 20;

type SendBytes<'a> = dyn FnMut(Vec<u8>) -> Result<(), StoreError> + 'a;

/// Rows that wait to be sent, and about how large they are.
struct OutgoingRows {
    batch: Batch,
    bytes: usize,
}

impl OutgoingRows {
    fn new() -> Self {
        Self { batch: Batch::new(Arc::default()), bytes: 0 }
    }

    /// Copies a piece of one series, which has all fields of the view.
    fn add(&mut self, view: &TableView, series: u32, piece: &Piece<'_>) {
        let row_numbers: Vec<u32> = piece.rows.clone().map(|row| row as u32).collect();
        self.bytes += size_of::<i64>() * row_numbers.len();

        let mut columns = Vec::new();
        for (field, cells) in view.fields().iter().zip(piece.cells) {
            let Some(cells) = cells else { continue };
            let cells = cells.gather(&row_numbers);
            self.bytes += cells.bytes();
            columns.push((Column { name: field.name.clone(), kind: field.kind }, cells));
        }

        let tags = tags(view.all_series(), series);
        self.bytes += tags.iter().map(|(_, value)| value.len()).sum::<usize>();

        let rows = self.batch.rows(&view.table().name);
        let series_in_batch = rows.series(tags);
        rows.extend(&vec![series_in_batch; row_numbers.len()], piece.times.to_vec(), columns);
    }

    fn send(self, send: &mut SendBytes<'_>) -> Result<(), StoreError> {
        match to_bytes(self.batch)? {
            Some(encoded) => send(encoded),
            None => Ok(()),
        }
    }
}

/// Passes on the rows of some series as encoded batches, with their columns exactly as they are
/// stored.
pub(crate) fn send_rows(
    view: &TableView,
    mut series: Vec<u32>,
    times: &RangeInclusive<i64>,
    send: &mut SendBytes<'_>,
) -> Result<(), StoreError> {
    let view = TableView::columns(view.table().clone(), view.layers().to_vec());
    view.all_series().sort(&mut series);
    let fields: Vec<usize> = (0..view.fields().len()).collect();
    let request = ReadRequest { times: times.clone(), ..ReadRequest::new(&series, &fields) };

    let mut outgoing = OutgoingRows::new();
    let mut sent = Ok(());
    let read = view.read(&request, &mut |series, piece| {
        if sent.is_err() {
            return ControlFlow::Break(());
        }
        outgoing.add(&view, series, piece);
        if outgoing.bytes >= BATCH_BYTES {
            let full = std::mem::replace(&mut outgoing, OutgoingRows::new());
            sent = full.send(send);
        }
        ControlFlow::Continue(())
    });
    read.map_err(table_error)?;
    sent?;
    outgoing.send(send)
}

/// Passes on the samples of a scan as encoded [`Samples`].
pub(crate) fn send_samples(
    reader: &StoreReader,
    scan: &Scan,
    send: &mut SendBytes<'_>,
) -> Result<(), StoreError> {
    let types = reader.types(&scan.topic);
    let mut samples = Samples::default();
    for chunk in reader.scan(scan)? {
        let chunk = chunk?;
        let meta = chunk.topic();
        // In a batch, each type that the topic has had counts as a topic of its own.
        let number = types.iter().position(|known| known.same_type(meta)).unwrap_or_default();
        for sample in chunk.samples()? {
            samples.push_numbered(number as u32, meta, &sample);
            if samples.len() >= BATCH_BYTES {
                send(std::mem::take(&mut samples).into_bytes())?;
            }
        }
    }
    if samples.is_empty() { Ok(()) } else { send(samples.into_bytes()) }
}
