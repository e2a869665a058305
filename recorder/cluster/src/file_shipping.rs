//! The leader ships its files of rows to the followers.
//!
//! Sorting and compressing is most of the cost of storing rows. So followers wait for the leader's
//! files, and take them in place of the same rows in their memory. A follower that gets no matching
//! files in time writes its own, with the same content.
//!
//! A store describes a flush by *seqs*, the positions in its own journal. Those differ between
//! replicas. So the leader translates its seqs into log indexes, and each follower translates these
//! into its own seqs, both with a [`SeqIndex`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_store::tables::{Packed, PackedFile, ShippedFile};
use tidewire_store::{Store, StoreError};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, block_in_place};

use crate::chunks::Chunks;
use crate::identity::random_id;
use crate::recorder::Recorder;
use crate::rpc::Request;

/// Larger shipments would occupy the network for longer than they save CPU time.
const MAX_SHIPMENT_BYTES: u64 = 64 << 20;

/// How long shipped files wait for a follower to apply their entries.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// So many flushes wait to be shipped. The followers write the files of further ones themselves.
const MAX_QUEUED_FLUSHES: usize = 2;

/// Beyond this, every other pair of a [`SeqIndex`] is dropped.
const MAX_PAIRS: usize = 1 << 16;

#[derive(Debug, thiserror::Error)]
pub enum ShipmentError {
    #[error("files were truncated in transit")]
    Truncated,
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Where Raft entries end in this recording's journal, in ascending order.
///
/// Not every entry has a pair, so a look-up rounds up or down, whichever is safe for its caller.
#[derive(Debug, Default)]
pub struct SeqIndex(VecDeque<EntryEnd>);

/// Everything up to the log index `entry` has a seq up to `seq`.
#[derive(Debug)]
struct EntryEnd {
    entry: u64,
    seq: u64,
}

/// The description of shipped files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shipment {
    /// Identifies the current run of the leader that wrote the files.
    pub maker: u64,
    /// Counts the flushes of that run.
    pub number: u64,
    /// Rows of entries up to this one may be missing.
    pub after: u64,
    /// All rows of the entries after `after`, up to this one, are included.
    pub through: u64,
    /// The last entry of which any row is included.
    pub last: u64,
    pub files: Vec<ShippedBytes>,
}

/// Describes one file of the payload: its inclusive time range, and its size.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShippedBytes {
    pub min: i64,
    pub max: i64,
    pub rows: u64,
    pub bytes: u64,
}

impl SeqIndex {
    /// Notes that the journal has reached `seq` after applying `entry`.
    pub fn note(&mut self, entry: u64, seq: u64) {
        self.0.push_back(EntryEnd { entry, seq });
        if self.0.len() > MAX_PAIRS {
            let mut keep = false;
            self.0.retain(|_| {
                keep = !keep;
                keep
            });
        }
    }

    /// The first entry after which everything has a later seq.
    fn entry_rounded_up(&self, seq: u64) -> Option<u64> {
        let position = self.0.partition_point(|end| end.seq < seq);
        Some(self.0.get(position)?.entry)
    }

    /// The last entry up to which everything has a seq up to this one.
    fn entry_rounded_down(&self, seq: u64) -> Option<u64> {
        let position = self.0.partition_point(|end| end.seq <= seq).checked_sub(1)?;
        Some(self.0[position].entry)
    }

    /// A seq that covers everything up to an entry, and maybe more.
    fn seq_rounded_up(&self, entry: u64) -> Option<u64> {
        let position = self.0.partition_point(|end| end.entry < entry);
        Some(self.0.get(position)?.seq)
    }

    /// A seq that covers nothing after an entry.
    fn seq_rounded_down(&self, entry: u64) -> Option<u64> {
        let position = self.0.partition_point(|end| end.entry <= entry).checked_sub(1)?;
        Some(self.0[position].seq)
    }

    /// Describes files in terms of log indexes; `None` if those of their rows are unknown.
    fn shipment(&self, maker: u64, packed: &Packed) -> Option<Shipment> {
        // A flush may end within the entry that is being applied, which has no pair yet.
        let next_entry = self.0.back()?.entry + 1;
        let describe =
            |&PackedFile { min, max, rows, bytes, .. }: &_| ShippedBytes { min, max, rows, bytes };
        Some(Shipment {
            maker,
            number: packed.number,
            after: self.entry_rounded_up(packed.after)?,
            through: self.entry_rounded_down(packed.last)?,
            last: self.entry_rounded_up(packed.last).unwrap_or(next_entry),
            files: packed.files.iter().map(describe).collect(),
        })
    }
}

/// Ships every file that this recorder writes while it is the leader.
pub async fn ship(recorder: Arc<Recorder>, store: Arc<Store>) {
    let (queue, mut flushed) = mpsc::channel::<Packed>(MAX_QUEUED_FLUSHES);
    store.on_flush(Some(Arc::new(move |packed| drop(queue.try_send(packed)))));
    drop(store);

    while let Some(packed) = flushed.recv().await {
        let bytes: u64 = packed.files.iter().map(|file| file.bytes).sum();
        if !recorder.is_leader() || bytes > MAX_SHIPMENT_BYTES {
            continue;
        }
        let Some(shipment) = recorder.shipping.shipment(&packed) else { continue };
        let Ok(body) = block_in_place(|| read_files(packed.files)) else { continue };
        send_to_followers(&recorder, &shipment, &body).await;
    }
}

fn read_files(files: Vec<PackedFile>) -> std::io::Result<Chunks> {
    let mut body = Chunks::default();
    for file in files {
        body.put(file.read()?.file.into());
    }
    Ok(body)
}

async fn send_to_followers(recorder: &Recorder, shipment: &Shipment, body: &Chunks) {
    let mut calls = JoinSet::new();
    for peer in recorder.other_members() {
        let request = Request::ShipFiles(Box::new(shipment.clone()));
        let body = body.clone();
        calls.spawn(async move {
            let taken = peer.call(request, body).await;
            tracing::debug!(address = peer.address, ?taken, "files for another recorder");
        });
    }
    while calls.join_next().await.is_some() {}
}

/// Which files a recorder has shipped and received.
#[derive(Debug)]
pub struct FileShipping {
    seq_index: Arc<Mutex<SeqIndex>>,
    /// A random id of this recorder's current run.
    run_id: u64,
    /// The last shipment that was offered to the store, if the store accepted it.
    last_accepted: Mutex<Option<ShipmentId>>,
}

#[derive(Debug, PartialEq, Eq)]
struct ShipmentId {
    maker: u64,
    number: u64,
}

impl FileShipping {
    pub fn new(seq_index: Arc<Mutex<SeqIndex>>) -> Self {
        Self { seq_index, run_id: random_id(), last_accepted: Mutex::default() }
    }

    fn shipment(&self, packed: &Packed) -> Option<Shipment> {
        self.seq_index.lock().shipment(self.run_id, packed)
    }

    /// Accepts the leader's files if they match the rows in memory, and returns whether they did.
    pub async fn accept(
        &self,
        recorder: &Recorder,
        store: &Store,
        shipment: Shipment,
        body: Bytes,
    ) -> Result<bool, ShipmentError> {
        // IMPORTANT: apply first. An entry applied afterwards could delete rows that the files have
        // from later entries.
        if recorder.wait_applied(shipment.last, APPLY_TIMEOUT).await.is_none() {
            return Ok(false);
        }
        // The files would repeat rows of that volume outside it, or add later ones to it. Its copies
        // could then no longer be compared.
        let entries = shipment.after..=shipment.last.max(shipment.after);
        if recorder.volumes.placement.read().volumes.range(entries).next().is_some() {
            return Ok(false);
        }
        let Some((after, through)) = self.local_seqs(&shipment) else { return Ok(false) };

        let files = split_files(&shipment.files, body)?;
        let is_accepted =
            block_in_place(|| store.install_shipped_files(Some(after), through, files))?;

        let id = ShipmentId { maker: shipment.maker, number: shipment.number };
        *self.last_accepted.lock() = is_accepted.then_some(id);
        Ok(is_accepted)
    }

    /// Translates `after` and `through` of a shipment into seqs of this recorder's journal.
    fn local_seqs(&self, shipment: &Shipment) -> Option<(u64, u64)> {
        let &Shipment { maker, number, after, through, .. } = shipment;
        let seq_index = self.seq_index.lock();
        let has_previous = number > 0
            && *self.last_accepted.lock() == Some(ShipmentId { maker, number: number - 1 });
        // All that a shipment lacks was in the previous one, so together they have no gap.
        let after = if has_previous { 0 } else { seq_index.seq_rounded_up(after)? };
        Some((after, seq_index.seq_rounded_down(through)?))
    }
}

/// Cuts the payload of a shipment into its files.
fn split_files(
    descriptions: &[ShippedBytes],
    mut body: Bytes,
) -> Result<Vec<ShippedFile>, ShipmentError> {
    let mut files = Vec::with_capacity(descriptions.len());
    for &ShippedBytes { min, max, rows, bytes } in descriptions {
        if bytes > body.len() as u64 {
            return Err(ShipmentError::Truncated);
        }
        files.push(ShippedFile { min, max, rows, file: body.split_to(bytes as usize).into() });
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_end_where_entries_do_or_say_what_is_cut() {
        let mut seq_index = SeqIndex::default();
        assert_eq!(seq_index.entry_rounded_down(9), None);
        seq_index.0.extend([(1, 0), (2, 3), (3, 3)].map(|(entry, seq)| EntryEnd { entry, seq }));
        seq_index.note(5, 8);
        let packed = |after, last| Packed { number: 4, after, last, files: Vec::new() };
        let flushed = |after, last| {
            let shipment = seq_index.shipment(7, &packed(after, last)).unwrap();
            (shipment.after, shipment.through, shipment.last)
        };
        assert_eq!(flushed(0, 3), (1, 3, 2));
        // In the middle of the fifth entry, which the next files have the rest of.
        assert_eq!(flushed(0, 5), (1, 3, 5));
        assert_eq!(flushed(5, 8), (5, 5, 5));
        assert_eq!(flushed(3, 11), (2, 5, 6));
        assert_eq!(
            (seq_index.seq_rounded_up(4), seq_index.seq_rounded_down(4)),
            (Some(8), Some(3))
        );
        assert_eq!((seq_index.seq_rounded_up(6), seq_index.seq_rounded_down(0)), (None, None));
        (6..100_000).for_each(|entry| seq_index.note(entry, entry * 2));
        assert!(
            seq_index.0.len() <= MAX_PAIRS && seq_index.seq_rounded_down(50_000) <= Some(100_000)
        );
        assert!(seq_index.seq_rounded_up(50_000) >= Some(100_000));
    }
}
