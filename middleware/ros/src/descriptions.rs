//! Requests the definitions of unknown types, or of other versions of known types, from the nodes or bridges that publish them.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_bus::{EndpointInfo, Participant, TopicInfo};
use tidewire_idl::TypeHandle;
use tidewire_qos::names::is_ros;
use tidewire_types::ros::type_hash;

use crate::{Graph, describe};

/// A node that does not spin never responds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A bridge responds at once, unless its own site does not know the type.
const PROXY_TIMEOUT: Duration = Duration::from_secs(2);

/// How many nodes are asked for one type.
const MAX_ATTEMPTS: usize = 4;

/// The state of a type request.
pub enum Described {
    /// The known type is right, or no node can describe it.
    Nothing,
    Pending,
    Type(TypeHandle),
    Failed(String),
}

/// What can be asked for the type of a writer.
enum Source {
    Node(Arc<str>),
    /// A writer that stands for a node of another site, and announces the type itself.
    Proxy(Box<EndpointInfo>),
}

impl Source {
    fn of(writer: &EndpointInfo, graph: &Graph, bus: &Participant) -> Option<Self> {
        if bus.origin_of(&writer.guid).is_some() {
            return Some(Self::Proxy(Box::new(writer.clone())));
        }
        graph.node_of(&writer.guid).cloned().map(Self::Node)
    }

    fn name(&self) -> Arc<str> {
        match self {
            Self::Node(node) => node.clone(),
            Self::Proxy(writer) => writer.guid.to_string().into(),
        }
    }

    fn ask(
        &self,
        bus: &Participant,
        topic: &TopicInfo,
        hash: &str,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<TypeHandle, String> {
        match self {
            Self::Node(node) => {
                let ty =
                    describe(bus, node, (&topic.type_name, hash), (REQUEST_TIMEOUT, is_cancelled));
                ty.map(Arc::new).map_err(|error| error.to_string())
            }
            Self::Proxy(writer) => bus
                .writer_type(&topic.name, writer, PROXY_TIMEOUT)
                .ok_or_else(|| format!("{} did not describe it", writer.participant_name)),
        }
    }
}

struct Request {
    since: Instant,
    tried: Vec<Arc<str>>,
    thread: Option<JoinHandle<Result<TypeHandle, String>>>,
    result: Option<Result<TypeHandle, String>>,
}

/// The type requests of one program, each on a thread of its own.
#[derive(Default)]
pub struct Descriptions {
    /// By the hash of the type.
    requests: HashMap<String, Request>,
    /// The last hash of each topic. A response may be read after the topic's writers have gone.
    hashes: HashMap<String, String>,
    /// Requests end once it is dropped.
    alive: Arc<()>,
}

impl Descriptions {
    /// The hash that a topic's writers announce, if their nodes can be asked for its type.
    pub fn hash_of(topic: &TopicInfo) -> Option<&str> {
        let is_message = is_ros(&topic.name, &topic.type_name);
        let mut writers =
            topic.writers.iter().filter(|it| is_message && it.type_name == topic.type_name);
        writers.find_map(|writer| writer.qos.ros_type_hash())
    }

    /// Never blocks.
    pub fn of(
        &mut self,
        topic: &TopicInfo,
        known: Option<&TypeHandle>,
        graph: &Graph,
        bus: &Participant,
    ) -> Described {
        match Self::hash_of(topic) {
            Some(hash) => _ = self.hashes.insert(topic.name.clone(), hash.to_owned()),
            None if topic.writers.is_empty() => {}
            None => _ = self.hashes.remove(&topic.name),
        }
        let Some(hash) = self.hashes.get(&topic.name).map(String::as_str) else {
            return Described::Nothing;
        };
        let request = self.requests.entry(hash.to_owned()).or_insert_with(|| {
            let known = known.filter(|ty| type_hash(ty).as_deref() == Some(hash));
            Request {
                since: Instant::now(),
                tried: Vec::new(),
                thread: None,
                result: known.cloned().map(Ok),
            }
        });
        if let Some(thread) = request.thread.take_if(|thread| thread.is_finished()) {
            request.result = thread.join().ok();
        }
        let is_open = !matches!(request.result, Some(Ok(_))) && request.tried.len() < MAX_ATTEMPTS;
        let writers =
            topic.writers.iter().filter(|writer| writer.qos.ros_type_hash() == Some(hash));
        let mut sources = writers.filter_map(|writer| Source::of(writer, graph, bus));
        if is_open
            && request.thread.is_none()
            && let Some(source) = sources.find(|source| !request.tried.contains(&source.name()))
        {
            request.tried.push(source.name());
            let bus = bus.clone();
            let topic = topic.clone();
            let hash = hash.to_owned();
            let alive = Arc::downgrade(&self.alive);
            let ask = move || source.ask(&bus, &topic, &hash, &|| alive.strong_count() == 0);
            request.thread =
                std::thread::Builder::new().name("tidewire-type".into()).spawn(ask).ok();
        }
        match &request.result {
            Some(Ok(ty)) => Described::Type(ty.clone()),
            Some(Err(why)) => Described::Failed(why.clone()),
            None if request.thread.is_some() || request.since.elapsed() < Graph::TIMEOUT => {
                Described::Pending
            }
            None => Described::Nothing,
        }
    }
}

impl Drop for Descriptions {
    /// Their threads hold the participant.
    fn drop(&mut self) {
        self.alive = Arc::default();
        self.requests
            .values_mut()
            .filter_map(|request| request.thread.take())
            .for_each(|it| _ = it.join());
    }
}
