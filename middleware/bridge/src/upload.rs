//! Uploads in the background: chunks go from an [`Outbox`] at one site, through a feed of the
//! lowest priority, to an [`Inbox`] at another. The logs on disk make that resumable, and the
//! chunks reach no bus.
//!
//! What is uploaded are the snapshots of a recorder, without the topics that cross in full anyway.
//! A *chunk* is a piece of them, whose bytes the bridge does not interpret. Nor does it interpret the
//! *requests* for further ones, which go the other way, in the notes of the link.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tidewire_bus::now_ns;
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_qos::Qos;
use tidewire_qos::names::ROS_GRAPH;
use tidewire_text::duration::Backoff;

use crate::context::BridgeContext;
use crate::log::Cursor;
use crate::log::feed::Feed;
use crate::log::topic::{FeedMeta, FeedSource, UPLOADS};
use crate::loss::Loss;
use crate::{Error, Failure, Topic};

/// Chunks that may wait in the log for a site. The rest stay in the outbox, so that they are not on
/// the disk twice.
const MAX_UNSENT_CHUNKS: u64 = 8;

/// While the link is down, the log takes up to a quarter of its size of what the outbox could lose
/// meanwhile, and this much if it has no limit.
const MAX_RESCUED_BYTES: u64 = 1 << 30;

/// How often the inbox looks whether the recording has caught up.
const RECORDING_POLL: Duration = Duration::from_millis(50);

/// The pauses when there is nothing to do, or after errors.
const IDLE_PAUSES: Backoff =
    Backoff { initial: Duration::from_millis(250), max: Duration::from_secs(2) };

/// Uploads are never urgent, so they yield the CPU and the disk to other programs.
const NICENESS: i32 = 5;

/// Tells whether a local topic is worth uploading.
pub type TopicTest = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// What a site uploads.
pub trait Outbox: Send {
    /// The next chunk of the wanted topics, if there is one. It is the same until it is confirmed.
    ///
    /// # Errors
    /// It cannot be read now.
    fn next_chunk(&mut self, is_wanted: &TopicTest) -> Result<Option<Vec<u8>>, Failure>;

    /// Moves on to the next chunk, since the log has this one on disk.
    ///
    /// # Errors
    /// The progress cannot be saved. The chunk may then be sent twice.
    fn confirm(&mut self) -> Result<(), Failure>;

    /// Replaces what connected sites ask for: see [`Inbox::requests`].
    #[doc(hidden)]
    fn set_requests(&mut self, _requests: Vec<Value>) {}

    /// Whether the chunk that was returned last comes from a ring, which forgets it in time.
    #[doc(hidden)]
    fn is_perishable(&self) -> bool {
        false
    }
}

/// Where the uploads of other sites go.
pub trait Inbox: Send {
    /// Stores a chunk durably. Those of a site come in order, and may repeat. `local_name` is what
    /// that site's topics are called here.
    ///
    /// # Errors
    /// It cannot be stored now, and is passed again.
    fn store(
        &mut self,
        site: &str,
        chunk: &[u8],
        local_name: &dyn Fn(&str) -> String,
    ) -> Result<(), Failure>;

    /// What it asks of the outboxes of other sites, by site.
    ///
    /// # Errors
    /// They cannot be read now.
    #[doc(hidden)]
    fn requests(&mut self) -> Result<BTreeMap<String, Vec<Value>>, Failure> {
        Ok(BTreeMap::new())
    }
}

/// Moves chunks from the outbox into the log, until the bridge ends.
pub fn send(context: &Arc<BridgeContext>, outbox: &mut dyn Outbox) {
    let is_wanted: TopicTest = Arc::new({
        let context = context.clone();
        move |topic| topic != ROS_GRAPH && !arrives_live(&context, topic)
    });
    work_in_background(context, || {
        let outcome = send_chunk(context, outbox, &is_wanted);
        context.report("snapshots are not uploaded", outcome).unwrap_or(false)
    });
}

/// Repeats `round`, which returns whether it has done something, until the bridge ends.
fn work_in_background(context: &BridgeContext, mut round: impl FnMut() -> bool) {
    // On Linux this concerns the calling thread alone. The work is the same at any priority.
    let _ = rustix::process::nice(NICENESS);
    let mut idle_rounds: u32 = 0;
    while !context.has_ended() {
        if round() {
            idle_rounds = 0;
        } else {
            context.sleep(IDLE_PAUSES.delay(idle_rounds));
            idle_rounds = idle_rounds.saturating_add(1);
        }
    }
}

/// Whether the sites that take uploads get every sample of a topic anyway.
fn arrives_live(context: &BridgeContext, topic: &str) -> bool {
    let peers = context.store.peers.lock();
    let mut takers = peers.values().filter(|peer| peer.takes_uploads()).peekable();
    context.routes.is_sent_in_full(topic)
        && takers.peek().is_some()
        && takers.all(|peer| peer.takes_in_full(topic))
}

/// Appends the next chunk to the log, if one is due. Returns whether it did.
fn send_chunk(
    context: &BridgeContext,
    outbox: &mut dyn Outbox,
    is_wanted: &TopicTest,
) -> Result<bool, Failure> {
    let feed = own_feed(context)?;
    let Some(unsent) = unsent_chunks(context, &feed)? else { return Ok(false) };
    let links: Vec<_> = context.links.lock().values().cloned().collect();
    let is_away = !links.iter().any(|link| link.lock().is_joined);
    let is_ahead = unsent >= MAX_UNSENT_CHUNKS;
    if is_ahead && (!is_away || feed.log.size() >= max_rescued_bytes(context)) {
        return Ok(false);
    }

    // A site that is away may have cancelled its requests, so they wait for its return.
    let mut requests = Vec::new();
    for link in &links {
        let link = link.lock();
        if link.is_joined {
            requests.extend_from_slice(&link.its_requests);
        }
    }
    outbox.set_requests(requests);
    let Some(chunk) = outbox.next_chunk(is_wanted)? else { return Ok(false) };
    if is_ahead && !outbox.is_perishable() {
        return Ok(false);
    }
    tracing::debug!(bytes = chunk.len(), "a chunk of a snapshot is queued");
    feed.append_new(&mut vec![as_sample(chunk)])?;

    // IMPORTANT: the log is synced first. A confirmed chunk is never read again.
    feed.log.sync()?;
    feed.senders.raise();
    outbox.confirm()?;
    Ok(true)
}

fn max_rescued_bytes(context: &BridgeContext) -> u64 {
    context.store.options.max_size.map_or(MAX_RESCUED_BYTES, |bytes| bytes / 4)
}

/// The most chunks that a site lacks, or `None` if no site takes uploads yet. Fails if sites have
/// connected, but none takes them.
fn unsent_chunks(context: &BridgeContext, feed: &Feed) -> Result<Option<u64>, Failure> {
    let mut peers = context.store.peers.lock();
    let has_neighbour = peers.values().any(|peer| peer.has_connected());
    let takers = peers.values_mut().filter(|peer| peer.takes_uploads());
    let backlogs =
        takers.map(|peer| peer.delivered_mut(&feed.key).count_missing(feed.log.indexes()));

    match backlogs.max() {
        None if has_neighbour => {
            Err("no other site takes them: give its bridge --upload-to".into())
        }
        unsent => Ok(unsent),
    }
}

/// The feed of this site's uploads, which is created on first use.
fn own_feed(context: &BridgeContext) -> Result<Arc<Feed>, Error> {
    let store = &context.store;
    if let Some(known) = store.feeds_of(&store.site, UPLOADS).into_iter().next() {
        return Ok(known);
    }

    let topic = Topic {
        name: UPLOADS.to_owned(),
        type_name: "tidewire::Chunk".to_owned(),
        keyed: false,
        descriptor: None,
        qos: Qos::reliable(),
    };
    let meta = FeedMeta { in_order: true, ..FeedMeta::new(&store.site, topic, FeedSource::Disk) };
    store.open_feed(meta.begun_at(now_ns()))
}

fn as_sample(chunk: Vec<u8>) -> Sample {
    let now = now_ns();
    let info = SampleInfo {
        source_time: now,
        reception_time: now,
        writer: Guid::default(),
        sequence: 0,
        key: KeyHash::default(),
        state: InstanceState::Alive,
        point: "".into(),
    };
    Sample { info, payload: chunk.into() }
}

/// Moves the chunks of other sites from the log into the inbox, until the bridge ends.
pub fn receive(context: &BridgeContext, inbox: &mut dyn Inbox) {
    let mut cursors = HashMap::new();
    work_in_background(context, || {
        if let Some(requests) = context.report("requests are not passed on", inbox.requests()) {
            pass_on(context, requests);
        }
        let round = receive_chunks(context, inbox, &mut cursors);
        let activity = "uploaded snapshots cannot be stored, and wait in the log";
        context.report(activity, round).unwrap_or(false)
    });
}

/// Has the links tell their sites of requests that have changed.
fn pass_on(context: &BridgeContext, mut requests: BTreeMap<String, Vec<Value>>) {
    for (site, link) in context.links.lock().iter() {
        let requests = requests.remove(site).unwrap_or_default();
        let mut link = link.lock();
        if link.own_requests != requests {
            link.own_requests = requests;
            link.is_note_due = true;
            link.sender.raise();
        }
    }
}

/// Waits until the recording has the samples that have arrived so far, if they are handed over. A
/// chunk may repeat some of them, and only the later of the two is checked for that.
fn await_recording(context: &BridgeContext) {
    if context.consumers.handed_to.is_some() {
        let round = context.request_sync();
        while !context.is_synced(round) && !context.has_ended() {
            context.sleep(RECORDING_POLL);
        }
    }
}

/// Stores the chunks that have arrived. Returns whether there was any.
fn receive_chunks(
    context: &BridgeContext,
    inbox: &mut dyn Inbox,
    cursors: &mut HashMap<String, Cursor>,
) -> Result<bool, Failure> {
    let mut feeds = context.store.feeds();
    feeds.retain(|feed| feed.is_upload() && !feed.is_own);
    let mut arrived = Vec::new();
    for feed in feeds {
        let position = context.position_of(&feed)?;
        let end = feed.log.next_index();
        if position.index() < end {
            arrived.push((feed, position, end));
        }
    }
    if !arrived.is_empty() {
        await_recording(context);
    }

    let mut has_stored = false;
    for (feed, position, end) in arrived {
        let cursor = cursors.entry(feed.key.clone()).or_insert_with(|| Cursor::new(0));
        let site = feed.meta.origin();
        let local_name = |topic: &str| context.routes.local_name(site, topic);

        // After a failure the cursor is ahead of the position.
        cursor.seek(position.index());
        while cursor.index() < end && !context.has_ended() {
            // A limit of one byte reads one chunk.
            for stored in cursor.read(&feed.log, end, 1)? {
                inbox.store(site, &stored.entry.sample.payload, &local_name)?;
                has_stored = true;
            }
            feed.count_dropped(cursor.take_damaged(), Loss::Damaged);
            if cursor.index() <= position.index() {
                break;
            }
            position.advance_to(cursor.index())?;
        }
    }
    Ok(has_stored)
}
