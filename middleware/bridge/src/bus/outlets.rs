//! Starts and ends the outlets. An *outlet* is a thread that publishes one feed of another site on
//! this site's bus.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use tidewire_bus::TopicInfo;

use super::outlet::Outlet;
use super::{Bus, is_bridge};
use crate::context::BridgeContext;
use crate::signal::poll_until;
use crate::{Error, spawn};

pub struct Outlets {
    context: Arc<BridgeContext>,
    bus: Arc<Bus>,
    /// How many of the store's feeds were examined.
    known_feeds: usize,
    threads: Vec<JoinHandle<()>>,
}

impl Outlets {
    pub fn new(context: &Arc<BridgeContext>, bus: &Arc<Bus>) -> Self {
        Self { context: context.clone(), bus: bus.clone(), known_feeds: 0, threads: Vec::new() }
    }

    /// Starts an outlet for each new feed that is published here. Returns whether there are new
    /// feeds.
    pub fn start_new(&mut self) -> Result<bool, Error> {
        let known_before = self.known_feeds;
        for feed in self.context.store.feeds_from(self.known_feeds) {
            if self.context.consumes(&feed) {
                let position = self.context.position_of(&feed)?;
                // Uploads have a position, too, but it is the inbox that consumes them.
                if !feed.is_upload() {
                    let outlet = Outlet::new(&self.context, &self.bus, feed, position);
                    self.threads.push(spawn("bridge-write", || outlet.run())?);
                }
            }
            self.known_feeds += 1;
        }
        Ok(self.known_feeds > known_before)
    }

    /// Tells the feeds whether a program here reads them, which decides whether those on demand
    /// cross. Bridges do not count.
    pub fn note_readers(&self, topics: &[TopicInfo]) {
        let is_read = |topic: &&TopicInfo| {
            topic.readers.iter().any(|reader| !reader.own && !is_bridge(&reader.participant_name))
        };
        let read_topics: HashSet<&str> =
            topics.iter().filter(is_read).map(|topic| &*topic.name).collect();
        for feed in self.context.store.feeds() {
            feed.has_reader.store(read_topics.contains(&*feed.local_name), Ordering::Relaxed);
        }
    }

    /// Waits for the threads, after the bridge has ended. One that a reader blocks is abandoned.
    pub fn close(self, timeout: Duration) {
        poll_until(timeout, || self.threads.iter().all(JoinHandle::is_finished));
    }
}
