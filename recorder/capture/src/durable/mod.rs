//! The recorder as durability service (DDS 1.4, 2.2.3.4 and 2.2.3.5): late joiners get the samples
//! that writers of TRANSIENT and PERSISTENT topics have left, the latter even after a restart of
//! the service.
//!
//! `cache` holds the samples of one topic, `restore` reads PERSISTENT topics from the recording,
//! and `serve` is the thread that serves readers. This file has the recorder's handle to that
//! thread.

mod cache;
mod restore;
mod serve;

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;

use parking_lot::Mutex;
use tidewire_bus::{DurabilityService, Participant};
use tidewire_idl::Sample;
use tidewire_qos::{Profile, Qos};
use tidewire_store::StoreReader;

use crate::error::CaptureError;
use crate::options::DurableOptions;
use crate::stats::DurableStats;

/// A sample of a durable topic, passed from the recorder to the service.
struct DurableSample {
    topic: Arc<DurableTopic>,
    sample: Sample,
    /// Whether a writer has sent it again, and it was in the recording already.
    is_repeated: bool,
}

/// A topic with a writer that offers TRANSIENT or PERSISTENT.
pub(crate) struct DurableTopic {
    pub name: String,
    pub type_name: String,
    /// Whether the instance of every sample is known.
    pub knows_instances: bool,
    /// The QoS of the first such writer. It stands in for that of writers that are gone before the
    /// service has discovered them.
    pub offered: Arc<Qos>,
}

/// The running service; it stops when this is dropped.
pub(crate) struct DurabilityThread {
    sender: Option<Sender<DurableSample>>,
    thread: Option<JoinHandle<()>>,
    stats: Arc<Mutex<DurableStats>>,
}

impl DurabilityThread {
    /// Starts serving what `recording` holds and what is fed from now on.
    pub fn start(
        participant: &Participant,
        recording: StoreReader,
        options: DurableOptions,
        profile: Option<Profile>,
    ) -> Result<Self, CaptureError> {
        // The service is announced first, so that readers that join while the recording is read
        // wait for it.
        let service = DurabilityService::new(participant).map_err(CaptureError::Durable)?;

        let (sender, receiver) = channel();
        let stats = Arc::new(Mutex::new(DurableStats::default()));
        let worker = serve::DurabilityWorker::new(
            participant.clone(),
            service,
            options,
            profile,
            stats.clone(),
        );
        let thread = std::thread::Builder::new()
            .name("tidewire-durable".into())
            .spawn(move || worker.run(&recording, &receiver))
            .map_err(CaptureError::Thread)?;
        Ok(Self { sender: Some(sender), thread: Some(thread), stats })
    }

    /// Returns the handle through which the recorder passes on the samples of a topic.
    pub fn feed_for(&self, topic: Arc<DurableTopic>) -> TopicFeed<'_> {
        TopicFeed { service: self, topic }
    }

    pub fn stats(&self) -> DurableStats {
        *self.stats.lock()
    }
}

impl Drop for DurabilityThread {
    fn drop(&mut self) {
        // The thread ends when its channel closes.
        self.sender = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the durability service panicked");
        }
    }
}

/// Passes the samples of one topic to the service.
pub(crate) struct TopicFeed<'a> {
    service: &'a DurabilityThread,
    topic: Arc<DurableTopic>,
}

impl TopicFeed<'_> {
    /// Passes on a sample that has just been recorded.
    pub fn send_new(&self, sample: Sample) {
        self.send(DurableSample { topic: self.topic.clone(), sample, is_repeated: false });
    }

    /// Passes on a sample that the recording had already, and that its writer has sent again.
    pub fn send_repeated(&self, sample: Sample) {
        self.send(DurableSample { topic: self.topic.clone(), sample, is_repeated: true });
    }

    fn send(&self, sample: DurableSample) {
        if let Some(sender) = &self.service.sender {
            // The thread outlives the sender, unless it has panicked. That is logged when it is
            // joined.
            let _ = sender.send(sample);
        }
    }
}
