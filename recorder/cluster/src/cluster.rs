//! A recorder's part in a cluster, from its start to its end.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use bytes::Bytes;
use openraft::error::Fatal;
use openraft::{BasicNode, Config};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_store::Store;
use tidewire_store::agree::Agree;
use tidewire_store::tables::Catalog;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::desk::Desk;
use crate::link::{Call, Greeter, Peer, Tls, listen};
use crate::packed::Packs;
use crate::raft::keys::Keys;
use crate::raft::log::Log;
use crate::raft::machine::Machine;
use crate::raft::network::Network;
use crate::raft::{Raft, config, files, repair};
use crate::room::Room;
use crate::voice::{Agreed, Ended, SOON, Voice};
use crate::{
    ClusterError, ClusterOptions, Extensions, company, gossip, heal, keeper, packed, snapshot,
    volumes,
};

/// Threads that talk to the others and write the log.
const THREADS: usize = 4;

/// How long stopping waits.
const LAST: Duration = Duration::from_secs(5);

/// A recorder among others. It takes part until it is stopped or dropped.
#[derive(Debug)]
pub struct Cluster {
    store: Arc<Store>,
    voice: Arc<Voice>,
    address: SocketAddr,
    replaced: Arc<AtomicBool>,
    runtime: Option<Runtime>,
}

/// Tells who is there. It keeps neither the cluster nor the store.
#[derive(Clone, Debug)]
pub struct View(Arc<Voice>);

impl View {
    /// Who is there now.
    pub fn status(&self) -> Status {
        let known = self.0.raft.metrics().borrow().clone();
        let members = known.membership_config.membership();
        Status {
            node: self.0.me,
            leader: known.current_leader,
            nodes: members.nodes().map(|(id, node)| (*id, node.addr.clone())).collect(),
        }
    }
}

/// Who is there, as one recorder sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Status {
    /// This recorder.
    pub node: u64,
    /// The one that leads, if there is one.
    pub leader: Option<u64>,
    /// All of them, with their addresses.
    pub nodes: Vec<(u64, String)>,
}

/// What a recorder is called, and where it belongs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Identity {
    pub node: u64,
    pub cluster: Option<String>,
    /// Where it listened last.
    #[serde(default)]
    pub address: Option<SocketAddr>,
}

impl Identity {
    pub const FILE: &str = "node.json";

    pub fn write(&self, dir: &Path) -> std::io::Result<()> {
        files::write(&dir.join(Self::FILE), self)
    }
}

impl Cluster {
    /// To be called before the recording in a folder is opened: takes over what has come from another recorder.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn prepare(dir: impl AsRef<Path>) -> Result<(), ClusterError> {
        snapshot::prepare(dir.as_ref())
    }

    /// Takes part with a store. From now on it has what all recorders of the cluster have.
    ///
    /// # Errors
    /// The address cannot be used, the store has rows of its own and joins others, or the log is damaged.
    pub fn start(store: &Arc<Store>, options: ClusterOptions) -> Result<Self, ClusterError> {
        Self::start_with(store, options, Extensions::default())
    }

    /// The same with encryption, or with more state to keep alike.
    ///
    /// # Errors
    /// As [`Self::start`], and encryption without a secret.
    pub fn start_with(
        store: &Arc<Store>,
        options: ClusterOptions,
        extensions: Extensions,
    ) -> Result<Self, ClusterError> {
        if extensions.encrypt && options.secret.as_deref().unwrap_or("").is_empty() {
            return Err(ClusterError::NoKey);
        }
        let address = options.address;
        if address.ip().is_unspecified() {
            return Err(ClusterError::Nowhere(address));
        }
        if !address.ip().is_loopback() && options.secret.as_deref().unwrap_or("").is_empty() {
            return Err(ClusterError::NoSecret(address));
        }
        let runtime = Builder::new_multi_thread()
            .worker_threads(THREADS)
            .thread_name("cluster")
            .enable_all()
            .build()
            .map_err(|source| ClusterError::Listen { address, source })?;
        let replaced = Arc::new(AtomicBool::new(false));
        let begun = runtime.block_on(begin(store, options, extensions, replaced.clone()));
        let (voice, address) = match begun {
            Ok(begun) => begun,
            Err(error) => {
                runtime.shutdown_timeout(LAST);
                return Err(error);
            }
        };
        store.agree(Some(Arc::new(Agreed(voice.clone()))));
        Ok(Self { store: store.clone(), voice, address, replaced, runtime: Some(runtime) })
    }

    /// Where it listens, with the port that was free if port 0 was asked for.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether another recorder has sent all it has, since this one missed too much. The store has to be closed then,
    /// and opened again behind [`Self::prepare`].
    pub fn is_replaced(&self) -> bool {
        self.replaced.load(Ordering::Acquire)
    }

    /// Whether the others took this recorder for dead while it was stopped. Wherever it was introduced, nobody knows it
    /// any more.
    pub fn is_mourned(&self) -> bool {
        self.voice.is_mourned.load(Ordering::Acquire)
    }

    /// Waits until this recorder has what the others have now, so that it shows no less than they do, or than itself before
    /// it was started. If too few of them answer, it goes on as it is.
    pub fn catch_up(&self, most: Duration) {
        let until = Instant::now() + most;
        while Instant::now() < until && !self.is_replaced() && self.failure().is_none() {
            if self.voice.trouble().is_none() {
                return Agreed(self.voice.clone()).catch_up();
            }
            sleep(Duration::from_millis(10));
        }
    }

    /// Why this recorder had better stop, if so.
    pub fn failure(&self) -> Option<String> {
        if let Some(wrong) = self.voice.wrong.lock().clone() {
            return Some(wrong);
        }
        let metrics = self.voice.raft.metrics();
        let running = metrics.borrow().running_state.clone();
        let why = match running {
            Ok(()) if metrics.has_changed().is_err() => "it has panicked".to_owned(),
            Ok(()) | Err(Fatal::Stopped) => return None,
            Err(error) => error.to_string(),
        };
        Some(format!(
            "this recorder can no longer follow the others: {why}; start it again, and if that does not help, keep its \
             folder and join with an empty one"
        ))
    }

    /// Whether a recording belongs to a cluster.
    pub fn is_member(dir: impl AsRef<Path>) -> bool {
        dir.as_ref().join(snapshot::DIR).join(Identity::FILE).exists()
    }

    /// Who is there.
    pub fn status(&self) -> Status {
        self.view().status()
    }

    /// Tells who is there for as long as anybody wants to know.
    pub fn view(&self) -> View {
        View(self.voice.clone())
    }

    /// Takes no part any more. The store takes no rows from now on, since only this one would have them.
    pub fn stop(self) {
        drop(self);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.store.agree(Some(Arc::new(Ended)));
        self.store.on_packed(None);
        self.store.expect_packed(false);
        if let Some(runtime) = self.runtime.take() {
            let raft = self.voice.raft.clone();
            let _ = runtime.block_on(async { timeout(LAST, raft.shutdown()).await });
            runtime.shutdown_timeout(LAST);
        }
    }
}

async fn begin(
    store: &Arc<Store>,
    options: ClusterOptions,
    extensions: Extensions,
    replaced: Arc<AtomicBool>,
) -> Result<(Arc<Voice>, SocketAddr), ClusterError> {
    let dir: PathBuf = store.dir().join(snapshot::DIR);
    let file = dir.join(Identity::FILE);
    let known: Option<Identity> = files::read(&file)?;
    let has_rows = store.has_topics() || *store.catalog() != Catalog::default();
    if known.is_none() && has_rows && !options.join.is_empty() {
        return Err(ClusterError::HasRows(store.dir().to_owned()));
    }
    let address = options.address;
    let failed = |source| ClusterError::Listen { address, source };
    // Where any port will do, the others best find it where it was.
    let before = known.as_ref().and_then(|known| known.address);
    let free = before.filter(|before| address.port() == 0 && before.ip() == address.ip());
    let again = match free {
        Some(before) => TcpListener::bind(before).await.ok(),
        None => None,
    };
    let listener = match again {
        Some(again) => again,
        None => TcpListener::bind(address).await.map_err(failed)?,
    };
    let address = listener.local_addr().map_err(failed)?;
    let name = options.name.clone().unwrap_or_else(|| address.to_string());
    let itself = |other: &String| *other == name || *other == address.to_string();
    if known.is_none() && !options.join.is_empty() && options.join.iter().all(itself) {
        return Err(ClusterError::Itself(name));
    }
    fs::create_dir_all(&dir).map_err(ClusterError::io(&dir))?;
    let new_name = || Some(format!("{:016x}", rand::random::<u64>()));
    let mut identity = match known {
        Some(known) => Identity { address: Some(address), ..known },
        None => {
            let alone = options.join.is_empty();
            // Numbers that JSON keeps whole in any language.
            let node = rand::random::<u64>() >> 11;
            let cluster = alone.then(new_name).flatten();
            let new = Identity { node, cluster, address: Some(address) };
            if has_rows {
                keeper::set_apart(&dir).map_err(ClusterError::io(&dir))?;
                Keys::forget_log(store)?;
            }
            new.write(&dir).map_err(ClusterError::io(&file))?;
            new
        }
    };
    let me = identity.node;
    let cluster = Mutex::new(identity.cluster.clone());
    let secret = options.secret.clone().unwrap_or_default();
    let greeter = Arc::new(Greeter {
        node: me,
        name: name.clone(),
        http: options.http.clone(),
        cluster,
        tls: Tls::new(&secret, extensions.encrypt),
        secret,
        moved: Mutex::default(),
        strangers: Mutex::default(),
    });
    if let Some(before) = before.filter(|before| *before != address) {
        // Two of one number would vote twice.
        let other = Peer::new(before.to_string(), Some(me), greeter.clone());
        if let Ok(Ok(_)) = timeout(SOON, other.call(Call::Tell, Bytes::new())).await {
            return Err(ClusterError::Copy { dir: store.dir().to_owned(), address: before });
        }
    }
    let (reach, reached) = watch::channel(0);
    let repair = repair::prepare(&dir, me)?;
    let log = Log::open(&dir, options.keep_log_bytes)?;
    let last =
        log.last().map_or(0, |last| last.index).max(repair.as_ref().map_or(0, |it| it.ahead));
    let machine = Machine::open(store.clone(), dir.clone(), last, reach)?;
    let heard = (machine.writers(), machine.held(), Packs::new(machine.marks()));
    let network = Network {
        greeter: greeter.clone(),
        store: store.clone(),
        log: log.clone(),
        peers: HashMap::new(),
    };
    let start = |error: &dyn std::fmt::Display| ClusterError::Start(error.to_string());
    let config = Config { enable_elect: repair.is_none(), ..config() };
    let raft = Raft::new(me, Arc::new(config), network, log.clone(), machine).await;
    let raft = raft.map_err(|error| start(&error))?;
    let desk = Desk::open(raft.clone());
    let voice = Voice::new(raft.clone(), desk, greeter.clone(), reached, heard, store);
    *voice.repair.lock() = repair;
    voice.unsynced.store(extensions.gossip.len(), Ordering::Release);
    let states = extensions.gossip.clone();
    let room = Room::new(voice.clone(), store.clone(), log.clone(), dir.clone(), replaced, states);
    let room = Arc::new(room);
    tokio::spawn(listen(listener, greeter, room));
    let begun = raft.is_initialized().await.map_err(|error| start(&error))?;
    if !begun && options.join.is_empty() {
        if identity.cluster.is_none() {
            // It was to join others before, and never did.
            identity.cluster = new_name();
            identity.write(&dir).map_err(ClusterError::io(&file))?;
            voice.greeter.cluster.lock().clone_from(&identity.cluster);
        }
        let members = BTreeMap::from([(me, BasicNode::new(&name))]);
        raft.initialize(members).await.map_err(|error| start(&error))?;
    }
    for (name, state) in extensions.gossip {
        tokio::spawn(gossip::pull(voice.clone(), name, state));
    }
    tokio::spawn(heal::watch(voice.clone(), store.clone(), log.clone()));
    tokio::spawn(keeper::keep(
        voice.clone(),
        store.clone(),
        log,
        options.keep_log_bytes,
        dir.clone(),
    ));
    tokio::spawn(company::keep(voice.clone()));
    tokio::spawn(packed::give(voice.clone(), store.clone()));
    tokio::spawn(volumes::keep::keep(voice.clone(), store.clone()));
    tokio::spawn(volumes::lead::lead(voice.clone(), store.clone()));
    tokio::spawn(keeper::belong(voice.clone(), dir, identity, name, options.join));
    Ok((voice, address))
}
