//! Live mode of a Foxglove session: sends samples as they reach the disk.
//!
//! They come from the store's *feed* of commits. A *latched* topic, such as a map, may have been
//! written long before the client subscribes, so its last samples are read from a snapshot of the
//! recording.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tidewire_idl::{Guid, SampleInfo};
use tidewire_query::ClusterFeed;
use tidewire_store::{FeedEvent, Store, TopicMeta};

use super::protocol;
use super::session::{FoxgloveSession, SessionEnd, SessionEvent, open_snapshot};

/// How often the client's requests are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The newest latched sample that was sent from a snapshot, by topic and writer. The feed may still
/// hold that sample and older ones.
#[derive(Default)]
struct SentLatched(BTreeMap<String, HashMap<Guid, SampleInfo>>);

impl SentLatched {
    fn extend(&mut self, sent: Vec<(String, SampleInfo)>) {
        for (topic, info) in sent {
            self.0.entry(topic).or_default().insert(info.writer, info);
        }
    }

    /// Whether the client has this sample or a newer one of its writer.
    fn covers(&self, topic: &str, info: &SampleInfo) -> bool {
        let Some(sent) = self.0.get(topic).and_then(|writers| writers.get(&info.writer)) else {
            return false;
        };
        // The time counts too, because a writer that reuses a GUID starts its sequence numbers
        // again.
        info.sequence <= sent.sequence && info.reception_time <= sent.reception_time
    }
}

/// `sharded_topics` are the topics of all replica groups, if the cluster has several.
pub(super) fn run(
    store: &Arc<Store>,
    sharded_topics: &[Arc<TopicMeta>],
    session: &mut FoxgloveSession,
) -> Result<(), SessionEnd> {
    let feed = ClusterFeed::new(store);
    session.send(protocol::server_info(None))?;
    session.advertise(sharded_topics)?;

    let mut live = LiveSession {
        store,
        session,
        feed,
        known_topics: 0,
        sent_latched: SentLatched::default(),
        unavailable_groups: Vec::new(),
    };
    loop {
        live.advertise_new_topics()?;
        live.handle_requests()?;
        live.forward_next_commit()?;
        live.warn_of_gaps()?;
    }
}

struct LiveSession<'a> {
    store: &'a Store,
    session: &'a mut FoxgloveSession,
    feed: ClusterFeed,
    /// How many entries of the store's list of topics have been looked at.
    known_topics: usize,
    sent_latched: SentLatched,
    /// The client has been warned of these groups.
    unavailable_groups: Vec<String>,
}

impl LiveSession<'_> {
    /// Advertises topics even before their first sample, each with its latest type.
    fn advertise_new_topics(&mut self) -> Result<(), SessionEnd> {
        let new_topics = self.store.topics_from(self.known_topics);
        self.known_topics += new_topics.len();
        let shown = new_topics.iter().filter(|meta| self.session.can_show(meta));
        let latest_by_name: BTreeMap<_, _> = shown.map(|meta| (&meta.name, meta)).collect();
        self.session.advertise(latest_by_name.into_values())
    }

    fn handle_requests(&mut self) -> Result<(), SessionEnd> {
        while let Some(event) = self.session.receive(Duration::ZERO)? {
            if let SessionEvent::Subscriptions(topics) = event {
                self.send_latched(topics)?;
            }
        }
        Ok(())
    }

    fn send_latched(&mut self, mut topics: Vec<Arc<TopicMeta>>) -> Result<(), SessionEnd> {
        topics.retain(|meta| meta.is_latched());
        if topics.is_empty() {
            return Ok(());
        }
        if self.store.shards().is_some() {
            self.session
                .warn("earlier messages of latched topics come from this server's group only")?;
        }

        // The range is empty, since only latched samples are wanted, and those may lie before it.
        let snapshot = open_snapshot(self.store)?;
        let sent = self.session.deliver_latest(&snapshot, &topics, i64::MAX..i64::MAX)?;
        self.sent_latched.extend(sent);
        Ok(())
    }

    fn forward_next_commit(&mut self) -> Result<(), SessionEnd> {
        let Some(commit) = self.feed.next(POLL_INTERVAL) else { return Ok(()) };
        for event in commit.iter() {
            let FeedEvent::Sample(meta, sample) = event else { continue };
            self.session.advertise([meta])?;
            if !self.sent_latched.covers(&meta.name, &sample.info) {
                self.session.deliver(&meta.name, sample.info.reception_time, sample)?;
            }
        }
        Ok(())
    }

    fn warn_of_gaps(&mut self) -> Result<(), SessionEnd> {
        let unavailable = self.feed.missing();
        for group in unavailable.iter().filter(|group| !self.unavailable_groups.contains(group)) {
            let text =
                format!("group {group} of the cluster is unavailable: its messages are left out");
            self.session.warn(&text)?;
        }
        self.unavailable_groups = unavailable;

        if self.feed.take_lost() > 0 && !self.session.subscribed().is_empty() {
            self.session.warn("the connection is too slow: messages were left out")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tidewire_idl::{InstanceState, Sample, TypeRegistry};
    use tidewire_qos::{Durability, Qos};
    use tidewire_store::StoreOptions;

    use super::*;
    use crate::auth::Caller;
    use crate::foxglove::protocol::{ClientRequest, Subscription};
    use crate::foxglove::session::{self, SessionMode};

    #[test]
    fn a_latched_sample_in_both_snapshot_and_feed_is_sent_once() {
        let dir = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
        let writer = Guid([1; 16]);
        let mut types = TypeRegistry::new();
        types.add_str("t.idl", "struct T { octet number; };").unwrap();
        let descriptor = Some((*types.get("T").unwrap()).clone());
        let mut meta = TopicMeta { descriptor, ..TopicMeta::raw("map", "T") };
        meta.add_writer(writer, &Qos { durability: Durability::TransientLocal, ..Qos::reliable() });
        let topic = store.register_topic(&meta).unwrap();
        let append = |number: u8| {
            let info = SampleInfo {
                source_time: number.into(),
                reception_time: number.into(),
                writer,
                sequence: number.into(),
                key: Default::default(),
                state: InstanceState::Alive,
                point: "robot".into(),
            };
            store
                .append(topic, &Sample { info, payload: vec![0, 1, 0, 0, number].into() })
                .unwrap();
            store.sync().unwrap();
        };
        std::thread::scope(|scope| {
            let (requests, incoming) = std::sync::mpsc::channel();
            let (outgoing, mut frames) = tokio::sync::mpsc::channel(1);
            let store = &store;
            scope.spawn(move || {
                session::run(store, &[], SessionMode::Live, Caller::admin(), incoming, outgoing);
            });
            // The session has its feed once it sends the first frame, and blocks on the second.
            while frames.is_empty() {
                std::thread::yield_now();
            }
            append(1);
            append(2);
            let subscriptions = vec![Subscription { id: 7, channel_id: 1 }];
            requests.send(ClientRequest::Subscribe { subscriptions }).unwrap();
            for op in ["serverInfo", "advertise"] {
                assert!(frames.blocking_recv().unwrap().to_text().unwrap().contains(op));
            }
            let mut next = || *frames.blocking_recv().unwrap().into_data().last().unwrap();
            assert_eq!(next(), 2);
            append(3);
            assert_eq!(next(), 3);
        });
    }
}
