//! The leader ships its files of rows to the followers.
//!
//! Sorting and compressing is most of the cost of storing rows. So followers wait for the leader's files, and take them in place of
//! the same rows in their memory. A follower that gets no matching files in time writes its own, with the same content.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_store::Store;
use tidewire_store::tables::{Packed, PackedFile, ShippedFile};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, block_in_place};

use crate::chunks::Chunks;
use crate::proposer::Proposer;
use crate::rpc::{Request, Response};

/// Larger shipments would occupy the network for longer than they save CPU time.
const MAX_SHIPMENT_BYTES: u64 = 64 << 20;

/// How long shipped files wait for a follower to apply their entries.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Beyond this, every other pair of a [`SeqIndex`] is dropped.
const MAX_PAIRS: usize = 1 << 16;

/// Where Raft entries end in this recording's journal: pairs of a log index and a seq, both ascending.
#[derive(Debug, Default)]
pub struct SeqIndex(VecDeque<(u64, u64)>);

/// The description of shipped files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shipment {
    /// The session of the leader that wrote them.
    pub maker: u64,
    /// Counts its shipments.
    pub number: u64,
    /// Rows of entries up to this one may be missing.
    pub after: u64,
    /// Rows of entries up to this one are included, except those.
    pub through: u64,
    /// The last entry of which any row is included.
    pub last: u64,
    pub files: Vec<ShippedBytes>,
}

/// One file, in the order of the payload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShippedBytes {
    pub min: i64,
    pub max: i64,
    pub rows: u64,
    pub bytes: u64,
}

impl SeqIndex {
    /// Everything up to an entry has a seq up to this one.
    pub fn note(&mut self, entry: u64, seq: u64) {
        self.0.push_back((entry, seq));
        if self.0.len() > MAX_PAIRS {
            let mut keep = false;
            self.0.retain(|_| {
                keep = !keep;
                keep
            });
        }
    }

    /// The first entry after which everything has a later seq.
    fn entry_behind(&self, seq: u64) -> Option<u64> {
        self.0.get(self.0.partition_point(|(_, own)| *own < seq)).map(|(entry, _)| *entry)
    }

    /// The last entry up to which everything has a seq up to this one.
    fn entry_within(&self, seq: u64) -> Option<u64> {
        let end = self.0.partition_point(|(_, own)| *own <= seq);
        end.checked_sub(1).map(|at| self.0[at].0)
    }

    /// A seq that covers everything up to an entry, and maybe more.
    fn seq_behind(&self, entry: u64) -> Option<u64> {
        self.0.get(self.0.partition_point(|(own, _)| *own < entry)).map(|(_, seq)| *seq)
    }

    /// A seq that covers nothing after an entry.
    fn seq_within(&self, entry: u64) -> Option<u64> {
        let end = self.0.partition_point(|(own, _)| *own <= entry);
        end.checked_sub(1).map(|at| self.0[at].1)
    }

    /// Describes files in terms of log indexes; `None` if those of their rows are unknown.
    fn shipment(&self, maker: u64, packed: &Packed) -> Option<Shipment> {
        let Packed { number, after, last, files } = packed;
        let through = self.entry_within(*last)?;
        let newest = self.0.back().map(|(entry, _)| entry + 1);
        let label =
            |&PackedFile { min, max, rows, bytes, .. }: &_| ShippedBytes { min, max, rows, bytes };
        let (after, last) = (self.entry_behind(*after)?, self.entry_behind(*last).or(newest)?);
        let files = files.iter().map(label).collect();
        Some(Shipment { maker, number: *number, after, through, last, files })
    }
}

/// Ships every file that this recorder writes while it is the leader.
pub async fn ship(proposer: Arc<Proposer>, store: Arc<Store>) {
    let (queue, mut flushed) = mpsc::channel::<Packed>(2);
    // If the channel is full, the followers write these files themselves.
    store.on_packed(Some(Arc::new(move |packed| drop(queue.try_send(packed)))));
    drop(store);
    while let Some(packed) = flushed.recv().await {
        let bytes: u64 = packed.files.iter().map(|file| file.bytes).sum();
        if !proposer.is_leader() || bytes > MAX_SHIPMENT_BYTES {
            continue;
        }
        let Some(shipment) = proposer.shipping.shipment(&packed) else { continue };
        let files = packed.files.into_iter().map(|file| file.read().map(|own| own.file.into()));
        let Ok(files) = block_in_place(|| files.collect::<std::io::Result<Vec<Bytes>>>()) else {
            continue;
        };
        let mut body = Chunks::default();
        files.into_iter().for_each(|file| body.put(file));
        let mut calls = JoinSet::new();
        for (address, peer) in proposer.others() {
            let (shipment, body) = (shipment.clone(), body.clone());
            calls.spawn(async move {
                let taken = peer.call(Request::ShipFiles(Box::new(shipment)), body).await;
                tracing::debug!(address, ?taken, "files for another recorder");
            });
        }
        while calls.join_next().await.is_some() {}
    }
}

/// Which files a recorder has shipped and received.
#[derive(Debug)]
pub struct FileShipping {
    seq_index: Arc<Mutex<SeqIndex>>,
    /// A random id of this recorder's current run.
    own: u64,
    /// The session and number of the last accepted shipment.
    taken: Mutex<Option<(u64, u64)>>,
}

impl FileShipping {
    pub fn new(seq_index: Arc<Mutex<SeqIndex>>) -> Self {
        Self { seq_index, own: rand::random::<u64>() >> 11, taken: Mutex::default() }
    }

    fn shipment(&self, packed: &Packed) -> Option<Shipment> {
        self.seq_index.lock().shipment(self.own, packed)
    }

    /// Accepts the leader's files if they match the rows in memory.
    pub async fn accept(
        &self,
        proposer: &Proposer,
        store: &Store,
        shipment: Shipment,
        mut body: Bytes,
    ) -> Result<Response, String> {
        let Shipment { maker, number, after, through, last, files } = shipment;
        // IMPORTANT: apply first. An entry applied afterwards could delete rows that the files have from later entries.
        let there = proposer.wait_applied(last, APPLY_TIMEOUT).await;
        let (after, through) = {
            let seq_index = self.seq_index.lock();
            // All that is missing was in the previous shipment.
            let follows = number > 0 && *self.taken.lock() == Some((maker, number - 1));
            let after = if follows { Some(0) } else { seq_index.seq_behind(after) };
            (after, seq_index.seq_within(through))
        };
        let (Some(_), Some(after), Some(through)) = (there, after, through) else {
            return Ok(Response::Shipped { taken: false });
        };
        let mut parcels = Vec::with_capacity(files.len());
        for ShippedBytes { min, max, rows, bytes } in files {
            let bytes = usize::try_from(bytes).ok().filter(|bytes| *bytes <= body.len());
            let file = body.split_to(bytes.ok_or("files were truncated in transit")?).into();
            parcels.push(ShippedFile { min, max, rows, file });
        }
        let taken = block_in_place(|| store.take_packed(Some(after), through, parcels));
        let taken = taken.map_err(|error| error.to_string())?;
        *self.taken.lock() = taken.then_some((maker, number));
        Ok(Response::Shipped { taken })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_end_where_entries_do_or_say_what_is_cut() {
        let mut seq_index = SeqIndex::default();
        assert_eq!(seq_index.entry_within(9), None);
        seq_index.0.extend([(1, 0), (2, 3), (3, 3)]);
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
        assert_eq!((seq_index.seq_behind(4), seq_index.seq_within(4)), (Some(8), Some(3)));
        assert_eq!((seq_index.seq_behind(6), seq_index.seq_within(0)), (None, None));
        (6..100_000).for_each(|entry| seq_index.note(entry, entry * 2));
        assert!(seq_index.0.len() <= MAX_PAIRS && seq_index.seq_within(50_000) <= Some(100_000));
        assert!(seq_index.seq_behind(50_000) >= Some(100_000));
    }
}
