//! Sends a store's feed to a subscriber in another group.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_store::{Feed, FeedEvent, TopicMeta};
use tidewire_table::{Run, wire};

use crate::source::shards::Connection;
use crate::source::shards::protocol::{Change, ChangedSample, Reply};

/// An empty list is sent after this time, to notice a subscriber that has left.
const HEARTBEAT: Duration = Duration::from_millis(500);

/// Returns when the subscriber has left, or the store or the worker has stopped.
pub(super) fn send(
    feed: &Feed,
    connection: &mut Connection,
    is_running: &dyn Fn() -> bool,
) -> io::Result<()> {
    let (mut changes, mut topics) = (Vec::new(), Vec::new());
    while is_running() {
        connection.send(&Reply::Ok(std::mem::take(&mut changes)))?;
        let start = Instant::now();
        match feed.next(HEARTBEAT) {
            Some(commit) => {
                commit.iter().try_for_each(|it| encode(it, &mut topics, &mut changes))?
            }
            None if start.elapsed() < HEARTBEAT => break,
            None => {}
        }
        changes.extend(Some(feed.take_lost()).filter(|lost| *lost > 0).map(Change::Lost));
    }
    Ok(())
}

/// `topics` are those that were sent.
fn encode(
    event: &FeedEvent,
    topics: &mut Vec<Arc<TopicMeta>>,
    changes: &mut Vec<Change>,
) -> io::Result<()> {
    match event {
        FeedEvent::Rows(table, run) => {
            let mut bytes = Vec::new();
            wire::put(&mut bytes, &[(table.clone(), Run::clone(run))]);
            changes.push(Change::Rows(bytes));
        }
        FeedEvent::Sample(meta, sample) => {
            let topic = topics.iter().position(|it| Arc::ptr_eq(it, meta)).unwrap_or(topics.len());
            if topic == topics.len() {
                changes.push(Change::Topic(serde_json::to_string(&**meta)?));
                topics.push(meta.clone());
            }
            let info = &sample.info;
            changes.push(Change::Sample(ChangedSample {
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
        other => changes.push(Change::Lost(other.count())),
    }
    Ok(())
}
