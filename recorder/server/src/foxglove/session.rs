//! One client's session: its advertised channels and its subscriptions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use axum::extract::ws::Message as Frame;
use serde_json::json;
use tidewire_files::EarlierDefinition;
use tidewire_idl::{InstanceState, Sample, SampleInfo};
use tidewire_qos::names::ROS_GRAPH;
use tidewire_store::{Store, StoreError, StoreReader, TopicMeta};
use tokio::sync::mpsc::Sender;

use super::protocol::{self, Control, Request};
use super::{live, playback};
use crate::auth::Caller;

/// A latched topic with more samples is not searched for its last ones.
const MAX_LATCHED_SAMPLES: u64 = 100_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Live,
    Playback,
}

pub(super) enum End {
    Closed,
    Store(StoreError),
}

impl From<StoreError> for End {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// What a request has changed.
pub(super) enum Change {
    /// With the topics that are new.
    Subscriptions(Vec<Arc<TopicMeta>>),
    Control(Control),
}

pub(super) struct Session {
    caller: Caller,
    requests: Receiver<Request>,
    frames: Sender<Frame>,
    /// By topic name.
    channels: BTreeMap<String, Channel>,
    next_id: u32,
}

struct Channel {
    id: u32,
    meta: Arc<TopicMeta>,
    earlier: Option<EarlierDefinition>,
    subscription: Option<u32>,
}

/// Serves a client until it disconnects.
pub fn run(
    store: &Arc<Store>,
    sharded_topics: &[Arc<TopicMeta>],
    mode: Mode,
    caller: Caller,
    requests: Receiver<Request>,
    frames: Sender<Frame>,
) {
    let mut session = Session { caller, requests, frames, channels: BTreeMap::new(), next_id: 1 };
    let ended = match mode {
        Mode::Live => live::run(store, sharded_topics, &mut session),
        Mode::Playback => playback::run(store, &mut session),
    };
    if let Err(End::Store(error)) = ended {
        tracing::warn!(%error, "a Foxglove client cannot be served");
        let _ =
            session.send(protocol::warning("the recording cannot be read: see the server's log"));
    }
}

/// Opens a snapshot of the recording.
pub(super) fn open(store: &Store) -> Result<StoreReader, StoreError> {
    StoreReader::open_among(store.dir(), store.replicator())
}

impl Session {
    pub fn send(&self, frame: Frame) -> Result<(), End> {
        self.frames.blocking_send(frame).map_err(|_| End::Closed)
    }

    /// Whether the client may see a topic, and can decode it.
    pub fn shows(&self, meta: &TopicMeta) -> bool {
        meta.descriptor.is_some() && meta.name != ROS_GRAPH && self.caller.may_read(&meta.name)
    }

    /// Advertises the topics that are new or whose type has changed.
    pub fn advertise<'m>(
        &mut self,
        topics: impl IntoIterator<Item = &'m Arc<TopicMeta>>,
    ) -> Result<(), End> {
        let mut new = Vec::new();
        for meta in topics {
            let known = self.channels.get_mut(&meta.name);
            if let Some(known) = known
                .filter(|it| Arc::ptr_eq(&it.meta, meta) || it.meta.descriptor == meta.descriptor)
            {
                known.meta = meta.clone();
            } else if self.shows(meta) {
                let (id, schema) = (self.next_id, meta.schema());
                self.next_id += 1;
                new.push(json!({
                    "id": id, "topic": schema.topic, "encoding": "cdr",
                    "schemaName": schema.name, "schemaEncoding": schema.encoding, "schema": schema.text,
                }));
                let earlier = meta.descriptor.as_ref().and_then(EarlierDefinition::of);
                let channel = Channel { id, meta: meta.clone(), earlier, subscription: None };
                if let Some(old) = self.channels.insert(meta.name.clone(), channel) {
                    self.send(protocol::text(
                        &json!({"op": "unadvertise", "channelIds": [old.id]}),
                    ))?;
                }
            }
        }
        if new.is_empty() {
            Ok(())
        } else {
            self.send(protocol::text(&json!({"op": "advertise", "channels": new})))
        }
    }

    pub fn subscribed(&self) -> Vec<Arc<TopicMeta>> {
        self.channels
            .values()
            .filter(|it| it.subscription.is_some())
            .map(|it| it.meta.clone())
            .collect()
    }

    /// Sends a sample, if the client has subscribed to its topic.
    pub fn deliver(&self, topic: &str, time: i64, sample: &Sample) -> Result<(), End> {
        let Some(Channel { subscription: Some(id), earlier, .. }) = self.channels.get(topic) else {
            return Ok(());
        };
        if sample.info.state != InstanceState::Alive {
            return Ok(());
        }
        // A topic's one schema is advertised before its first sample, so here the bytes have to follow the definition.
        let upgraded = earlier.as_ref().and_then(|earlier| earlier.upgrade(&sample.payload));
        self.send(protocol::message(*id, time, upgraded.as_deref().unwrap_or(&sample.payload)))
    }

    /// Sends the last samples of some topics before `end`: of latched ones however old they are, of others from `recent` on.
    /// Returns the topic and the metadata of each.
    pub fn deliver_latest(
        &self,
        reader: &StoreReader,
        topics: &[Arc<TopicMeta>],
        (recent, end): (i64, i64),
    ) -> Result<Vec<(String, SampleInfo)>, End> {
        let mut sent = Vec::new();
        for summary in
            reader.topics().iter().filter(|it| topics.iter().any(|own| own.name == it.meta.name))
        {
            let is_latched = summary.meta.is_latched() && summary.samples <= MAX_LATCHED_SAMPLES;
            for sample in
                reader.latest(&summary.meta, Some(recent).filter(|_| !is_latched), Some(end))?
            {
                self.deliver(&summary.meta.name, reader.order().time(&sample.info), &sample)?;
                sent.push((summary.meta.name.clone(), sample.info));
            }
        }
        Ok(sent)
    }

    /// Handles the next request, if one arrives within the timeout.
    pub fn receive(&mut self, timeout: Duration) -> Result<Option<Change>, End> {
        let request = match self.requests.recv_timeout(timeout) {
            Err(RecvTimeoutError::Timeout) => return Ok(None),
            request => request.map_err(|_| End::Closed)?,
        };
        let mut new = Vec::new();
        match request {
            Request::Subscribe { subscriptions } => {
                for wanted in subscriptions {
                    match self.channels.values_mut().find(|it| it.id == wanted.channel_id) {
                        Some(channel) => {
                            channel.subscription = Some(wanted.id);
                            new.push(channel.meta.clone());
                        }
                        None => self.send(protocol::warning(&format!(
                            "there is no channel {}",
                            wanted.channel_id
                        )))?,
                    }
                }
            }
            Request::Unsubscribe { subscription_ids } => {
                for channel in self.channels.values_mut() {
                    channel.subscription.take_if(|id| subscription_ids.contains(id));
                }
            }
            Request::Control(control) => return Ok(Some(Change::Control(control))),
            Request::Unsupported => {
                return self
                    .send(protocol::warning(
                        "this server supports only subscriptions and playback control",
                    ))
                    .map(|()| None);
            }
        }
        Ok(Some(Change::Subscriptions(new)))
    }
}
