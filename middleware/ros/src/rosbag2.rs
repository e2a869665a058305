//! The services of rosbag2's recorder and player, as `rosbag2_interfaces` of Jazzy defines them.
//! `resume` also takes the request of Lyrical.
//!
//! They let the tools of ROS 2 control Tidewire's recorder and player. This module only translates:
//! its owner takes each [`Call`], carries it out, and replies.
//!
//! ```
//! use tidewire_bus::{Participant, testing};
//! use tidewire_ros::rosbag2::{Reply, Request, Services};
//!
//! let bus = Participant::builder().domain(testing::free_domain()).build()?;
//! let mut services = Services::of_player(&bus);
//! for call in services.take() {
//!     if call.request == Request::GetRate {
//!         services.reply(call, Reply::Rate(1.0));
//!     }
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use tidewire_bus::Participant;
use tidewire_idl::Value;

use crate::entities::NodeEntry;
use crate::service::{Caller, Server, Service, ServiceError};

/// What a client asks for.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Request {
    Pause,
    Resume,
    TogglePaused,
    IsPaused,
    Snapshot,
    GetRate,
    SetRate(f64),
    /// Go to this recorded time, in ns since the Unix epoch.
    Seek(i64),
    PlayNext,
    /// Play this many messages in a pause; 0 means all.
    Burst(u64),
    Stop,
}

/// The one member of a response.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Reply {
    Empty,
    /// `success` or `paused`.
    Bool(bool),
    Rate(f64),
    Count(u64),
}

/// A request that awaits its [reply](Services::reply).
pub struct Call {
    pub request: Request,
    /// The index of the server that has received the call.
    server: usize,
    caller: Caller,
}

/// One service. Its request and its response have one member each, which is called `value` here.
struct ServiceDefinition {
    name: &'static str,
    type_name: &'static str,
    /// The IDL type of the request's member.
    request: &'static str,
    /// The IDL type of the response's member.
    response: &'static str,
    /// Interprets the request's member.
    read: fn(&Value) -> Option<Request>,
}

/// ROS 2 gives a message without members one of this type.
const NOTHING: &str = "uint8";

/// From Lyrical on, a request to resume may name a time, and its response has a status.
const REVISED_RESUME: &str = "
    @final struct RevisedRequest { Time value; int32 resume_mode; string tracking_topic_name; };
    @final struct RevisedResponse { int32 return_code; string error_string; };";
const RETURN_CODE_SUCCESS: i32 = 0;
const RETURN_CODE_RESUME_FAILED: i32 = 3;

/// The recorder and the player both offer these.
static PAUSE_SERVICES: [ServiceDefinition; 4] = [
    ServiceDefinition {
        name: "pause",
        type_name: "Pause",
        request: NOTHING,
        response: NOTHING,
        read: |_| Some(Request::Pause),
    },
    ServiceDefinition {
        name: "resume",
        type_name: "Resume",
        request: NOTHING,
        response: NOTHING,
        read: |_| Some(Request::Resume),
    },
    ServiceDefinition {
        name: "toggle_paused",
        type_name: "TogglePaused",
        request: NOTHING,
        response: NOTHING,
        read: |_| Some(Request::TogglePaused),
    },
    ServiceDefinition {
        name: "is_paused",
        type_name: "IsPaused",
        request: NOTHING,
        response: "boolean",
        read: |_| Some(Request::IsPaused),
    },
];

static SNAPSHOT_SERVICE: ServiceDefinition = ServiceDefinition {
    name: "snapshot",
    type_name: "Snapshot",
    request: NOTHING,
    response: "boolean",
    read: |_| Some(Request::Snapshot),
};

/// Only the player offers these.
static PLAYBACK_SERVICES: [ServiceDefinition; 6] = [
    ServiceDefinition {
        name: "get_rate",
        type_name: "GetRate",
        request: NOTHING,
        response: "double",
        read: |_| Some(Request::GetRate),
    },
    ServiceDefinition {
        name: "set_rate",
        type_name: "SetRate",
        request: "double",
        response: "boolean",
        read: |rate| rate.as_f64().map(Request::SetRate),
    },
    ServiceDefinition {
        name: "seek",
        type_name: "Seek",
        request: "Time",
        response: "boolean",
        read: |time| read_time(time).map(Request::Seek),
    },
    ServiceDefinition {
        name: "play_next",
        type_name: "PlayNext",
        request: NOTHING,
        response: "boolean",
        read: |_| Some(Request::PlayNext),
    },
    ServiceDefinition {
        name: "burst",
        type_name: "Burst",
        request: "uint64",
        response: "uint64",
        read: read_burst,
    },
    ServiceDefinition {
        name: "stop",
        type_name: "Stop",
        request: NOTHING,
        response: NOTHING,
        read: |_| Some(Request::Stop),
    },
];

fn read_time(time: &Value) -> Option<i64> {
    let seconds = time.get("sec")?.as_i64()?;
    let nanoseconds = time.get("nanosec")?.as_i64()?;
    Some(seconds * 1_000_000_000 + nanoseconds)
}

fn resume_status(return_code: i32, error: &str) -> Value {
    Value::Struct(vec![
        ("return_code".to_owned(), Value::I32(return_code)),
        ("error_string".to_owned(), Value::String(error.to_owned())),
    ])
}

fn read_burst(count: &Value) -> Option<Request> {
    let Value::U64(count) = count else { return None };
    Some(Request::Burst(*count))
}

impl ServiceDefinition {
    fn offer(&self, participant: &Participant, node: &str) -> Result<Server, ServiceError> {
        let Self { name, type_name, request, response, .. } = self;
        let revision = if *name == "resume" { REVISED_RESUME } else { "" };
        let idl = format!(
            "@final struct Time {{ int32 sec; uint32 nanosec; }};
             @final struct Request {{ {request} value; }};
             @final struct Response {{ {response} value; }};
             {revision}"
        );
        let service =
            Service::new(format!("/{node}/{name}"), "rosbag2_interfaces", type_name, &idl)?;
        Server::new(participant, service)
    }
}

/// The services of one of rosbag2's nodes. One that cannot be offered, as when DDS Security denies
/// it, is left out with a warning.
pub struct Services {
    node: &'static str,
    servers: Vec<(&'static ServiceDefinition, Server)>,
}

impl Services {
    /// Offers the services of `/rosbag2_recorder`, which has `snapshot` only in snapshot mode.
    pub fn of_recorder(participant: &Participant, takes_snapshots: bool) -> Self {
        let snapshot = takes_snapshots.then_some(&SNAPSHOT_SERVICE);
        Self::offer(participant, "rosbag2_recorder", PAUSE_SERVICES.iter().chain(snapshot))
    }

    /// Offers the services of `/rosbag2_player`.
    pub fn of_player(participant: &Participant) -> Self {
        Self::offer(participant, "rosbag2_player", PAUSE_SERVICES.iter().chain(&PLAYBACK_SERVICES))
    }

    fn offer(
        participant: &Participant,
        node: &'static str,
        definitions: impl Iterator<Item = &'static ServiceDefinition>,
    ) -> Self {
        let mut servers = Vec::new();
        let mut missing = Vec::new();
        let mut first_error = None;
        for definition in definitions {
            match definition.offer(participant, node) {
                Ok(server) => servers.push((definition, server)),
                Err(error) => {
                    missing.push(definition.name);
                    first_error.get_or_insert(error);
                }
            }
        }

        if let Some(error) = first_error {
            tracing::warn!("/{node} does not offer {}: {error}", missing.join(", "));
        }
        Self { node, servers }
    }

    /// The node that has these services, for [`Node::start_all`](crate::Node::start_all).
    pub fn node(&self) -> NodeEntry {
        NodeEntry {
            name: self.node.to_owned(),
            writers: self.servers.iter().map(|(_, server)| server.writer()).collect(),
            readers: self.servers.iter().map(|(_, server)| server.reader()).collect(),
        }
    }

    /// The new calls of all services, in the order of their arrival. Poll it also to send the
    /// replies that had to wait.
    pub fn take(&mut self) -> Vec<Call> {
        let mut calls = Vec::new();
        for (index, (definition, server)) in self.servers.iter_mut().enumerate() {
            while let Some((caller, request)) = server.take() {
                let Some(value) = request.get("value") else { continue };
                if caller.is_revised && read_time(value) != Some(0) {
                    let error = "Tidewire resumes only at once: leave resume_time at 0";
                    server.reply(caller, resume_status(RETURN_CODE_RESUME_FAILED, error));
                } else if let Some(request) = (definition.read)(value) {
                    calls.push(Call { request, server: index, caller });
                }
            }
        }

        // A `pause` must not overtake the `resume` before it.
        calls.sort_by_key(|call| call.caller.reception_time());
        calls
    }

    /// Answers a call that [`take`](Self::take) has returned.
    pub fn reply(&mut self, call: Call, reply: Reply) {
        let (_, server) = &mut self.servers[call.server];
        if call.caller.is_revised {
            return server.reply(call.caller, resume_status(RETURN_CODE_SUCCESS, ""));
        }
        let value = match reply {
            Reply::Empty => Value::U8(0),
            Reply::Bool(value) => Value::Bool(value),
            Reply::Rate(rate) => Value::F64(rate),
            Reply::Count(count) => Value::U64(count),
        };
        server.reply(call.caller, Value::Struct(vec![("value".to_owned(), value)]));
    }
}
