//! Opens each new topic once all expected readers are matched.
//!
//! A recorder creates its reader only after it has discovered a topic, and gets nothing that was written earlier.

use std::sync::Arc;
use std::thread::Scope;
use std::time::{Duration, Instant};

use tidewire_bus::TopicInfo;
use tidewire_qos::check;

use super::fields::Fields;
use super::{Port, Publisher};

/// How long a topic's first sample waits for the participants in `wait_for`.
const READER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for further readers after those have matched. Some discovered readers may be dead.
const MATCH_TIMEOUT: Duration = Duration::from_millis(500);
/// How long after the stop topics still wait for readers.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);
/// The poll period while topics are waiting.
const POLL_PERIOD: Duration = Duration::from_millis(5);
/// The longest sleep while none is.
const IDLE_PERIOD: Duration = Duration::from_millis(100);

struct Opening {
    port: Arc<Port>,
    begun: Instant,
    /// Since when all participants in `wait_for` have been reading it.
    complete: Option<Instant>,
}

/// All ports that write rows, and the last snapshot of the domain's topics.
#[derive(Default)]
struct Rows {
    ports: Vec<Arc<Port>>,
    topics: Vec<TopicInfo>,
    changes: Option<u64>,
}

impl Publisher<'_> {
    /// Opens new topics until `over`, with a shorter wait once `stopped`. Each topic's buffered
    /// samples are written on their own thread, so that a full reader blocks no other topic.
    pub fn open_topics<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        stopped: &'scope (dyn Fn() -> bool + Sync),
        over: &dyn Fn() -> bool,
    ) {
        let (mut opening, mut shutdown_deadline) = (Vec::new(), None);
        let mut rows = Rows::default();
        loop {
            // Check first, so that every port added until then is handled below.
            let ends = over();
            if stopped() {
                shutdown_deadline.get_or_insert_with(Instant::now);
            }
            let is_stopping =
                shutdown_deadline.is_some_and(|since| since.elapsed() >= SHUTDOWN_GRACE);
            let mut fresh = self.fresh.lock();
            if fresh.is_empty() && opening.is_empty() && !ends {
                self.added.wait_for(&mut fresh, IDLE_PERIOD);
            }
            let new = std::mem::take(&mut *fresh);
            drop(fresh);
            self.serve_fields(&mut rows, &new);
            let begin = |port| Opening { port, begun: Instant::now(), complete: None };
            opening.extend(new.into_iter().map(begin));
            opening.retain_mut(|opening| {
                let Port { writer, fields, .. } = &*opening.port;
                let matched = |fields: &Fields| fields.are_matched(&rows.topics, writer);
                let is_followed = writer.is_followed() && fields.as_ref().is_none_or(matched);
                // In this order, because `is_read` logs a warning each time it times out.
                let waits = !(is_stopping || is_followed && self.is_read(opening));
                if !waits {
                    let port = opening.port.clone();
                    scope.spawn(move || port.open(&self.budget, stopped));
                }
                waits
            });
            if !opening.is_empty() {
                std::thread::sleep(POLL_PERIOD);
            } else if ends {
                return;
            }
        }
    }

    /// Creates writers for the readers of single fields, including on the `new` ports.
    fn serve_fields(&self, rows: &mut Rows, new: &[Arc<Port>]) {
        rows.ports.extend(new.iter().filter(|port| port.fields.is_some()).cloned());
        // Read the count first, so that a concurrent change is found in the next round.
        let changes = Some(self.participant.changes());
        if rows.ports.is_empty() || rows.changes == changes && new.is_empty() {
            return;
        }
        (rows.changes, rows.topics) = (changes, self.participant.topics());
        for port in &rows.ports {
            let served = port
                .fields
                .as_ref()
                .map(|fields| fields.serve(self.participant, &rows.topics, &port.writer));
            if let Some(Err(error)) = served {
                let topic = port.writer.topic();
                tracing::warn!(topic, %error, "cannot create the writer of single fields");
            }
        }
    }

    /// Whether all participants in `wait_for` read the topic and all compatible readers are matched, or have timed out.
    fn is_read(&self, opening: &mut Opening) -> bool {
        if self.wait_for.is_empty() {
            return true;
        }
        let (writer, topics) = (&opening.port.writer, self.participant.topics());
        let readers = topics.iter().filter(|t| t.name == writer.topic()).flat_map(|t| &t.readers);
        let fitting: Vec<_> = readers.filter(|r| check(writer.qos(), &r.qos).is_empty()).collect();
        let is_missing = |who: &&String| !fitting.iter().any(|r| *r.participant_name == ***who);
        match self.wait_for.iter().find(is_missing) {
            None => {
                let since = opening.complete.get_or_insert_with(Instant::now);
                since.elapsed() >= MATCH_TIMEOUT || opening.port.matched_readers() >= fitting.len()
            }
            Some(missing) if opening.begun.elapsed() >= READER_TIMEOUT => {
                tracing::warn!(
                    topic = writer.topic(),
                    "`{missing}` does not read it after {READER_TIMEOUT:?}: written without it"
                );
                true
            }
            Some(_) => {
                opening.complete = None;
                false
            }
        }
    }
}
