//! Offers a service of ROS 2. The server has no thread: its owner polls [`Server::take`].
//!
//! A request can arrive before discovery has matched its client's reader, which would miss the
//! reply. So a reply is held until that reader is matched, for a few seconds at most.

use std::time::{Duration, Instant};

use tidewire_bus::{
    Guid, InstanceState, Participant, RawReader, RawWriter, Sample, SampleInfo, now_ns,
};
use tidewire_idl::{Encoding, Value};
use tidewire_qos::Qos;

use super::dialect::{Dialect, Header};
use super::{Service, ServiceError};

/// How long a reply waits for its client's reader to be discovered. Fast DDS repeats a lost
/// announcement within three seconds.
const MATCH_TIMEOUT: Duration = Duration::from_secs(4);

/// How long after its last reply a server that ends waits for the acknowledgment.
const ACK_TIMEOUT: Duration = Duration::from_secs(1);

const MATCH_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Who has sent a request, and which one.
pub(crate) struct Caller {
    request: SampleInfo,
    /// The header that the reply has to repeat, if the client's middleware uses one.
    header: Option<Header>,
    /// Whether the client has the revised definition of the service.
    pub is_revised: bool,
}

impl Caller {
    /// When the request arrived, in ns since the Unix epoch.
    pub fn reception_time(&self) -> i64 {
        self.request.reception_time
    }
}

struct UnsentReply {
    caller: Caller,
    response: Value,
    /// When the reply is sent even without a matched reader.
    deadline: Instant,
}

pub(crate) struct Server {
    service: Service,
    replies: RawWriter,
    requests: RawReader,
    unsent: Vec<UnsentReply>,
    last_sent: Option<Instant>,
    /// Whether a request of another type has been reported.
    has_warned: bool,
}

impl Server {
    pub fn new(participant: &Participant, service: Service) -> Result<Self, ServiceError> {
        let replies = participant.raw_writer(&service.reply_topic, &Qos::reliable())?;
        let requests = participant.raw_reader(&service.request_topic, &Qos::reliable())?;
        Ok(Self {
            service,
            replies,
            requests,
            unsent: Vec::new(),
            last_sent: None,
            has_warned: false,
        })
    }

    pub fn writer(&self) -> Guid {
        self.replies.guid()
    }

    pub fn reader(&self) -> Guid {
        self.requests.guid()
    }

    /// The next request. One that does not have exactly the service's type is not answered, since
    /// it may ask for something else.
    pub fn take(&mut self) -> Option<(Caller, Value)> {
        self.send_ready();
        while let Ok(Some(sample)) = self.requests.take() {
            if sample.info.state != InstanceState::Alive {
                continue;
            }
            if let Some(call) = self.decode(&sample) {
                return Some(call);
            }
            if !self.has_warned {
                self.has_warned = true;
                tracing::warn!(
                    "a request to {} is ignored: {} has another definition of {}",
                    self.service.name,
                    sample.info.point,
                    self.service.request_topic.type_name,
                );
            }
        }
        None
    }

    /// Sends the response at once, or in a later [`take`](Self::take) if the client cannot receive
    /// it yet.
    pub fn reply(&mut self, caller: Caller, response: Value) {
        self.unsent.push(UnsentReply {
            caller,
            response,
            deadline: Instant::now() + MATCH_TIMEOUT,
        });
        self.send_ready();
    }

    fn decode(&self, sample: &Sample) -> Option<(Caller, Value)> {
        let (header, payload) = Dialect::of(&sample.info.writer).split(&sample.payload)?;
        let original = tidewire_idl::decode(&self.service.request, &payload);
        let is_revised = original.is_err();
        let request = match original {
            Ok(request) => request,
            Err(_) => {
                tidewire_idl::decode(&self.service.revision.as_ref()?.request, &payload).ok()?
            }
        };
        Some((Caller { request: sample.info.clone(), header, is_revised }, request))
    }

    /// Sends the replies whose client can receive them now, or whose deadline has passed.
    fn send_ready(&mut self) {
        for reply in std::mem::take(&mut self.unsent) {
            if !self.reaches(&reply.caller) && Instant::now() < reply.deadline {
                self.unsent.push(reply);
                continue;
            }
            if let Err(error) = self.send(&reply) {
                tracing::warn!(%error, "a reply of {} was not sent", self.service.name);
            }
            self.last_sent = Some(Instant::now());
        }
    }

    /// Whether the caller's reader is matched, since it gets nothing from before that. Discovery
    /// does not tell which reader of a participant is the caller's, so each of its clients must
    /// have one.
    fn reaches(&self, caller: &Caller) -> bool {
        let participant = caller.request.writer.prefix();
        let count = |endpoints: Vec<Guid>| {
            endpoints.iter().filter(|guid| guid.prefix() == participant).count()
        };
        let reply_readers = count(self.replies.matched_subscriptions());
        let request_writers = count(self.requests.matched_publications());
        reply_readers >= request_writers.max(1)
    }

    fn send(&self, reply: &UnsentReply) -> Result<(), ServiceError> {
        let ty = match &self.service.revision {
            Some(revision) if reply.caller.is_revised => &revision.response,
            _ => &self.service.response,
        };
        let payload = tidewire_idl::encode(ty, &reply.response, Encoding::XCDR1)?;
        match reply.caller.header {
            Some(header) => self.replies.write(&header.insert_into(&payload), now_ns(), None)?,
            None => self.replies.write_reply(&payload, &reply.caller.request)?,
        }
        Ok(())
    }
}

impl Drop for Server {
    /// A call that ends the program still gets its reply.
    fn drop(&mut self) {
        while !self.unsent.is_empty() {
            std::thread::sleep(MATCH_POLL_INTERVAL);
            self.send_ready();
        }

        if let Some(last_sent) = self.last_sent
            && let Some(timeout) = ACK_TIMEOUT.checked_sub(last_sent.elapsed())
        {
            self.replies.wait_for_acknowledgments(timeout);
        }
    }
}
