//! Remote control of a replay: a command topic and a status topic.

use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawTopic, RawWriter, Reader, now_ns};
use tidewire_idl::{Encoding, TypeSupport};
use tidewire_qos::policy::{History, Reliability};
use tidewire_qos::{Duration as Span, Qos};
use tidewire_types::replay::{Action, Control, State, Status};

use crate::bridges::{Reach, create_writer};
use crate::controls::{Command, Controls};
use crate::error::ReplayError;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// An unchanged status is repeated at this interval.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// The status topic that belongs to a command topic.
pub(crate) fn status_topic(topic: &str) -> String {
    format!("{topic}/status")
}

pub(crate) struct Remote {
    reader: Reader<Control>,
    writer: RawWriter,
    polled: Instant,
    reported: Option<(Instant, Status)>,
}

impl Remote {
    pub(crate) fn new(
        participant: &Participant,
        topic: &str,
        reach: Reach,
    ) -> Result<Self, ReplayError> {
        let reader = participant
            .reader(topic, &Qos::reliable())
            .map_err(|source| ReplayError::Reader { topic: topic.to_owned(), source })?;
        let topic = status_topic(topic);
        // The replay never blocks on a status reader.
        let reliability = Reliability::Reliable { max_blocking_time: Span::ZERO };
        let qos = Qos { reliability, history: History::KeepLast(1), ..Qos::event() };
        let raw = RawTopic::new(&topic, Status::TYPE_NAME, Status::KEYED);
        let local_point = (reach == Reach::Local).then_some("");
        let ty = Status::descriptor();
        let writer = create_writer(participant, &raw, Some(&ty), &qos, local_point);
        let writer = writer.map_err(|source| ReplayError::Writer { topic, source })?;
        Ok(Self { reader, writer, polled: Instant::now(), reported: None })
    }

    /// Forwards the commands that have arrived.
    pub(crate) fn listen(&mut self, now: Instant, controls: &Controls) {
        if now < self.polled + POLL_INTERVAL {
            return;
        }
        self.polled = now;
        // After an error the next poll continues.
        loop {
            match self.reader.take() {
                Ok(Some(sample)) => controls.send(command(&sample.data)),
                Ok(None) => return,
                Err(error) => return tracing::warn!(%error, "a command was not understood"),
            }
        }
    }

    /// Publishes the status if it has changed or is due.
    pub(crate) fn publish_status(&mut self, status: Status) {
        let now = Instant::now();
        let same =
            |reported: &Status| (reported.state, reported.rate) == (status.state, status.rate);
        if self
            .reported
            .as_ref()
            .is_some_and(|(then, reported)| now < *then + STATUS_INTERVAL && same(reported))
        {
            return;
        }
        let mut payload = Vec::new();
        status.encode(Encoding::XCDR1, &mut payload);
        if let Err(error) = self.writer.write(&payload, now_ns(), Some(status.key_hash())) {
            tracing::debug!(%error, "the replay's status was not delivered");
        }
        self.reported = Some((now, status));
    }

    /// Publishes the final status, and gives remote readers time to receive it.
    pub(crate) fn end(&mut self, status: Status) {
        self.publish_status(Status { state: State::Ended, ..status });
        self.writer.wait_for_acknowledgments(STATUS_INTERVAL);
    }
}

fn command(control: &Control) -> Command {
    match control.action {
        Action::Pause => Command::Pause,
        Action::Resume => Command::Resume,
        Action::Step => Command::Step(control.samples.max(1)),
        Action::Seek => Command::Seek(control.seconds),
        Action::Rate => Command::Rate(control.rate),
        Action::Stop => Command::Stop,
    }
}
