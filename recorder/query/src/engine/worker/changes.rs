//! Sends the commits of this store to a subscriber in another replica group, each as a list of
//! [`FeedChange`]s. The other end is [`ClusterFeed`](crate::ClusterFeed).

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_store::{Feed, FeedEvent, TopicMeta};
use tidewire_table::{Run, wire};

use crate::source::shards::WorkerConnection;
use crate::source::shards::protocol::{ChangedSample, FeedChange, WorkerReply};

/// An empty list is sent after this time, to notice a subscriber that has left.
const HEARTBEAT: Duration = Duration::from_millis(500);

/// Returns when the subscriber has left, or the store or the worker has stopped.
pub(super) fn send(
    feed: &Feed,
    connection: &mut WorkerConnection,
    is_running: &dyn Fn() -> bool,
) -> io::Result<()> {
    let mut changes = Vec::new();
    let mut sent_topics = Vec::new();
    while is_running() {
        // The first list is empty, and tells the subscriber that it is connected.
        connection.send(&WorkerReply::Ok(std::mem::take(&mut changes)))?;

        let start = Instant::now();
        match feed.next(HEARTBEAT) {
            Some(commit) => {
                for event in commit.iter() {
                    encode(event, &mut sent_topics, &mut changes)?;
                }
            }
            // Only the feed of a closed store returns early without a commit.
            None if start.elapsed() < HEARTBEAT => break,
            None => {}
        }
        let lost = feed.take_lost();
        if lost > 0 {
            changes.push(FeedChange::Lost(lost));
        }
    }
    Ok(())
}

/// Appends the changes that stand for one event.
fn encode(
    event: &FeedEvent,
    sent_topics: &mut Vec<Arc<TopicMeta>>,
    changes: &mut Vec<FeedChange>,
) -> io::Result<()> {
    match event {
        FeedEvent::Rows(table, run) => {
            let mut bytes = Vec::new();
            wire::put(&mut bytes, &[(table.clone(), Run::clone(run))]);
            changes.push(FeedChange::Rows(bytes));
        }
        FeedEvent::Sample(meta, sample) => {
            let topic = announce_topic(meta, sent_topics, changes)?;
            let info = &sample.info;
            changes.push(FeedChange::Sample(ChangedSample {
                topic,
                source_time: info.source_time,
                reception_time: info.reception_time,
                writer: info.writer.0,
                sequence: info.sequence,
                key: info.key.0,
                state: info.state as u8,
                point: info.point.to_string(),
                payload: sample.payload.to_vec(),
            }));
        }
        // The protocol has no form for other events, so the subscriber learns only their count.
        other => changes.push(FeedChange::Lost(other.count())),
    }
    Ok(())
}

/// Returns the number by which samples refer to a topic. The description of a topic is sent once on
/// each connection, before its first sample.
fn announce_topic(
    meta: &Arc<TopicMeta>,
    sent_topics: &mut Vec<Arc<TopicMeta>>,
    changes: &mut Vec<FeedChange>,
) -> io::Result<usize> {
    if let Some(number) = sent_topics.iter().position(|sent| Arc::ptr_eq(sent, meta)) {
        return Ok(number);
    }
    changes.push(FeedChange::Topic(serde_json::to_string(&**meta)?));
    sent_topics.push(meta.clone());
    Ok(sent_topics.len() - 1)
}
