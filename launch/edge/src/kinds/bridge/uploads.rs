//! Connects a bridge with the snapshots of recordings.
//!
//! A snapshot is the stretch of samples that a recorder in snapshot mode has written on a trigger.
//! The bridge carries it to another site in opaque chunks, which `tidewire_capture` makes and
//! reads.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use serde_json::{Value, json};
use tidewire_bridge::{Failure, Inbox, Outbox, Status, TopicTest};
use tidewire_capture::upload::fleet::{self, Link, Robot};
use tidewire_capture::upload::requests::{self, Request};
use tidewire_capture::upload::{self, UploadLimits};
use tidewire_store::Store;

use crate::base::edition;

/// This file in the folder of the bridge's log says how far the snapshots are uploaded.
const PROGRESS_FILE: &str = "uploaded.json";

/// Supplies the snapshots of the recording that `upload_from` names.
pub struct SnapshotOutbox {
    recording: PathBuf,
    progress_file: PathBuf,
    limits: UploadLimits,
    requests: Vec<Request>,
    /// It is opened once the bridge has told which topics it wants.
    opened: Option<upload::Outbox>,
}

impl SnapshotOutbox {
    pub fn new(recording: PathBuf, log_dir: &Path, limits: UploadLimits) -> Self {
        let progress_file = log_dir.join(PROGRESS_FILE);
        Self { recording, progress_file, limits, requests: Vec::new(), opened: None }
    }
}

impl Outbox for SnapshotOutbox {
    fn next_chunk(&mut self, is_wanted: &TopicTest) -> Result<Option<Vec<u8>>, Failure> {
        let outbox = match &mut self.opened {
            Some(outbox) => outbox,
            unopened => {
                let tier = edition::current().tier_access(&self.recording)?;
                let is_wanted = is_wanted.clone();
                let is_wanted = Box::new(move |topic: &str| is_wanted(topic));
                let recording = self.recording.clone();
                let outbox = upload::Outbox::new(recording, self.progress_file.clone(), is_wanted);
                unopened.insert(outbox.with_tier(tier).with_limits(self.limits))
            }
        };
        outbox.set_requests(self.requests.clone());
        Ok(outbox.next_chunk()?)
    }

    fn set_requests(&mut self, requests: Vec<Value>) {
        let understood = requests.into_iter().filter_map(|json| serde_json::from_value(json).ok());
        self.requests = understood.collect();
    }

    fn is_perishable(&self) -> bool {
        self.opened.as_ref().is_some_and(upload::Outbox::is_of_ring)
    }

    fn confirm(&mut self) -> Result<(), Failure> {
        if let Some(outbox) = &mut self.opened {
            outbox.confirm()?;
        }
        Ok(())
    }
}

/// Adds the snapshots of other sites to the recording that `upload_to` names.
pub struct SnapshotInbox {
    pub recording: PathBuf,
    /// The open store, if the bridge itself writes the recording. Otherwise the recorder that
    /// writes it imports what is delivered.
    pub own_store: Option<Arc<Store>>,
}

impl Inbox for SnapshotInbox {
    fn store(
        &mut self,
        site: &str,
        chunk: &[u8],
        local_name: &dyn Fn(&str) -> String,
    ) -> Result<(), Failure> {
        upload::deliver(&self.recording, site, chunk, local_name)?;
        if let Some(store) = &self.own_store {
            upload::import(store)?;
        }
        Ok(())
    }

    fn requests(&mut self) -> Result<BTreeMap<String, Vec<Value>>, Failure> {
        let mut by_site: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        for request in requests::open(&self.recording)? {
            by_site.entry(request.site.clone()).or_default().push(json!(request));
        }
        Ok(by_site)
    }
}

/// Leaves the state of the other sites in the recording that `upload_to` names.
pub struct FleetReporter {
    recording: PathBuf,
    robots: Vec<Robot>,
    written_at: Option<Instant>,
}

impl FleetReporter {
    pub fn new(recording: PathBuf) -> Self {
        Self { recording, robots: Vec::new(), written_at: None }
    }

    pub fn update(&mut self, status: &Status) {
        let robots = status.sites.iter().map(|site| Robot {
            robot: site.site.clone(),
            link: if site.joined { Link::Up } else { Link::Down },
            last_contact_ns: site.heard,
            backlog: site.to_come,
            clock_offset_ms: site.clock_offset_ms,
            version: site.version.clone(),
            free_bytes: site.free_bytes,
            bytes_today: site.received_today,
            twins: site.twins as u64,
        });
        let robots: Vec<Robot> = robots.collect();
        let before = std::mem::replace(&mut self.robots, robots);

        let state = |robot: &Robot| (robot.link, robot.version.is_some());
        let has_news = !before.iter().map(state).eq(self.robots.iter().map(state));
        let is_due = self.written_at.is_none_or(|time| time.elapsed() >= fleet::WRITE_INTERVAL);
        if has_news || (is_due && !self.robots.is_empty()) {
            self.write();
        }
    }

    /// Says that nothing is known of the links any more.
    pub fn close(&mut self) {
        if !self.robots.is_empty() {
            self.robots.iter_mut().for_each(|robot| robot.link = Link::Unknown);
            self.write();
        }
    }

    /// Readers take an old file for that of a bridge that is not running, so a failure shows.
    fn write(&mut self) {
        match fleet::write(&self.recording, self.robots.clone()) {
            Ok(()) => self.written_at = Some(Instant::now()),
            Err(error) => tracing::debug!(%error, "the state of the fleet is not written"),
        }
    }
}
