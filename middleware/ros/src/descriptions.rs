//! Requests the definitions of unknown types, or of other versions of known types, from the nodes
//! or bridges that publish them.
//!
//! A writer of ROS 2 announces only a hash of its type. The caller polls [`Descriptions::of`],
//! which keeps one request for each hash. A request asks one source at a time on a thread, and goes
//! on to another one if that fails.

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
    /// An answer may still come.
    Pending,
    /// The type that has the announced hash.
    Type(TypeHandle),
    /// Why the last source that was asked gave no type.
    Failed(String),
}

/// Why a source gave no type.
#[derive(Debug, thiserror::Error)]
enum DescribeError {
    #[error("{0}")]
    Node(Box<dyn std::error::Error + Send + Sync>),
    #[error("{participant} did not describe it")]
    Proxy { participant: Arc<str> },
}

/// What can be asked for the type of a writer.
enum TypeSource {
    Node(Arc<str>),
    /// A writer that stands for a node of another site, and announces the type itself.
    Proxy(Box<EndpointInfo>),
}

impl TypeSource {
    /// `None` while the writer's node is not known.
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

    /// Blocks until the source has answered, or has run out of time.
    fn ask(
        &self,
        bus: &Participant,
        topic: &TopicInfo,
        hash: &str,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<TypeHandle, DescribeError> {
        match self {
            Self::Node(node) => {
                let ty =
                    describe(bus, node, (&topic.type_name, hash), (REQUEST_TIMEOUT, is_cancelled));
                ty.map(Arc::new).map_err(DescribeError::Node)
            }
            Self::Proxy(writer) => {
                bus.writer_type(&topic.name, writer, PROXY_TIMEOUT).ok_or_else(|| {
                    DescribeError::Proxy { participant: writer.participant_name.clone() }
                })
            }
        }
    }
}

/// The search for the type with one hash.
struct TypeRequest {
    since: Instant,
    /// The names of the sources that were asked.
    tried: Vec<Arc<str>>,
    /// The attempt that is under way.
    thread: Option<JoinHandle<Result<TypeHandle, DescribeError>>>,
    /// The outcome of the last attempt that has finished.
    result: Option<Result<TypeHandle, DescribeError>>,
}

impl TypeRequest {
    /// A request is answered from the start if the known type has the hash.
    fn new(hash: &str, known: Option<&TypeHandle>) -> Self {
        let matching = known.filter(|ty| type_hash(ty).as_deref() == Some(hash));
        Self {
            since: Instant::now(),
            tried: Vec::new(),
            thread: None,
            result: matching.cloned().map(Ok),
        }
    }

    /// The time limit is for an answer that nobody collects, since its topic has changed.
    fn is_asking(&self) -> bool {
        self.thread.is_some() && self.since.elapsed() < REQUEST_TIMEOUT * MAX_ATTEMPTS as u32
    }

    fn collect_finished_attempt(&mut self) {
        if let Some(thread) = self.thread.take_if(|thread| thread.is_finished()) {
            self.result = thread.join().ok();
        }
    }

    /// The first of these sources that has not been asked, if another attempt is due.
    fn next_source(&self, mut sources: impl Iterator<Item = TypeSource>) -> Option<TypeSource> {
        let is_answered = matches!(self.result, Some(Ok(_)));
        if is_answered || self.thread.is_some() || self.tried.len() >= MAX_ATTEMPTS {
            return None;
        }
        sources.find(|source| !self.tried.contains(&source.name()))
    }

    fn state(&self) -> Described {
        match &self.result {
            Some(Ok(ty)) => Described::Type(ty.clone()),
            Some(Err(error)) => Described::Failed(error.to_string()),
            // Until the timeout, a node that can be asked may still be listed.
            None if self.thread.is_some() || self.since.elapsed() < Graph::TIMEOUT => {
                Described::Pending
            }
            None => Described::Nothing,
        }
    }
}

/// The type requests of one program, each on a thread of its own.
#[derive(Default)]
pub struct Descriptions {
    /// The requests, by the hash of their type.
    requests: HashMap<String, TypeRequest>,
    /// The last hash of each topic. A response may be read after the topic's writers have gone.
    hashes: HashMap<String, String>,
    /// The threads have weak references to this, and give up once it is dropped.
    alive: Arc<()>,
}

impl Descriptions {
    /// The hash that a topic's writers announce, if their nodes can be asked for its type.
    pub fn hash_of(topic: &TopicInfo) -> Option<&str> {
        if !is_ros(&topic.name, &topic.type_name) {
            return None;
        }
        let mut writers = topic.writers.iter().filter(|writer| writer.type_name == topic.type_name);
        writers.find_map(|writer| writer.qos.ros_type_hash())
    }

    /// Whether some source is being asked, or has answered since [`of`](Self::of) was called.
    #[doc(hidden)]
    pub fn is_asking(&self) -> bool {
        self.requests.values().any(TypeRequest::is_asking)
    }

    /// Advances the request for a topic's type, and returns its state. It never blocks. `known` is
    /// the caller's own type of that name.
    pub fn of(
        &mut self,
        topic: &TopicInfo,
        known: Option<&TypeHandle>,
        graph: &Graph,
        bus: &Participant,
    ) -> Described {
        if let Some(hash) = Self::hash_of(topic) {
            self.hashes.insert(topic.name.clone(), hash.to_owned());
        } else if !topic.writers.is_empty() {
            self.hashes.remove(&topic.name);
        }
        let Some(hash) = self.hashes.get(&topic.name).map(String::as_str) else {
            return Described::Nothing;
        };

        let request =
            self.requests.entry(hash.to_owned()).or_insert_with(|| TypeRequest::new(hash, known));
        request.collect_finished_attempt();

        let writers =
            topic.writers.iter().filter(|writer| writer.qos.ros_type_hash() == Some(hash));
        let sources = writers.filter_map(|writer| TypeSource::of(writer, graph, bus));
        if let Some(source) = request.next_source(sources) {
            request.tried.push(source.name());
            let bus = bus.clone();
            let topic = topic.clone();
            let hash = hash.to_owned();
            let alive = Arc::downgrade(&self.alive);
            let ask = move || source.ask(&bus, &topic, &hash, &|| alive.strong_count() == 0);
            request.thread =
                std::thread::Builder::new().name("tidewire-type".into()).spawn(ask).ok();
        }
        request.state()
    }
}

impl Drop for Descriptions {
    /// Cancels the requests and waits for their threads, which hold the participant.
    fn drop(&mut self) {
        self.alive = Arc::default();
        for request in self.requests.values_mut() {
            if let Some(thread) = request.thread.take() {
                let _ = thread.join();
            }
        }
    }
}
