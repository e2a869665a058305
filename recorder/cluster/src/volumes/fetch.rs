//! Reads volumes that this recorder does not store from its peers.
//!
//! A peer first lists the files of a volume. Each becomes a [`PeerFile`], which the store reads
//! like a local one, and which fetches only the *pages* that are read. Lists and pages are cached.
//! Everything here blocks, so it runs outside the async runtime's tasks.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_memory::Share;
use tidewire_store::volumes::{Item, ReadAt, RemoteFile, RemoteFiles};

use super::serve::is_from_tier;
use crate::recorder::{APPLY_TIMEOUT, Recorder};
use crate::rpc::{Request, Response};

const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// The peer may have to download an object first.
const TIER_FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a peer that failed is tried last.
const SUSPECT_PERIOD: Duration = Duration::from_secs(10);

/// Bytes that are fetched at once: readers mostly read adjacent blocks.
const PAGE_BYTES: u64 = 512 << 10;

/// Cached pages, of all files together.
const CACHE_MEMORY: Share = Share::one_in(32).at_most(64 << 20);

/// How long it is cached that no peer serves a volume.
const UNAVAILABLE_PERIOD: Duration = Duration::from_secs(2);

/// Rows expire without an entry of the log, so a list is checked again after this long.
const LISTING_MAX_AGE: Duration = Duration::from_secs(10);

/// A prime, by which each recorder and volume get another order of peers.
const PEER_ORDER_MODULUS: u64 = 1009;

static NEXT_FILE_ID: AtomicU64 = AtomicU64::new(0);

/// Cached lists and pages of remote files.
#[derive(Debug, Default)]
pub struct RemoteCache {
    /// The list of each volume's files, by the volume's id.
    listings: Mutex<HashMap<u64, ListingSlot>>,
    /// The most recently used page is the last.
    pages: Mutex<VecDeque<(PageId, Bytes)>>,
    /// When and why no peer served a volume, by its id.
    unavailable: Mutex<HashMap<u64, (Instant, VolumeUnavailable)>>,
    /// When a peer last failed.
    suspects: Mutex<HashMap<String, Instant>>,
    /// The highest applied index that any serving peer has reported.
    highest_served_index: AtomicU64,
    /// Counts the reads of listed files that have failed. Each invalidates all listings.
    pub failed_reads: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PageId {
    file: u64,
    number: u64,
}

/// Why the files of a volume cannot be listed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum VolumeUnavailable {
    /// All peers have responded that they do not have it.
    #[error(
        "no other recorder has volume {volume}. Start the recorder that had it, and let it catch up; \
         if it is lost: tidewire cluster give-up {volume}"
    )]
    NoPeerHasIt { volume: u64 },
    /// Each failure names a peer that may have it.
    #[error("{}; start it, or retry", failures.join(", "))]
    PeersFailed { failures: Vec<String> },
    #[error("this recorder has yet to apply a correction that the volume has had; retry")]
    Lagging,
    /// It is in this recorder's tier, which has given this reason.
    #[error("{0}")]
    Tier(String),
}

/// Concurrent requests for a volume wait on this lock for the first one.
type ListingSlot = Arc<Mutex<Option<Listing>>>;

#[derive(Clone, Debug)]
struct Listing {
    files: RemoteFiles,
    /// The last entry that had changed existing rows when the files were listed.
    last_rewrite: u64,
    /// What [`RemoteCache::failed_reads`] was then.
    failed_reads: u64,
    checked_at: Instant,
}

impl Listing {
    fn has_same_files(&self, listed: &RemoteFiles) -> bool {
        let known = self.files.iter().map(|file| (&file.path, &file.item));
        known.eq(listed.iter().map(|file| (&file.path, &file.item)))
    }
}

impl RemoteCache {
    fn recent_unavailability(&self, volume: u64) -> Option<VolumeUnavailable> {
        let (since, error) = self.unavailable.lock().get(&volume).cloned()?;
        (since.elapsed() < UNAVAILABLE_PERIOD).then_some(error)
    }

    fn suspect(&self, address: &str) {
        self.suspects.lock().insert(address.to_owned(), Instant::now());
    }

    fn is_suspect(&self, address: &str) -> bool {
        self.suspects.lock().get(address).is_some_and(|since| since.elapsed() < SUSPECT_PERIOD)
    }

    /// Returns a cached page, and makes it the most recently used one.
    fn page(&self, id: PageId) -> Option<Bytes> {
        let mut pages = self.pages.lock();
        let position = pages.iter().position(|(cached, _)| *cached == id)?;
        let (_, bytes) = pages.remove(position)?;
        pages.push_back((id, bytes.clone()));
        Some(bytes)
    }

    fn add_page(&self, id: PageId, bytes: Bytes) {
        let mut pages = self.pages.lock();
        if pages.len() * PAGE_BYTES as usize >= CACHE_MEMORY.bytes() {
            pages.pop_front();
        }
        pages.push_back((id, bytes));
    }
}

impl Recorder {
    /// The files of a volume, from this recorder's tier or from a peer.
    pub fn remote_files(self: &Arc<Self>, volume: u64) -> Result<RemoteFiles, VolumeUnavailable> {
        match self.tier().filter(|tier| tier.holds(volume)) {
            Some(tier) => tier.borrow(volume).map_err(VolumeUnavailable::Tier),
            None => self.peer_files(volume),
        }
    }

    /// The files of a volume on a peer. The list is cached until its rows change.
    pub fn peer_files(self: &Arc<Self>, volume: u64) -> Result<RemoteFiles, VolumeUnavailable> {
        let cache = &self.remote_cache;
        let slot = cache.listings.lock().entry(volume).or_default().clone();
        let mut listing = slot.lock();

        let last_rewrite = self.volumes.last_rewrite.load(Ordering::Acquire);
        let failed_reads = cache.failed_reads.load(Ordering::Acquire);
        if let Some(listing) = &mut *listing
            && listing.last_rewrite == last_rewrite
            && listing.failed_reads == failed_reads
        {
            if listing.checked_at.elapsed() >= LISTING_MAX_AGE
                && self.has_responsive_replica(volume)
            {
                self.refresh_listing(volume, listing);
            }
            return Ok(listing.files.clone());
        }
        // Failures are cached too, or each query would wait for the same timeouts.
        if let Some(error) = cache.recent_unavailability(volume) {
            return Err(error);
        }

        match self.list_from_peers(volume) {
            Ok(files) => {
                let checked_at = Instant::now();
                *listing =
                    Some(Listing { files: files.clone(), last_rewrite, failed_reads, checked_at });
                Ok(files)
            }
            Err(VolumeUnavailable::Lagging) => {
                // A query is then repeated, on a snapshot that has the correction too.
                cache.failed_reads.fetch_add(1, Ordering::AcqRel);
                Err(VolumeUnavailable::Lagging)
            }
            Err(error) => {
                cache.unavailable.lock().insert(volume, (Instant::now(), error.clone()));
                Err(error)
            }
        }
    }

    /// Without one, a query would wait for the same timeouts once for each of its volumes.
    fn has_responsive_replica(&self, volume: u64) -> bool {
        let membership = self.membership();
        let placement = self.volumes.placement.read();
        let mut peers = membership.nodes().filter(|(id, _)| **id != self.node_id);
        peers.any(|(id, node)| {
            placement.keeps(volume, *id) && !self.remote_cache.is_suspect(&node.addr)
        })
    }

    /// Unchanged files stay, and with them their cached pages. So do all if no peer answers, since
    /// they have missed no deletion.
    fn refresh_listing(self: &Arc<Self>, volume: u64, listing: &mut Listing) {
        if let Ok(files) = self.list_from_peers(volume)
            && !listing.has_same_files(&files)
        {
            listing.files = files;
        }
        listing.checked_at = Instant::now();
    }

    /// Asks the peers in turn for a copy that fits this recorder's own rows: it has had every
    /// rewrite that they have had, and no later correction. Every copy of a peer comes through here.
    pub(super) fn list_from_peers(
        self: &Arc<Self>,
        volume: u64,
    ) -> Result<RemoteFiles, VolumeUnavailable> {
        let cache = &self.remote_cache;
        let own_index = *self.applied_index.borrow();
        let last_rewrite = self.volumes.last_rewrite.load(Ordering::Acquire);
        // Reads do not go back in time, so the peer also needs what other peers have served before.
        let highest_served = cache.highest_served_index.load(Ordering::Acquire);
        let required_index = own_index.max(last_rewrite).max(highest_served);

        let mut failures = Vec::new();
        for address in self.candidates(volume) {
            let request =
                Request::ListVolume { volume, applied_index: required_index, exactly: None };
            match self.call_blocking(&address, request).map(|(response, _)| response) {
                Ok(Response::VolumeFiles {
                    items: Some(items),
                    applied_index,
                    last_correction,
                }) => {
                    cache.highest_served_index.fetch_max(applied_index, Ordering::AcqRel);
                    self.refuse_later_correction(own_index, applied_index, last_correction)?;
                    let files =
                        items.into_iter().map(|item| self.peer_file(&address, volume, item));
                    return Ok(Arc::new(files.collect()));
                }
                Ok(Response::VolumeFiles { items: None, .. }) => {}
                other => {
                    cache.suspect(&address);
                    failures.push(format!("{address}: {}", Response::error_text(other)));
                }
            }
        }

        if failures.is_empty() {
            Err(VolumeUnavailable::NoPeerHasIt { volume })
        } else {
            Err(VolumeUnavailable::PeersFailed { failures })
        }
    }

    /// Fails if a peer's copy has had a correction after the entry `own_index`. It first waits a
    /// moment for this recorder to apply that, so that a retry can succeed.
    fn refuse_later_correction(
        self: &Arc<Self>,
        own_index: u64,
        peer_index: u64,
        last_correction: Option<u64>,
    ) -> Result<(), VolumeUnavailable> {
        let needed = last_correction.unwrap_or(peer_index);
        if needed <= own_index {
            return Ok(());
        }
        let applied = self
            .block_on(|recorder| async move { recorder.wait_applied(needed, APPLY_TIMEOUT).await });
        // An earlier release does not tell its last correction. Usually it has only had later writes.
        let fits = last_correction.is_none() && applied.flatten().is_some();
        if fits { Ok(()) } else { Err(VolumeUnavailable::Lagging) }
    }

    fn peer_file(self: &Arc<Self>, address: &str, volume: u64, item: Item) -> RemoteFile {
        let Item { number, bytes, .. } = item;
        let path = format!("{address}/volume {volume}/{number}").into();
        let file = PeerFile {
            recorder: Arc::downgrade(self),
            address: address.to_owned(),
            volume,
            number,
            bytes,
            id: NEXT_FILE_ID.fetch_add(1, Ordering::Relaxed),
        };
        RemoteFile { item, path, file: Arc::new(file) }
    }

    /// Returns the peers that may have a volume, in the order in which to ask them. Those that
    /// failed lately come last, and otherwise its replicas come first. The order differs between
    /// recorders, which spreads the load.
    fn candidates(&self, volume: u64) -> Vec<String> {
        let membership = self.membership();
        let placement = self.volumes.placement.read();
        let mut suspects = self.remote_cache.suspects.lock();
        suspects.retain(|_, since| since.elapsed() < SUSPECT_PERIOD);

        let mut peers: Vec<_> = membership.nodes().filter(|(id, _)| **id != self.node_id).collect();
        peers.sort_by_key(|&(id, node)| {
            let is_suspect = suspects.contains_key(&node.addr);
            let is_replica = placement.keeps(volume, *id);
            let rank = id.wrapping_mul(volume | 1).wrapping_add(self.node_id) % PEER_ORDER_MODULUS;
            (is_suspect, !is_replica, rank, &node.addr)
        });
        peers.into_iter().map(|(_, node)| node.addr.clone()).collect()
    }

    /// A blocking RPC, from outside the runtime.
    pub fn call_blocking(
        self: &Arc<Self>,
        address: &str,
        request: Request,
    ) -> io::Result<(Response, Bytes)> {
        let peer = self.peer(address);
        let max_wait = match request {
            Request::Read { file, .. } if is_from_tier(file) => TIER_FETCH_TIMEOUT,
            _ => FETCH_TIMEOUT,
        };
        let response = self.block_on(|_| async move { peer.fetch(request, max_wait).await });
        response.ok_or(io::ErrorKind::NotConnected)?
    }
}

/// A file that another recorder has.
#[derive(Debug)]
struct PeerFile {
    recorder: Weak<Recorder>,
    address: String,
    volume: u64,
    /// The number by which the peer has listed the file.
    number: u64,
    bytes: u64,
    /// Identifies its pages in the cache.
    id: u64,
}

impl PeerFile {
    fn page(&self, number: u64) -> io::Result<Bytes> {
        let recorder = self.recorder.upgrade().ok_or(io::ErrorKind::NotConnected)?;
        let id = PageId { file: self.id, number };
        if let Some(bytes) = recorder.remote_cache.page(id) {
            return Ok(bytes);
        }

        let offset = number * PAGE_BYTES;
        let bytes = self.fetch(&recorder, offset, PAGE_BYTES.min(self.bytes - offset))?;
        recorder.remote_cache.add_page(id, bytes.clone());
        Ok(bytes)
    }

    fn fetch(&self, recorder: &Arc<Recorder>, offset: u64, length: u64) -> io::Result<Bytes> {
        let Self { address, volume, number, bytes, .. } = self;
        let request =
            Request::Read { volume: *volume, file: *number, offset, length, size: Some(*bytes) };
        let what = match recorder.call_blocking(address, request) {
            Ok((Response::Bytes, bytes)) if bytes.len() as u64 == length => return Ok(bytes),
            other => Response::error_text(other.map(|(response, _)| response)),
        };

        // When the query is retried, it lists the volume again, and prefers another peer.
        recorder.remote_cache.suspect(address);
        recorder.remote_cache.failed_reads.fetch_add(1, Ordering::AcqRel);
        let what = format!("{address} has a replica but did not send it: {what}; retry");
        Err(io::Error::new(io::ErrorKind::NotConnected, what))
    }
}

impl ReadAt for PeerFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.bytes)
    }

    fn read_at(&self, mut into: &mut [u8], mut offset: u64) -> io::Result<()> {
        if offset.checked_add(into.len() as u64).is_none_or(|end| end > self.bytes) {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        while !into.is_empty() {
            let page = self.page(offset / PAGE_BYTES)?;
            let start = (offset % PAGE_BYTES) as usize;
            let length = into.len().min(page.len() - start);
            let (filled, rest) = into.split_at_mut(length);
            filled.copy_from_slice(&page[start..start + length]);
            into = rest;
            offset += length as u64;
        }
        Ok(())
    }
}
