//! Uploads in the background: chunks go from an [`Outbox`] at one site, through a feed of the
//! lowest priority, to an [`Inbox`] at another. The logs on disk make that resumable, and the
//! chunks reach no bus.
//!
//! What is uploaded are the snapshots of a recorder, without the topics that cross in full anyway.
//! A *chunk* is a piece of them, whose bytes the bridge does not interpret.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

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
    if !has_room_for_chunk(context, &feed)? {
        return Ok(false);
    }

    let Some(chunk) = outbox.next_chunk(is_wanted)? else { return Ok(false) };
    tracing::debug!(bytes = chunk.len(), "a chunk of a snapshot is queued");
    feed.append_new(&mut vec![as_sample(chunk)])?;

    // IMPORTANT: the log is synced first. A confirmed chunk is never read again.
    feed.log.sync()?;
    context.store.events.raise();
    outbox.confirm()?;
    Ok(true)
}

/// Whether some site takes uploads, and none of those lags by too many chunks. Fails if sites have
/// connected, but none takes them.
fn has_room_for_chunk(context: &BridgeContext, feed: &Feed) -> Result<bool, Failure> {
    let mut peers = context.store.peers.lock();
    let has_neighbour = peers.values().any(|peer| peer.has_connected());
    let takers = peers.values_mut().filter(|peer| peer.takes_uploads());
    let backlogs =
        takers.map(|peer| peer.delivered_mut(&feed.key).count_missing(feed.log.indexes()));

    match backlogs.max() {
        Some(unsent) => Ok(unsent < MAX_UNSENT_CHUNKS),
        None if has_neighbour => {
            Err("no other site takes them: give its bridge --upload-to".into())
        }
        None => Ok(false),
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
        let round = receive_chunks(context, inbox, &mut cursors);
        let activity = "uploaded snapshots cannot be stored, and wait in the log";
        context.report(activity, round).unwrap_or(false)
    });
}

/// Stores one chunk of each site. Returns whether there was any.
fn receive_chunks(
    context: &BridgeContext,
    inbox: &mut dyn Inbox,
    cursors: &mut HashMap<String, Cursor>,
) -> Result<bool, Failure> {
    let mut has_stored = false;
    for feed in context.store.feeds().iter().filter(|feed| feed.is_upload() && !feed.is_own) {
        let position = context.position_of(feed)?;
        let cursor = cursors.entry(feed.key.clone()).or_insert_with(|| Cursor::new(0));

        // After a failure the cursor is ahead of the position. A limit of one byte reads one chunk.
        cursor.seek(position.index());
        for stored in cursor.read(&feed.log, u64::MAX, 1)? {
            let site = feed.meta.origin();
            let local_name = |topic: &str| context.routes.local_name(site, topic);
            inbox.store(site, &stored.entry.sample.payload, &local_name)?;
            has_stored = true;
        }

        feed.count_dropped(cursor.take_damaged(), Loss::Damaged);
        if cursor.index() > position.index() {
            position.advance_to(cursor.index())?;
        }
    }
    Ok(has_stored)
}
