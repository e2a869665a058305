//! Reads volumes that this recorder does not store from its peers.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_store::volumes::{Item, ReadAt, RemoteFile, RemoteFiles};

use super::serve::is_from_tier;
use crate::proposer::Proposer;
use crate::rpc::{Request, Response};

const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// The peer may have to download an object first.
const TIER_FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a peer that failed is tried last.
const SUSPECT_PERIOD: Duration = Duration::from_secs(10);

/// Bytes that are fetched at once: readers mostly read adjacent blocks.
const PAGE_BYTES: u64 = 512 << 10;

/// Cached pages, of all files together.
const MAX_CACHED_PAGES: usize = 128;

/// How long it is cached that no peer serves a volume.
const UNAVAILABLE_PERIOD: Duration = Duration::from_secs(2);

static NEXT_FILE_ID: AtomicU64 = AtomicU64::new(0);

/// Cached lists and pages of remote files.
#[derive(Debug, Default)]
pub struct RemoteCache {
    known: Mutex<HashMap<u64, Slot>>,
    /// By file and page number, the most recently used last.
    pages: Mutex<VecDeque<((u64, u64), Bytes)>>,
    /// Why no peer serves a volume.
    refused: Mutex<HashMap<u64, (Instant, Unavailable)>>,
    /// When a peer last failed.
    suspects: Mutex<HashMap<String, Instant>>,
    /// The highest applied index that any serving peer has reported.
    pub(super) seen: AtomicU64,
    /// Files that could not be read any more.
    pub lost: AtomicU64,
}

/// Why no peer serves a volume.
#[derive(Clone, Debug)]
pub struct Unavailable {
    pub why: String,
    /// All peers have responded that they do not have it.
    pub is_certain: bool,
}

/// Concurrent requests for a volume wait on this lock for the first one.
type Slot = Arc<Mutex<Option<Listing>>>;

#[derive(Clone, Debug)]
struct Listing {
    loans: RemoteFiles,
    /// The last entry that changed existing rows when it was listed.
    changed: u64,
    /// What [`RemoteCache::lost`] was then.
    lost: u64,
}

impl Proposer {
    /// The files of a volume, from this recorder's tier or from a peer.
    pub fn remote_files(self: &Arc<Self>, volume: u64) -> Result<RemoteFiles, String> {
        match self.tier().filter(|tier| tier.holds(volume)) {
            Some(tier) => tier.borrow(volume),
            None => self.peer_files(volume).map_err(|unavailable| unavailable.why),
        }
    }

    /// The files of a volume on a peer. The list is cached until its rows change.
    pub fn peer_files(self: &Arc<Self>, volume: u64) -> Result<RemoteFiles, Unavailable> {
        let remote = &self.remote;
        let known = remote.known.lock().entry(volume).or_default().clone();
        let mut known = known.lock();
        let changed = self.volumes.changed.load(Ordering::Acquire);
        let lost = remote.lost.load(Ordering::Acquire);
        if let Some(known) = &*known
            && (known.changed, known.lost) == (changed, lost)
        {
            return Ok(known.loans.clone());
        }
        // Otherwise each query would wait for the same timeouts.
        let refused = remote.refused.lock().get(&volume).cloned();
        if let Some((_, why)) = refused.filter(|(since, _)| since.elapsed() < UNAVAILABLE_PERIOD) {
            return Err(why);
        }
        // IMPORTANT: the peer must have applied what this recorder has, and what other peers have served before.
        let applied_index = (*self.applied_index.borrow()).max(changed);
        let applied_index = applied_index.max(remote.seen.load(Ordering::Acquire));
        let mut silent = Vec::new();
        for address in self.candidates(volume) {
            let listed =
                self.call_blocking(&address, Request::ListVolume { volume, applied_index });
            match listed.map(|(response, _)| response) {
                Ok(Response::VolumeFiles { items: Some(items), applied_index }) => {
                    remote.seen.fetch_max(applied_index, Ordering::AcqRel);
                    let loan = |item: Item| {
                        let Item { number, bytes, .. } = item;
                        let path = format!("{address}/volume {volume}/{number}").into();
                        let (proposer, address) = (Arc::downgrade(self), address.clone());
                        let id = NEXT_FILE_ID.fetch_add(1, Ordering::Relaxed);
                        let file = PeerFile { proposer, address, volume, number, bytes, id };
                        RemoteFile { item, path, file: Arc::new(file) }
                    };
                    let loans: RemoteFiles = Arc::new(items.into_iter().map(loan).collect());
                    *known = Some(Listing { loans: loans.clone(), changed, lost });
                    return Ok(loans);
                }
                Ok(Response::VolumeFiles { items: None, .. }) => {}
                other => {
                    remote.suspects.lock().insert(address.clone(), Instant::now());
                    silent.push(format!("{address}: {}", Response::error_text(other)));
                }
            }
        }
        let why = match silent.is_empty() {
            true => format!(
                "no other recorder has volume {volume}. Start the recorder that had it; if it is lost: tidewire cluster give-up {volume}"
            ),
            false => format!("{}; start it, or retry", silent.join(", ")),
        };
        let unavailable = Unavailable { why, is_certain: silent.is_empty() };
        remote.refused.lock().insert(volume, (Instant::now(), unavailable.clone()));
        Err(unavailable)
    }

    /// The peers that may have a volume: its replicas first, in an order that differs between recorders.
    fn candidates(&self, volume: u64) -> Vec<String> {
        let known = self.membership();
        let placement = self.volumes.placement.read();
        let mut suspects = self.remote.suspects.lock();
        suspects.retain(|_, since| since.elapsed() < SUSPECT_PERIOD);
        let others = known.nodes().filter(|(id, _)| **id != self.node_id);
        let keyed = |(id, node): (&u64, &openraft::BasicNode)| {
            let rank = id.wrapping_mul(volume | 1).wrapping_add(self.node_id) % 1009;
            (
                suspects.contains_key(&node.addr),
                !placement.keeps(volume, *id),
                rank,
                node.addr.clone(),
            )
        };
        let mut others: Vec<_> = others.map(keyed).collect();
        others.sort();
        others.into_iter().map(|(.., address)| address).collect()
    }

    /// A blocking RPC, from outside the runtime.
    pub fn call_blocking(
        self: &Arc<Self>,
        to: &str,
        call: Request,
    ) -> io::Result<(Response, Bytes)> {
        let peer = self.peer(to);
        let max_wait = match call {
            Request::Read { file, .. } if is_from_tier(file) => TIER_FETCH_TIMEOUT,
            _ => FETCH_TIMEOUT,
        };
        let response = self.wait(|_| async move { peer.fetch(call, max_wait).await });
        response.ok_or(io::ErrorKind::NotConnected)?
    }
}

/// A file that another recorder has.
#[derive(Debug)]
struct PeerFile {
    proposer: Weak<Proposer>,
    address: String,
    volume: u64,
    number: u64,
    bytes: u64,
    /// Identifies its pages in the cache.
    id: u64,
}

impl PeerFile {
    fn page(&self, at: u64) -> io::Result<Bytes> {
        let proposer = self.proposer.upgrade().ok_or(io::ErrorKind::NotConnected)?;
        let (key, pages) = ((self.id, at), &proposer.remote.pages);
        {
            let mut pages = pages.lock();
            if let Some(known) = pages.iter().position(|(known, _)| *known == key)
                && let Some(page) = pages.remove(known)
            {
                pages.push_back(page.clone());
                return Ok(page.1);
            }
        }
        let offset = at * PAGE_BYTES;
        let bytes = self.fetch(&proposer, offset, PAGE_BYTES.min(self.bytes - offset))?;
        let mut pages = pages.lock();
        if pages.len() == MAX_CACHED_PAGES {
            pages.pop_front();
        }
        pages.push_back((key, bytes.clone()));
        Ok(bytes)
    }

    fn fetch(&self, proposer: &Arc<Proposer>, offset: u64, length: u64) -> io::Result<Bytes> {
        let Self { address, volume, number, .. } = self;
        let call = Request::Read { volume: *volume, file: *number, offset, length };
        let what = match proposer.call_blocking(address, call) {
            Ok((Response::Bytes, bytes)) if bytes.len() as u64 == length => return Ok(bytes),
            other => Response::error_text(other.map(|(response, _)| response)),
        };
        proposer.remote.suspects.lock().insert(address.clone(), Instant::now());
        proposer.remote.lost.fetch_add(1, Ordering::AcqRel);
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
            let from = (offset % PAGE_BYTES) as usize;
            let length = into.len().min(page.len() - from);
            let (own, rest) = into.split_at_mut(length);
            own.copy_from_slice(&page[from..from + length]);
            (into, offset) = (rest, offset + length as u64);
        }
        Ok(())
    }
}
