//! Samples that plain zenoh programs put ([`wire`](crate::wire)). They enter the log like those of another site.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use crossbeam_channel::Receiver;
use tidewire_bus::now_ns;
use tidewire_idl::{Sample, SampleInfo};
use tidewire_qos::{Durability, History, Qos};
use zenoh::Wait;
use zenoh::sample::Locality;

use super::dedup::Seen;
use crate::context::Context;
use crate::log::feed::Feed;
use crate::log::topic::{FeedMeta, FeedSource, Topic};
use crate::loss::Loss;
use crate::options::{MAX_SITE_BYTES, is_site_character};
use crate::wire::{Header, HeaderError, topic_of};
use crate::{Error, spawn, trim};

/// Zenoh's threads must not block, so samples beyond this are refused.
const MAX_QUEUED_SAMPLES: usize = 16_384;

/// Bounded, since any program on zenoh can make up names.
const MAX_WARNINGS: usize = 4096;

/// Subscribes to the samples of programs, until the bridge ends.
pub fn subscribe(context: &Arc<Context>, session: &zenoh::Session) -> Result<(), Error> {
    let (queue, samples) = crossbeam_channel::bounded(MAX_QUEUED_SAMPLES);
    let counts = context.clone();
    let enqueue = move |sample| {
        if queue.try_send(sample).is_err() {
            counts.refused.fetch_add(1, Ordering::Relaxed);
        }
    };
    let subscriber = session.declare_subscriber("tidewire/*/**").allowed_origin(Locality::Remote);
    subscriber.callback(enqueue).background().wait()?;
    let adapter = Adapter {
        context: context.clone(),
        feeds: HashMap::new(),
        seen: HashMap::new(),
        warned: HashSet::new(),
    };
    spawn("bridge-programs", move || adapter.run(&samples))?;
    Ok(())
}

/// What the samples of one feed have in common.
#[derive(PartialEq, Eq, Hash)]
struct FeedKey {
    site: String,
    topic: String,
    type_name: String,
    keyed: bool,
    reliable: bool,
    late: u32,
}

struct Adapter {
    context: Arc<Context>,
    feeds: HashMap<FeedKey, Arc<Feed>>,
    /// By topic.
    seen: HashMap<String, Seen>,
    /// The zenoh keys that were warned of.
    warned: HashSet<String>,
}

impl Adapter {
    fn run(mut self, samples: &Receiver<zenoh::sample::Sample>) {
        while !self.context.has_ended() {
            if let Ok(sample) = samples.recv_timeout(Duration::from_millis(100)) {
                self.take(&sample);
            }
        }
    }

    fn take(&mut self, put: &zenoh::sample::Sample) {
        let key = put.key_expr().as_str();
        let Some((site, topic)) = topic_of(key) else { return };
        let site = as_site(site);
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
        let feed = self.feed(FeedKey {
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
        feed.write(&mut vec![Sample { info, payload }])
    }

    fn feed(&mut self, key: FeedKey) -> Result<Arc<Feed>, Error> {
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
        let feed = self.context.store.feed(meta)?;
        self.feeds.insert(key, feed.clone());
        Ok(feed)
    }

    fn refuse(&mut self, key: &str, why: &dyn std::fmt::Display) {
        self.context.refused.fetch_add(1, Ordering::Relaxed);
        if self.warned.len() < MAX_WARNINGS && self.warned.insert(key.to_owned()) {
            tracing::warn!("samples of the zenoh key {key:?} are refused: {why}");
        }
    }
}

/// A program may call its site anything, but the name of a feed's folder begins with it.
fn as_site(name: &str) -> String {
    let plain = name.chars().map(|it| if is_site_character(it) { it } else { '_' });
    plain.take(MAX_SITE_BYTES).collect()
}
