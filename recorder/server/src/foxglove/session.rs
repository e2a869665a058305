//! One Foxglove client's session: what live mode and playback mode have in common.
//!
//! The server *advertises* each topic as a numbered *channel*, to which the client may subscribe. A
//! *latched* topic, such as a map, is one whose last samples stay valid for late subscribers. A
//! session runs on a blocking thread, and two queues connect it to its WebSocket.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use axum::extract::ws::Message as Frame;
use tidewire_files::EarlierDefinition;
use tidewire_idl::{InstanceState, Sample, SampleInfo};
use tidewire_qos::names::ROS_GRAPH;
use tidewire_store::{Store, StoreError, StoreReader, TopicMeta};
use tokio::sync::mpsc::Sender;

use super::protocol::{self, ClientRequest, PlaybackControl, Subscription};
use super::{live, playback};
use crate::auth::Caller;

/// A latched topic with more samples is not searched for its last ones.
const MAX_LATCHED_SAMPLES: u64 = 100_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionMode {
    Live,
    Playback,
}

/// Why a session ends.
pub(super) enum SessionEnd {
    /// The connection is gone.
    Closed,
    Store(StoreError),
}

impl From<StoreError> for SessionEnd {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// A request of the client that the session's mode has to act on.
pub(super) enum SessionEvent {
    /// The subscriptions have changed. This holds the topics that were added.
    Subscriptions(Vec<Arc<TopicMeta>>),
    PlaybackControl(PlaybackControl),
}

pub(super) struct FoxgloveSession {
    caller: Caller,
    requests: Receiver<ClientRequest>,
    frames: Sender<Frame>,
    /// The advertised channels by the names of their topics.
    channels: BTreeMap<String, Channel>,
    next_channel_id: u32,
}

struct Channel {
    id: u32,
    meta: Arc<TopicMeta>,
    /// Converts samples that were written with an earlier definition of the topic's type.
    earlier_definition: Option<EarlierDefinition>,
    /// The id of the client's subscription, if it has one.
    subscription: Option<u32>,
}

/// Serves a client until it disconnects.
pub fn run(
    store: &Arc<Store>,
    sharded_topics: &[Arc<TopicMeta>],
    mode: SessionMode,
    caller: Caller,
    requests: Receiver<ClientRequest>,
    frames: Sender<Frame>,
) {
    let mut session =
        FoxgloveSession { caller, requests, frames, channels: BTreeMap::new(), next_channel_id: 1 };
    let ended = match mode {
        SessionMode::Live => live::run(store, sharded_topics, &mut session),
        SessionMode::Playback => playback::run(store, &mut session),
    };
    if let Err(SessionEnd::Store(error)) = ended {
        tracing::warn!(%error, "a Foxglove client cannot be served");
        let _ = session.warn("the recording cannot be read: see the server's log");
    }
}

/// Opens a snapshot of the recording.
pub(super) fn open_snapshot(store: &Store) -> Result<StoreReader, StoreError> {
    store.reader()
}

impl FoxgloveSession {
    pub fn send(&self, frame: Frame) -> Result<(), SessionEnd> {
        self.frames.blocking_send(frame).map_err(|_| SessionEnd::Closed)
    }

    /// Shows a warning to the client's user.
    pub fn warn(&self, message: &str) -> Result<(), SessionEnd> {
        self.send(protocol::warning(message))
    }

    /// Whether the client may see a topic, and can decode it.
    pub fn can_show(&self, meta: &TopicMeta) -> bool {
        meta.descriptor.is_some() && meta.name != ROS_GRAPH && self.caller.may_read(&meta.name)
    }

    /// Advertises the topics that are new or whose type has changed.
    pub fn advertise<'m>(
        &mut self,
        topics: impl IntoIterator<Item = &'m Arc<TopicMeta>>,
    ) -> Result<(), SessionEnd> {
        let mut new_channels = Vec::new();
        for meta in topics {
            if let Some(known) = self.channels.get_mut(&meta.name)
                && (Arc::ptr_eq(&known.meta, meta) || known.meta.descriptor == meta.descriptor)
            {
                // Live mode comes here for each sample. Next time, comparing the pointers is
                // enough.
                known.meta = meta.clone();
            } else if self.can_show(meta) {
                let id = self.add_channel(meta)?;
                new_channels.push(protocol::channel(id, meta));
            }
        }
        if !new_channels.is_empty() {
            self.send(protocol::advertise(&new_channels))?;
        }
        Ok(())
    }

    /// Gives a topic a new channel, and withdraws the one that it had. Returns the new id.
    fn add_channel(&mut self, meta: &Arc<TopicMeta>) -> Result<u32, SessionEnd> {
        let id = self.next_channel_id;
        self.next_channel_id += 1;
        let earlier_definition = meta.descriptor.as_ref().and_then(EarlierDefinition::of);
        let channel = Channel { id, meta: meta.clone(), earlier_definition, subscription: None };
        if let Some(replaced) = self.channels.insert(meta.name.clone(), channel) {
            self.send(protocol::unadvertise(replaced.id))?;
        }
        Ok(id)
    }

    pub fn subscribed(&self) -> Vec<Arc<TopicMeta>> {
        self.channels
            .values()
            .filter(|channel| channel.subscription.is_some())
            .map(|channel| channel.meta.clone())
            .collect()
    }

    /// Sends a sample, if the client has subscribed to its topic.
    pub fn deliver(&self, topic: &str, time: i64, sample: &Sample) -> Result<(), SessionEnd> {
        let Some(Channel { subscription: Some(id), earlier_definition, .. }) =
            self.channels.get(topic)
        else {
            return Ok(());
        };
        if sample.info.state != InstanceState::Alive {
            return Ok(());
        }
        // A topic's one schema is advertised before its first sample, so here the bytes have to
        // follow the definition.
        let upgraded =
            earlier_definition.as_ref().and_then(|earlier| earlier.upgrade(&sample.payload));
        self.send(protocol::message_data(*id, time, upgraded.as_deref().unwrap_or(&sample.payload)))
    }

    /// Sends the last samples that some topics have within `times`. Those of latched topics may
    /// also be older. Returns the topic and the metadata of each sample.
    pub fn deliver_latest(
        &self,
        reader: &StoreReader,
        topics: &[Arc<TopicMeta>],
        times: Range<i64>,
    ) -> Result<Vec<(String, SampleInfo)>, SessionEnd> {
        let mut sent = Vec::new();
        for summary in reader.topics() {
            let name = &summary.meta.name;
            if !topics.iter().any(|topic| topic.name == *name) {
                continue;
            }

            let is_latched = summary.meta.is_latched() && summary.samples <= MAX_LATCHED_SAMPLES;
            let start = if is_latched { None } else { Some(times.start) };
            for sample in reader.latest(&summary.meta, start, Some(times.end))? {
                self.deliver(name, reader.order().time(&sample.info), &sample)?;
                sent.push((name.clone(), sample.info));
            }
        }
        Ok(sent)
    }

    /// Handles the next request, if one arrives within the timeout.
    pub fn receive(&mut self, timeout: Duration) -> Result<Option<SessionEvent>, SessionEnd> {
        let request = match self.requests.recv_timeout(timeout) {
            Ok(request) => request,
            Err(RecvTimeoutError::Timeout) => return Ok(None),
            Err(RecvTimeoutError::Disconnected) => return Err(SessionEnd::Closed),
        };
        match request {
            ClientRequest::Subscribe { subscriptions } => {
                let added = self.subscribe(subscriptions)?;
                Ok(Some(SessionEvent::Subscriptions(added)))
            }
            ClientRequest::Unsubscribe { subscription_ids } => {
                for channel in self.channels.values_mut() {
                    channel.subscription.take_if(|id| subscription_ids.contains(id));
                }
                Ok(Some(SessionEvent::Subscriptions(Vec::new())))
            }
            ClientRequest::PlaybackControl(control) => {
                Ok(Some(SessionEvent::PlaybackControl(control)))
            }
            ClientRequest::Unsupported => {
                self.warn("this server supports only subscriptions and playback control")?;
                Ok(None)
            }
        }
    }

    /// Returns the topics of the subscriptions whose channels exist.
    fn subscribe(
        &mut self,
        subscriptions: Vec<Subscription>,
    ) -> Result<Vec<Arc<TopicMeta>>, SessionEnd> {
        let mut topics = Vec::new();
        for Subscription { id, channel_id } in subscriptions {
            match self.channels.values_mut().find(|channel| channel.id == channel_id) {
                Some(channel) => {
                    channel.subscription = Some(id);
                    topics.push(channel.meta.clone());
                }
                None => self.warn(&format!("there is no channel {channel_id}"))?,
            }
        }
        Ok(topics)
    }
}
