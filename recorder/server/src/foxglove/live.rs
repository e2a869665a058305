//! Live mode: sends samples as they reach the disk.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tidewire_idl::{Guid, SampleInfo};
use tidewire_query::ClusterFeed;
use tidewire_store::{FeedEvent, Store, TopicMeta};

use super::protocol;
use super::session::{Change, End, Session, open};

/// How often the client's requests are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The newest latched sample that was sent from a snapshot, by topic and writer. The feed may still hold that sample and older ones.
#[derive(Default)]
struct Latched(BTreeMap<String, HashMap<Guid, SampleInfo>>);

impl Latched {
    fn extend(&mut self, sent: Vec<(String, SampleInfo)>) {
        for (topic, info) in sent {
            self.0.entry(topic).or_default().insert(info.writer, info);
        }
    }

    /// Compares the time too, because a writer that reuses a GUID starts its sequence numbers again.
    fn covers(&self, topic: &str, info: &SampleInfo) -> bool {
        self.0.get(topic).and_then(|writers| writers.get(&info.writer)).is_some_and(|sent| {
            info.sequence <= sent.sequence && info.reception_time <= sent.reception_time
        })
    }
}

/// `others` are the topics of all groups, if there are several.
pub(super) fn run(
    store: &Arc<Store>,
    others: &[Arc<TopicMeta>],
    session: &mut Session,
) -> Result<(), End> {
    let feed = ClusterFeed::new(store);
    session.send(protocol::server_info(None))?;
    session.advertise(others)?;
    let mut unavailable = Vec::new();
    let mut known = 0;
    let mut latched = Latched::default();
    loop {
        // A topic is listed before its first sample, with its latest type.
        let new = store.topics_from(known);
        known += new.len();
        let latest: BTreeMap<_, _> =
            new.iter().filter(|it| session.shows(it)).map(|it| (&it.name, it)).collect();
        session.advertise(latest.into_values())?;
        while let Some(change) = session.receive(Duration::ZERO)? {
            if let Change::Subscriptions(mut new) = change {
                new.retain(|meta| meta.is_latched());
                if !new.is_empty() {
                    if store.shards().is_some() {
                        let text =
                            "earlier messages of latched topics come from this server's group only";
                        session.send(protocol::warning(text))?;
                    }
                    latched.extend(session.deliver_latest(
                        &open(store)?,
                        &new,
                        (i64::MAX, i64::MAX),
                    )?);
                }
            }
        }
        for news in feed.next(POLL_INTERVAL).iter().flat_map(|news| news.iter()) {
            if let FeedEvent::Sample(meta, sample) = news {
                session.advertise([meta])?;
                if !latched.covers(&meta.name, &sample.info) {
                    session.deliver(&meta.name, sample.info.reception_time, sample)?;
                }
            }
        }
        let before = std::mem::replace(&mut unavailable, feed.missing());
        for group in unavailable.iter().filter(|group| !before.contains(group)) {
            let text =
                format!("group {group} of the cluster is unavailable: its messages are left out");
            session.send(protocol::warning(&text))?;
        }
        if feed.take_lost() > 0 && !session.subscribed().is_empty() {
            session
                .send(protocol::warning("the connection is too slow: messages were left out"))?;
        }
    }
}

#[cfg(test)]
mod tests {
    use tidewire_idl::{InstanceState, Sample, TypeRegistry};
    use tidewire_qos::{Durability, Qos};
    use tidewire_store::StoreOptions;

    use super::*;
    use crate::auth::Caller;
    use crate::foxglove::protocol::{Request, Subscription};
    use crate::foxglove::session::{self, Mode};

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
                session::run(store, &[], Mode::Live, Caller::admin(), incoming, outgoing);
            });
            // The session has its feed once it sends the first frame, and blocks on the second.
            while frames.is_empty() {
                std::thread::yield_now();
            }
            append(1);
            append(2);
            let subscriptions = vec![Subscription { id: 7, channel_id: 1 }];
            requests.send(Request::Subscribe { subscriptions }).unwrap();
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
