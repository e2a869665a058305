//! Calls a service of ROS 2 that only answers a question.
//!
//! The client does not match replies to requests. It repeats its request, and lets the caller
//! recognise the answer by its content. A *dialect* is how the server's middleware frames both.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawReader, RawWriter, Sample, now_ns};
use tidewire_idl::{Encoding, Value};
use tidewire_qos::Qos;

use super::dialect::{Dialect, Header};
use super::{Service, ServiceError};

/// A response is lost if the server has not discovered our reader yet, so the request is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(crate) struct Client {
    service: Service,
    replies: RawReader,
    requests: RawWriter,
}

impl Client {
    pub fn new(participant: &Participant, service: Service) -> Result<Self, ServiceError> {
        let replies = participant.raw_reader(&service.reply_topic, &Qos::reliable())?;
        let requests = participant.raw_writer(&service.request_topic, &Qos::reliable())?;
        Ok(Self { service, replies, requests })
    }

    /// Repeats a request until `find_answer` finds the answer in a response, or until `gives_up`.
    /// So the call must have no effect. `find_answer` also gets the responses to other clients.
    pub fn ask<T>(
        &self,
        request: &serde_json::Value,
        find_answer: impl Fn(&Value) -> Option<T>,
        gives_up: impl Fn() -> bool,
    ) -> Result<Option<T>, ServiceError> {
        let request = Value::from_json(&self.service.request, request)?;
        let request = tidewire_idl::encode(&self.service.request, &request, Encoding::XCDR1)?;

        let mut next_send = Instant::now();
        let mut samples = Vec::new();
        while !gives_up() {
            if Instant::now() >= next_send
                && let Some(dialect) = self.dialect_of_server()
            {
                self.send(&request, dialect)?;
                next_send = Instant::now() + RETRY_INTERVAL;
            }

            self.replies.take_into(&mut samples, usize::MAX);
            let answer = samples.drain(..).find_map(|sample| find_answer(&self.decode(&sample)?));
            if answer.is_some() {
                return Ok(answer);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(None)
    }

    /// The dialect of a matched server; `None` until there is one. A server is a participant that
    /// reads requests and writes replies, which a recorder does not.
    fn dialect_of_server(&self) -> Option<Dialect> {
        let readers = self.requests.matched_subscriptions();
        let writers = self.replies.matched_publications();
        let server = writers
            .iter()
            .find(|writer| readers.iter().any(|reader| reader.prefix() == writer.prefix()));
        server.map(Dialect::of)
    }

    fn send(&self, request: &[u8], dialect: Dialect) -> Result<(), ServiceError> {
        let payload = match dialect {
            Dialect::Inline => request.to_vec(),
            Dialect::Header => self.next_header().insert_into(request),
        };
        Ok(self.requests.write(&payload, now_ns(), None)?)
    }

    /// The header needs a number that no other client has, for which it takes a hash of the GUID.
    fn next_header(&self) -> Header {
        let mut client = DefaultHasher::new();
        self.requests.guid().hash(&mut client);
        Header { client: client.finish(), sequence: self.requests.written() + 1 }
    }

    fn decode(&self, reply: &Sample) -> Option<Value> {
        let (_header, payload) = Dialect::of(&reply.info.writer).split(&reply.payload)?;
        tidewire_idl::decode(&self.service.response, &payload).ok()
    }
}
