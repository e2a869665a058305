//! The thread that lets the samples of a new topic through once its expected readers are matched.
//!
//! A recorder creates its reader only after it has discovered a topic, and gets nothing that was
//! written earlier. So each *port* (a writer with a queue) starts closed. It waits for participants
//! that follow new topics, as recorders do, for readers of single fields, and for the participants
//! in the option `wait_for`.

use std::sync::Arc;
use std::thread::Scope;
use std::time::{Duration, Instant};

use tidewire_bus::TopicInfo;
use tidewire_qos::check;

use super::{Publisher, WriterPort};

/// How long a topic's first sample waits for the participants in `wait_for`.
const READER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for further readers after those have matched. Some discovered readers may be
/// dead.
const MATCH_TIMEOUT: Duration = Duration::from_millis(500);
/// How long after the stop topics still wait for readers.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);
/// The poll period while topics are waiting.
const POLL_PERIOD: Duration = Duration::from_millis(5);
/// The longest sleep while no topic is waiting.
const IDLE_PERIOD: Duration = Duration::from_millis(100);

/// A port that still waits for its readers.
struct ClosedPort {
    port: Arc<WriterPort>,
    waiting_since: Instant,
    /// The time since which all participants in `wait_for` have had a reader of its topic.
    all_discovered_since: Option<Instant>,
}

impl ClosedPort {
    fn new(port: Arc<WriterPort>) -> Self {
        Self { port, waiting_since: Instant::now(), all_discovered_since: None }
    }

    /// Whether the participants that follow new topics and the readers of fields are matched.
    fn are_followers_matched(&self, topics: &[TopicInfo]) -> bool {
        let WriterPort { writer, fields, .. } = &*self.port;
        writer.is_followed()
            && fields.as_ref().is_none_or(|fields| fields.are_readers_matched(topics, writer))
    }
}

/// All ports that write rows, open or not. A reader of their single fields may come at any time.
#[derive(Default)]
struct RowPorts {
    ports: Vec<Arc<WriterPort>>,
    /// The last snapshot of the domain's topics.
    topics: Vec<TopicInfo>,
    /// The participant's count of changes in discovery at that snapshot.
    discovery_changes: Option<u64>,
}

impl Publisher<'_> {
    /// Opens new ports until `has_input_ended` and all are open. Once `stopped`, they wait at most
    /// [`SHUTDOWN_GRACE`] longer.
    pub fn run_opener<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        stopped: &'scope (dyn Fn() -> bool + Sync),
        has_input_ended: &dyn Fn() -> bool,
    ) {
        let mut closed_ports = Vec::new();
        let mut row_ports = RowPorts::default();
        let mut stopped_at = None;
        loop {
            // This is read first, so that every port added until then is handled below.
            let is_ending = has_input_ended();
            if stopped() {
                stopped_at.get_or_insert_with(Instant::now);
            }
            let is_grace_over = stopped_at.is_some_and(|since| since.elapsed() >= SHUTDOWN_GRACE);

            let is_idle = closed_ports.is_empty() && !is_ending;
            let new_ports = self.take_new_ports(is_idle);
            self.update_field_writers(&mut row_ports, &new_ports);
            closed_ports.extend(new_ports.into_iter().map(ClosedPort::new));

            let ready_ports = closed_ports.extract_if(.., |closed| {
                let is_followed = closed.are_followers_matched(&row_ports.topics);
                // The last check logs a warning each time that it times out, so it must stay last.
                is_grace_over || (is_followed && self.are_named_readers_matched(closed))
            });
            for ClosedPort { port, .. } in ready_ports {
                // Each queue is written on its own thread, so that a full reader blocks no other
                // topic.
                scope.spawn(move || port.open(&self.queue_budget, stopped));
            }

            if !closed_ports.is_empty() {
                std::thread::sleep(POLL_PERIOD);
            } else if is_ending {
                return;
            }
        }
    }

    /// Returns the ports created since the last call. If `is_idle`, it waits a while for one.
    fn take_new_ports(&self, is_idle: bool) -> Vec<Arc<WriterPort>> {
        let mut new_ports = self.new_ports.lock();
        if new_ports.is_empty() && is_idle {
            self.port_added.wait_for(&mut new_ports, IDLE_PERIOD);
        }
        std::mem::take(&mut *new_ports)
    }

    /// Creates and drops the writers of single fields, as their readers come and go.
    fn update_field_writers(&self, row_ports: &mut RowPorts, new_ports: &[Arc<WriterPort>]) {
        row_ports.ports.extend(new_ports.iter().filter(|port| port.fields.is_some()).cloned());

        // The count is read before the topics, so that a concurrent change is found next time.
        let changes = Some(self.participant.changes());
        let is_unchanged = row_ports.discovery_changes == changes && new_ports.is_empty();
        if row_ports.ports.is_empty() || is_unchanged {
            return;
        }
        row_ports.discovery_changes = changes;
        row_ports.topics = self.participant.topics();

        for port in &row_ports.ports {
            let Some(fields) = &port.fields else { continue };
            if let Err(error) =
                fields.update_writer(self.participant, &row_ports.topics, &port.writer)
            {
                let topic = port.writer.topic();
                tracing::warn!(topic, %error, "cannot create the writer of single fields");
            }
        }
    }

    /// Whether all participants in `wait_for` read the topic and all compatible readers are
    /// matched. Each of the two conditions also counts as met after its timeout.
    fn are_named_readers_matched(&self, closed: &mut ClosedPort) -> bool {
        if self.wait_for.is_empty() {
            return true;
        }

        let writer = &closed.port.writer;
        let topics = self.participant.topics();
        let compatible_readers: Vec<_> = topics
            .iter()
            .filter(|topic| topic.name == writer.topic())
            .flat_map(|topic| &topic.readers)
            .filter(|reader| check(writer.qos(), &reader.qos).is_empty())
            .collect();
        let has_reader =
            |name: &str| compatible_readers.iter().any(|reader| *reader.participant_name == *name);

        match self.wait_for.iter().find(|name| !has_reader(name)) {
            None => {
                let since = closed.all_discovered_since.get_or_insert_with(Instant::now);
                since.elapsed() >= MATCH_TIMEOUT
                    || closed.port.matched_readers() >= compatible_readers.len()
            }
            Some(missing) if closed.waiting_since.elapsed() >= READER_TIMEOUT => {
                tracing::warn!(
                    topic = writer.topic(),
                    "`{missing}` does not read it after {READER_TIMEOUT:?}: written without it"
                );
                true
            }
            Some(_) => {
                closed.all_discovered_since = None;
                false
            }
        }
    }
}
