//! Samples that plain zenoh programs put ([`wire`](crate::wire)). They enter the log like those of
//! another site.
//!
//! A program speaks no link protocol, so it cannot be slowed down and repeats nothing that is lost.
//! Zenoh's callback queues each sample, and a thread checks it, drops it if it is a repeat, and
//! appends it to a feed that this bridge creates on the program's behalf.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use crossbeam_channel::{Receiver, select};
use tidewire_bus::now_ns;
use tidewire_idl::{Sample, SampleInfo};
use tidewire_qos::{Durability, History, Qos};
use zenoh::Wait;
use zenoh::sample::Locality;

use super::dedup::Deduplicator;
use crate::context::BridgeContext;
use crate::log::feed::Feed;
use crate::log::topic::{FeedMeta, FeedSource, Topic};
use crate::loss::Loss;
use crate::options::{MAX_SITE_BYTES, is_site_character};
use crate::wire::{Header, HeaderError, topic_of};
use crate::{Error, spawn, trim};

/// Zenoh's threads must not block, so samples beyond this are refused.
const MAX_QUEUED_SAMPLES: usize = 16_384;

/// The keys that are warned of are bounded, since any program on zenoh can make up names.
const MAX_WARNINGS: usize = 4096;

/// Subscribes to the samples of programs, until the bridge ends.
pub fn subscribe(context: &Arc<BridgeContext>, session: &zenoh::Session) -> Result<(), Error> {
    let (queue, samples) = crossbeam_channel::bounded(MAX_QUEUED_SAMPLES);
    let callback_context = context.clone();
    let enqueue = move |sample| {
        if queue.try_send(sample).is_err() {
            callback_context.refused.fetch_add(1, Ordering::Relaxed);
        }
    };
    let subscriber = session.declare_subscriber("tidewire/*/**").allowed_origin(Locality::Remote);
    subscriber.callback(enqueue).background().wait()?;

    let receiver = ProgramReceiver {
        context: context.clone(),
        feeds: HashMap::new(),
        seen: HashMap::new(),
        warned: HashSet::new(),
    };
    spawn("bridge-programs", move || receiver.run(&samples))?;
    Ok(())
}

/// What the samples of one feed have in common.
#[derive(PartialEq, Eq, Hash)]
struct ProgramFeedKey {
    site: String,
    topic: String,
    type_name: String,
    keyed: bool,
    reliable: bool,
    /// The depth of the history for late joiners, or 0 if the topic is VOLATILE.
    late: u32,
}

struct ProgramReceiver {
    context: Arc<BridgeContext>,
    feeds: HashMap<ProgramFeedKey, Arc<Feed>>,
    /// The samples that have come before, by topic.
    seen: HashMap<String, Deduplicator>,
    /// The zenoh keys that were warned of.
    warned: HashSet<String>,
}

impl ProgramReceiver {
    fn run(mut self, samples: &Receiver<zenoh::sample::Sample>) {
        while !self.context.has_ended() {
            let sample = select! {
                recv(samples) -> sample => sample.ok(),
                recv(self.context.ended) -> _ => None,
            };
            let Some(sample) = sample else { return };
            self.receive(&sample);
        }
    }

    fn receive(&mut self, put: &zenoh::sample::Sample) {
        let key = put.key_expr().as_str();
        let Some((site, topic)) = topic_of(key) else { return };
        let site = sanitize_site(site);
        if site == self.context.store.site || !self.context.routes.inwards().passes(&topic) {
            return;
        }

        let attachment = put.attachment().map(|bytes| bytes.to_bytes()).unwrap_or_default();
        let payload = Bytes::from(put.payload().to_bytes().into_owned());
        match Header::parse(&attachment) {
            Ok(header) => {
                if let Err(error) = self.append(site, topic, &header, payload) {
                    self.refuse(key, &error);
                }
            }
            // Another bridge tells an outdated one to upgrade.
            Err(HeaderError::Version(_)) if payload.is_empty() => {}
            Err(error) => self.refuse(key, &error),
        }
    }

    fn append(
        &mut self,
        site: String,
        topic: String,
        header: &Header,
        payload: Bytes,
    ) -> Result<(), Error> {
        let info = SampleInfo {
            source_time: header.source_time,
            reception_time: now_ns(),
            writer: header.writer(),
            sequence: header.sequence,
            key: header.key(),
            state: header.state(),
            point: site.as_str().into(),
        };
        let feed = self.feed(ProgramFeedKey {
            site,
            topic: topic.clone(),
            type_name: header.type_name.clone(),
            keyed: header.keyed,
            reliable: header.reliable,
            late: header.late,
        })?;

        if !trim::make_space(&self.context, &feed) {
            feed.count_dropped(1, Loss::NoBackPressure);
            return Ok(());
        }
        if !self.seen.entry(topic).or_default().is_new(header) {
            return Ok(());
        }
        feed.append_new(&mut vec![Sample { info, payload }])
    }

    /// The feed for such samples, which is created for the first one.
    fn feed(&mut self, key: ProgramFeedKey) -> Result<Arc<Feed>, Error> {
        if let Some(known) = self.feeds.get(&key) {
            return Ok(known.clone());
        }

        let mut qos = if key.reliable { Qos::reliable() } else { Qos::sensor_data() };
        if key.late > 0 {
            qos.durability = Durability::TransientLocal;
            qos.history = History::KeepLast(key.late);
        }
        let topic = Topic {
            name: key.topic.clone(),
            type_name: key.type_name.clone(),
            keyed: key.keyed,
            descriptor: None,
            qos,
        };
        let meta = FeedMeta::new(&key.site, topic, FeedSource::Program).begun_at(now_ns());
        let feed = self.context.store.open_feed(meta)?;
        self.feeds.insert(key, feed.clone());
        Ok(feed)
    }

    /// Counts a sample that cannot be used, and warns once for each key.
    fn refuse(&mut self, key: &str, why: &dyn std::fmt::Display) {
        self.context.refused.fetch_add(1, Ordering::Relaxed);
        if self.warned.len() < MAX_WARNINGS && self.warned.insert(key.to_owned()) {
            tracing::warn!("samples of the zenoh key {key:?} are refused: {why}");
        }
    }
}

/// Makes a name fit for a file. A program may call its site anything, but the name of a feed's
/// folder begins with it.
fn sanitize_site(name: &str) -> String {
    let plain =
        name.chars().map(|character| if is_site_character(character) { character } else { '_' });
    plain.take(MAX_SITE_BYTES).collect()
}
