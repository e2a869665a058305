//! Lets other programs control a replay over the bus.
//!
//! They write `tidewire::replay::Control` to the topic that the option `control` names, and read
//! `tidewire::replay::Status` from `TOPIC/status`. Their commands join the same queue as those of
//! the replay's caller.

use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawTopic, RawWriter, Reader, now_ns};
use tidewire_idl::{Encoding, TypeSupport};
use tidewire_qos::Qos;
use tidewire_types::replay::{Action, Control, State, Status};

use crate::bridges::{Reach, create_writer};
use crate::controls::{Command, Controls};
use crate::error::ReplayError;
use crate::offers::latest_without_blocking;

/// The player asks for commands before every sample, but the reader is polled only this often.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// An unchanged status is repeated at this interval.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// The status topic that belongs to a command topic.
pub(crate) fn status_topic(topic: &str) -> String {
    format!("{topic}/status")
}

pub(crate) struct RemoteControl {
    reader: Reader<Control>,
    writer: RawWriter,
    polled_at: Instant,
    last_status: Option<PublishedStatus>,
}

struct PublishedStatus {
    status: Status,
    published_at: Instant,
}

impl PublishedStatus {
    /// Whether `status` need not be published yet. The position changes all the time, so only a new
    /// state or rate is news.
    fn is_current(&self, status: &Status, now: Instant) -> bool {
        now < self.published_at + STATUS_INTERVAL
            && self.status.state == status.state
            && self.status.rate == status.rate
    }
}

impl RemoteControl {
    pub(crate) fn new(
        participant: &Participant,
        topic: &str,
        reach: Reach,
    ) -> Result<Self, ReplayError> {
        let reader = participant
            .reader(topic, &Qos::reliable())
            .map_err(|source| ReplayError::Reader { topic: topic.to_owned(), source })?;

        let topic = status_topic(topic);
        let qos = latest_without_blocking(Qos::event());
        let raw = RawTopic::new(&topic, Status::TYPE_NAME, Status::KEYED);
        let ty = Status::descriptor();
        let writer = create_writer(participant, &raw, Some(&ty), &qos, reach.local_point())
            .map_err(|source| ReplayError::Writer { topic, source })?;
        Ok(Self { reader, writer, polled_at: Instant::now(), last_status: None })
    }

    /// Forwards the commands that have arrived.
    pub(crate) fn listen(&mut self, now: Instant, controls: &Controls) {
        if now < self.polled_at + POLL_INTERVAL {
            return;
        }
        self.polled_at = now;

        loop {
            match self.reader.take() {
                Ok(Some(sample)) => controls.send(to_command(&sample.data)),
                Ok(None) => return,
                Err(error) => {
                    // The next poll continues with the commands after this one.
                    tracing::warn!(%error, "a command was not understood");
                    return;
                }
            }
        }
    }

    /// Publishes the status if it has changed or is due.
    pub(crate) fn publish_status(&mut self, status: Status) {
        let now = Instant::now();
        if self.last_status.as_ref().is_some_and(|last| last.is_current(&status, now)) {
            return;
        }

        let mut payload = Vec::new();
        status.encode(Encoding::XCDR1, &mut payload);
        if let Err(error) = self.writer.write(&payload, now_ns(), Some(status.key_hash())) {
            tracing::debug!(%error, "the replay's status was not delivered");
        }
        self.last_status = Some(PublishedStatus { status, published_at: now });
    }

    /// Publishes the final status, and gives remote readers time to receive it.
    pub(crate) fn finish(&mut self, status: Status) {
        self.publish_status(Status { state: State::Ended, ..status });
        self.writer.wait_for_acknowledgments(STATUS_INTERVAL);
    }
}

fn to_command(control: &Control) -> Command {
    match control.action {
        Action::Pause => Command::Pause,
        Action::Resume => Command::Resume,
        Action::Step => Command::Step(control.samples.max(1)),
        Action::Seek => Command::Seek(control.seconds),
        Action::Rate => Command::Rate(control.rate),
        Action::Stop => Command::Stop,
    }
}
