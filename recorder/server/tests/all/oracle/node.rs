//! One recorder: a store on a simulated clock, its rollups, its server, and its part in a cluster.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidewire_cluster::{Cluster, ClusterOptions, Extensions};
use tidewire_idl::Sample;
use tidewire_query::ShardWorker;
use tidewire_query::rollup::{Builder, Spec};
use tidewire_server::{Server, ServerOptions};
use tidewire_store::replication::shards::Sharding;
use tidewire_store::replication::{Captured, Samples};
use tidewire_store::tables::{Retention, Rule};
use tidewire_store::{Store, StoreError, StoreOptions, TopicMeta};

use super::crash_point::CrashPoint;
use super::script::{TABLES, TOPIC};

pub struct Node {
    server: Server,
    worker: Option<ShardWorker>,
    pub maker: Builder,
    pub cluster: Option<Cluster>,
    pub store: Arc<Store>,
    pub clock: Arc<AtomicI64>,
    pub crash_point: CrashPoint,
    pub dir: PathBuf,
    pub group: String,
}

/// A recorder that does not run.
pub struct StoppedNode {
    pub dir: PathBuf,
    pub group: String,
    /// Its address in a cluster, if it is in one.
    pub address: Option<SocketAddr>,
    /// The member through which it joins.
    pub join: Option<SocketAddr>,
}

/// A recorder that has opened its store, and has yet to reach its peers.
pub struct OpenedNode {
    pub store: Arc<Store>,
    clock: Arc<AtomicI64>,
    crash_point: CrashPoint,
    place: StoppedNode,
}

/// What all recorders have in common.
pub struct Environment {
    /// The true time. Each recorder has a clock of its own.
    pub clock: AtomicI64,
    pub sharding: Arc<Mutex<Option<Sharding>>>,
}

pub fn until(what: &str, done: impl FnMut() -> bool) {
    tidewire_skip::until_within(Duration::from_secs(90), what, done);
}

impl StoppedNode {
    pub fn open(self, environment: &Environment) -> OpenedNode {
        Cluster::prepare(&self.dir).unwrap();
        let crash_point = CrashPoint::new(&self.dir);
        let options = StoreOptions {
            commit_interval: Duration::from_millis(1),
            files: Arc::new(crash_point.clone()),
            ..Default::default()
        };
        let clock = Arc::new(AtomicI64::new(environment.clock.load(Ordering::Relaxed)));
        let store = Arc::new(Store::open_simulated(&self.dir, options, clock.clone()).unwrap());
        OpenedNode { store, clock, crash_point, place: self }
    }
}

impl OpenedNode {
    pub fn configure(&self, days: Option<i64>, fine: Option<u64>) {
        configure(&self.store, days, fine);
    }

    pub fn start(self, environment: &Environment) -> Node {
        let Self { store, clock, crash_point, place } = self;
        let StoppedNode { dir, group, address, join } = place;
        let cluster = address.map(|address| {
            let mut options = ClusterOptions::new(address);
            options.join = join.iter().map(SocketAddr::to_string).collect();
            let sharding = environment.sharding.clone();
            let mut extensions = Extensions::default();
            extensions.records = true;
            extensions.group = Some(group.clone());
            extensions.sharding = Some(Arc::new(move || sharding.lock().unwrap().clone()));
            Cluster::start_with(&store, options, extensions).unwrap()
        });
        let options = ServerOptions { http: "127.0.0.1:0".parse().unwrap(), ..Default::default() };
        let server = Server::start(store.clone(), options).unwrap();
        let maker = Builder::new(store.clone(), Vec::new());
        let worker = ShardWorker::start(&store);
        Node { server, worker, maker, cluster, store, clock, crash_point, dir, group }
    }
}

/// Sets the retention and the rollups, and returns those.
fn configure(store: &Store, days: Option<i64>, fine: Option<u64>) -> Vec<Spec> {
    let rollup = |(seconds, days): (u64, u64)| Spec {
        tables: "?*".into(),
        every: Duration::from_secs(seconds),
        keep: (days > 0).then(|| Duration::from_secs(days * 86_400)),
    };
    let rollups: Vec<_> =
        [(3600, 0)].into_iter().chain(fine.map(|days| (1800, days))).map(rollup).collect();
    let patterns: Vec<_> =
        rollups.iter().map(|it| (it.tables.clone(), it.every.as_nanos() as i64)).collect();
    let rule = |days| Rule { tables: "*".into(), age: Duration::from_secs(days as u64 * 86_400) };
    let retention =
        Retention { rules: days.map(rule).into_iter().collect(), ..Retention::default() };
    store.configure_rollups(&patterns, Some(retention)).unwrap();
    rollups
}

impl Node {
    pub fn configure(&mut self, days: Option<i64>, fine: Option<u64>) {
        self.maker = Builder::new(self.store.clone(), configure(&self.store, days, fine));
    }

    pub fn reached(&self) -> u64 {
        self.store.replicator().map_or(0, |replicator| replicator.reached())
    }

    pub fn is_replaced(&self) -> bool {
        self.cluster.as_ref().is_some_and(Cluster::is_replaced)
    }

    pub fn order_expiry(&self) {
        self.cluster.iter().for_each(Cluster::order_expiry);
    }

    pub fn capture(&self, sample: &Sample) -> Result<(), StoreError> {
        let store = &self.store;
        let topic = store.register_topic(&TopicMeta::raw(TABLES[TOPIC], "T"))?;
        let Some(replicator) = store.replicator() else {
            return store.wait(store.append(topic, sample)?);
        };
        let mut samples = Samples::default();
        samples.add(store, topic, sample)?;
        replicator.captured(Captured::Samples(samples.into_bytes())).map(drop)
    }

    pub fn stop(self, is_kill: bool) -> StoppedNode {
        let Self { server, worker, maker, cluster, store, dir, group, .. } = self;
        let address = cluster.as_ref().map(Cluster::address);
        drop((server, worker, maker, cluster));
        until("the store is free", || Arc::strong_count(&store) == 1);
        let store = Arc::into_inner(store).unwrap();
        if is_kill {
            store.abandon();
        } else {
            store.close().unwrap();
        }
        StoppedNode { dir, group, address, join: None }
    }

    /// The head and the body of a response that has a status of 200 or 204.
    pub fn post(&self, path: &str, kind: &str, body: &str) -> Result<(String, String), String> {
        let (mut stream, mut response) =
            (TcpStream::connect(self.server.address()).unwrap(), String::new());
        let head = format!(
            "POST {path} HTTP/1.0\r\nhost: localhost\r\ncontent-type: {kind}\r\ncontent-length: {}",
            body.len()
        );
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).unwrap();
        stream.read_to_string(&mut response).unwrap();
        match response.split_once("\r\n\r\n") {
            Some((head, text)) if head[9..].starts_with("20") && !text.contains("\"error\"") => {
                Ok((head.into(), text.into()))
            }
            _ => Err(format!("{body}: {response}")),
        }
    }

    pub fn influxql(&self, query: &str) -> Result<String, String> {
        self.post("/query?epoch=ns", "application/vnd.influxql", query).map(|(_, text)| text)
    }
}
