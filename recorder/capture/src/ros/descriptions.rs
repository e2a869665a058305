//! Requests the definitions of unknown types, or of other versions of known types, from the nodes that publish them.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, TopicInfo};
use tidewire_idl::TypeHandle;
use tidewire_qos::names::is_ros;
use tidewire_ros::{Graph, describe};
use tidewire_types::ros::type_hash;

/// A node that does not spin never responds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How many nodes are asked for one type.
const MAX_ATTEMPTS: usize = 4;

/// The state of a type request.
pub(crate) enum Described {
    /// The known type is right, or no node can describe it.
    Nothing,
    Pending,
    Type(TypeHandle),
    Failed(String),
}

struct Request {
    since: Instant,
    tried: Vec<Arc<str>>,
    thread: Option<JoinHandle<Result<TypeHandle, String>>>,
    result: Option<Result<TypeHandle, String>>,
}

#[derive(Default)]
pub(crate) struct Descriptions {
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
        let node = writers
            .filter_map(|writer| graph.node_of(&writer.guid))
            .find(|it| !request.tried.contains(it));
        if let Some(node) = node.filter(|_| is_open && request.thread.is_none()).cloned() {
            request.tried.push(node.clone());
            let (bus, name, hash, alive) = (
                bus.clone(),
                topic.type_name.clone(),
                hash.to_owned(),
                Arc::downgrade(&self.alive),
            );
            let ask = move || {
                let ty = describe(
                    &bus,
                    &node,
                    (&name, &hash),
                    (REQUEST_TIMEOUT, &|| alive.strong_count() == 0),
                );
                ty.map(Arc::new).map_err(|error| error.to_string())
            };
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
