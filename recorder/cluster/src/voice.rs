//! What a recorder has to say: its own writes on their way to whoever leads.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::fmt;
use std::fs;
use std::io;
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use sha2::{Digest, Sha256};
use tidewire_idl::SampleInfo;
use tidewire_store::agree::{
    Agree, Arrange, Captured, Change, Host, Key, Member, Mourn, Shares, StaysError, Told,
};
use tidewire_store::deletion::Deletion;
use tidewire_store::store::now_ns;
use tidewire_store::volumes::Loans;
use tidewire_store::{Store, StoreError};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::desk::Desk;
use crate::link::{Answer, Call, Greeter, Peer, visit};
use crate::order::{Done, Head, Order};
use crate::packed::Packs;
use crate::raft::repair::Repair;
use crate::raft::writers::Writers;
use crate::raft::{ELECTION, Raft};
use crate::snapshot::DIR;
use crate::volumes::borrow::Borrowed;
use crate::volumes::{Held, Step};

/// How long a writer waits while too few recorders answer.
pub const PATIENCE: Duration = Duration::from_secs(10);

/// How long it waits until this recorder has its rows, too, once they are safe.
const OWN: Duration = Duration::from_secs(2);

/// How long a recorder may take to say how it is.
pub const SOON: Duration = Duration::from_secs(1);

/// Milliseconds after which a leader that hears too few others counts for nothing.
const SILENT: u64 = 2 * ELECTION.1;

/// What this recorder is called elsewhere, for as long as it is.
const CALLED: &str = "called";

const TOO_FEW: &str = "too few recorders of the cluster answer";

/// Pause before an order is sent again.
const PAUSE: Duration = Duration::from_millis(20);

/// Sends orders to the recorder that leads, again and again until they count, and only once.
pub struct Voice {
    pub me: u64,
    pub raft: Raft,
    pub desk: Desk,
    pub greeter: Arc<Greeter>,
    pub reached: watch::Receiver<u64>,
    /// Which samples of the bus have come through the log.
    pub writers: Arc<RwLock<Writers>>,
    /// Who keeps old rows and samples.
    pub held: Arc<Held>,
    pub borrowed: Borrowed,
    /// Files that recorders make for each other.
    pub packs: Packs,
    /// IMPORTANT: questions that still run must not keep it open.
    pub store: Weak<Store>,
    dir: PathBuf,
    pub handle: Handle,
    /// Who takes connections that are for something else.
    pub host: Mutex<Option<Host>>,
    /// What this recorder is called elsewhere, and who wants to know which of the others have died.
    pub called: Mutex<Option<(String, Mourn)>>,
    /// Those that it took for dead lately.
    pub mourned: Mutex<VecDeque<String>>,
    /// Another one took this recorder for dead.
    pub is_mourned: AtomicBool,
    /// Why the others do not let this recorder in, if so.
    pub refused: Mutex<Option<String>>,
    /// Why this recorder had better stop, if so.
    pub wrong: Mutex<Option<String>>,
    /// The repair of its log, while that goes on.
    pub repair: Mutex<Option<Repair>>,
    /// Gossiped states that it has not pulled since its start.
    pub unsynced: AtomicUsize,
    sender: u64,
    numbers: Mutex<Numbers>,
    peers: Mutex<HashMap<String, Arc<Peer>>>,
}

#[derive(Debug, Default)]
struct Numbers {
    last: u64,
    /// Those that somebody waits for.
    open: BTreeSet<u64>,
}

impl fmt::Debug for Voice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Voice {{ me: {} }}", self.me)
    }
}

/// A number that somebody waits for, until this is dropped.
struct Open<'a>(&'a Voice, u64);

impl Drop for Open<'_> {
    fn drop(&mut self) {
        self.0.numbers.lock().open.remove(&self.1);
    }
}

impl Voice {
    pub fn new(
        raft: Raft,
        desk: Desk,
        greeter: Arc<Greeter>,
        reached: watch::Receiver<u64>,
        (writers, held, packs): (Arc<RwLock<Writers>>, Arc<Held>, Packs),
        store: &Arc<Store>,
    ) -> Arc<Self> {
        Arc::new(Self {
            me: greeter.node,
            raft,
            desk,
            greeter,
            reached,
            writers,
            held,
            borrowed: Borrowed::default(),
            packs,
            store: Arc::downgrade(store),
            dir: store.dir().join(DIR),
            handle: Handle::current(),
            host: Mutex::default(),
            called: Mutex::default(),
            mourned: Mutex::default(),
            is_mourned: AtomicBool::default(),
            refused: Mutex::default(),
            wrong: Mutex::default(),
            repair: Mutex::default(),
            unsynced: AtomicUsize::default(),
            sender: rand::random::<u64>() >> 11,
            numbers: Mutex::default(),
            peers: Mutex::default(),
        })
    }

    /// The way to another recorder.
    pub fn peer(&self, address: &str) -> Arc<Peer> {
        let mut peers = self.peers.lock();
        let new = || Arc::new(Peer::new(address.to_owned(), None, self.greeter.clone()));
        peers.entry(address.to_owned()).or_insert_with(new).clone()
    }

    /// The ways to all others.
    pub fn others(&self) -> Vec<(String, Arc<Peer>)> {
        let known = self.raft.server_metrics().borrow().membership_config.clone();
        let others = known.membership().nodes().filter(|(id, _)| **id != self.me);
        others.map(|(_, node)| (node.addr.clone(), self.peer(&node.addr))).collect()
    }

    /// Who leads, and where it is.
    pub fn leader(&self) -> Option<(u64, String)> {
        let known = self.raft.server_metrics().borrow().clone();
        let leader = known.current_leader?;
        let node = known.membership_config.membership().get_node(&leader)?;
        Some((leader, node.addr.clone()))
    }

    /// Why nothing can be written now, if so.
    pub fn trouble(&self) -> Option<String> {
        let known = self.raft.metrics().borrow().clone();
        let members = known.membership_config.membership();
        let why = || {
            let refused = self.refused.lock();
            refused.as_ref().map(|why| format!(" ({why})")).unwrap_or_default()
        };
        if let Err(error) = &known.running_state {
            return Some(format!("this recorder takes no part in its cluster any more: {error}"));
        }
        if !members.voter_ids().any(|voter| voter == self.me) {
            return Some(format!("this recorder is joining its cluster{}", why()));
        }
        // A leader that is cut off hears nothing of it.
        let silent = known.millis_since_quorum_ack.is_some_and(|silent| silent > SILENT);
        let lacks =
            known.current_leader.is_none() || silent && members.voter_ids().nth(1).is_some();
        if lacks {
            return Some(format!("{TOO_FEW}{}", why()));
        }
        let is_synced = self.unsynced.load(Ordering::Acquire) == 0;
        (!is_synced).then(|| "this recorder waits for the cluster's tokens and settings".to_owned())
    }

    /// The last entry of the leader's log.
    pub async fn leaders_last(&self) -> Option<u64> {
        let (leader, address) = self.leader()?;
        if leader == self.me {
            return self.raft.metrics().borrow().last_log_index;
        }
        match timeout(SOON, self.peer(&address).call(Call::Tell, Bytes::new())).await {
            Ok(Ok(Answer::Told { last, .. })) => Some(last),
            _ => None,
        }
    }

    async fn attempt(&self, order: &Bytes) -> Option<Done> {
        let (leader, address) = self.leader()?;
        if leader == self.me {
            return self.desk.take(order.clone()).await;
        }
        match self.peer(&address).call(Call::Order, order.clone()).await {
            Ok(Answer::Done(done)) => Some(done),
            _ => None,
        }
    }

    async fn carry(&self, order: Bytes) -> Option<Done> {
        let until = Instant::now() + PATIENCE;
        let mut known = self.raft.server_metrics();
        while Instant::now() < until {
            let leader = known.borrow_and_update().current_leader;
            let done = tokio::select! {
                done = self.attempt(&order) => done,
                // It may have died without a word.
                _ = known.wait_for(|now| now.current_leader != leader) => None,
                () = sleep_until(until) => None,
            };
            if let Some(done) = done {
                let mut reached = self.reached.clone();
                let _ = timeout(OWN, reached.wait_for(|reached| *reached >= done.index)).await;
                return Some(done);
            }
            sleep(PAUSE).await;
        }
        None
    }

    /// Whether the others have not let this recorder in: then nobody takes what it has to say.
    fn is_outside(&self) -> bool {
        let known = self.raft.server_metrics().borrow().membership_config.clone();
        known.membership().nodes().next().is_none() && self.refused.lock().is_some()
    }

    /// Waits on a thread that may wait.
    fn send(self: &Arc<Self>, rows: Vec<u8>, mut head: Head) -> Option<Done> {
        if self.is_outside() {
            return None;
        }
        let open = {
            let mut numbers = self.numbers.lock();
            numbers.last += 1;
            let number = numbers.last;
            numbers.open.insert(number);
            head.settled = numbers.open.first().copied().unwrap_or(number);
            (head.sender, head.number, head.time) = (self.sender, number, now_ns());
            Open(self, number)
        };
        let order = Order { head, rows: rows.into() }.encode();
        let voice = self.clone();
        let done = self.wait(async move { voice.carry(order).await }).flatten();
        drop(open);
        done
    }

    /// Waits on a thread that may wait; `None` if the cluster ends meanwhile.
    pub fn wait<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (tell, done) = sync_channel(1);
        self.handle.spawn(async move {
            let _ = tell.send(work.await);
        });
        done.recv().ok()
    }

    /// Asks all recorders, also this one, how they are.
    pub async fn members(&self) -> Vec<Member> {
        self.members_with_damage().await.into_iter().map(|(member, _)| member).collect()
    }

    /// The same, each with the number of its damaged files.
    pub async fn members_with_damage(&self) -> Vec<(Member, u64)> {
        let known = self.raft.metrics().borrow().clone();
        let members = known.membership_config.membership();
        let voters: BTreeSet<u64> = members.voter_ids().collect();
        let leaving = self.held.placement.read().leaving.clone();
        let asked: Vec<_> = members
            .nodes()
            .map(|(id, node)| {
                let (address, peer) = (node.addr.clone(), self.peer(&node.addr));
                let answer = tokio::spawn(async move {
                    timeout(SOON, peer.call(Call::Tell, Bytes::new())).await
                });
                let (here, leads) = (*id == self.me, Some(*id) == known.current_leader);
                let (votes, leaves) = (voters.contains(id), leaving.contains(id));
                (Member { address, here, leads, votes, leaves, ..Member::default() }, answer)
            })
            .collect();
        if asked.is_empty() {
            let (address, http) = (self.greeter.name.clone(), self.greeter.http.clone());
            return vec![(
                Member { address, http, here: true, answers: true, ..Member::default() },
                0,
            )];
        }
        let (mut all, mut last) = (Vec::new(), known.last_log_index.unwrap_or(0));
        for (mut member, answer) in asked {
            let (mut reached, mut damaged_files) = (0, 0);
            if let Ok(Ok(Ok(Answer::Told {
                applied,
                full,
                http,
                bytes_on_disk,
                free: free_bytes,
                volumes,
                moving,
                damaged,
                ..
            }))) = answer.await
            {
                let told = Member { answers: true, full, http, bytes_on_disk, ..member };
                member = Member { free_bytes, volumes, moving, ..told };
                (reached, damaged_files) = (applied, damaged);
            }
            last = last.max(reached);
            all.push((member, reached, damaged_files));
        }
        let behind = |(member, reached, damaged): (Member, u64, u64)| match member.answers {
            true => (Member { behind: last - reached, ..member }, damaged),
            false => (member, damaged),
        };
        all.into_iter().map(behind).collect()
    }

    /// Has all recorders carry out a change of who keeps what; `false` if too few answer.
    pub fn step(self: &Arc<Self>, step: Step) -> bool {
        self.send(Vec::new(), Head { step: Some(step), ..Head::default() }).is_some()
    }

    async fn remove(&self, address: String) -> Result<(), StaysError> {
        let members = self.members().await;
        let Some(member) = members.iter().find(|member| member.address == address) else {
            let known: Vec<&str> = members.iter().map(|member| member.address.as_str()).collect();
            return Err(StaysError::Unknown { address, known: known.join(", ") });
        };
        if member.answers {
            return Err(StaysError::Runs(address));
        }
        // IMPORTANT: a change that too few agree on would still count for those who know it.
        let voters = || members.iter().filter(|it| it.votes);
        let (here, all) = (voters().filter(|it| it.answers).count(), voters().count());
        if 2 * here <= all {
            return Err(StaysError::Alone(format!("{here} of {all}")));
        }
        let own = members.iter().find(|member| member.here);
        let own = own.ok_or_else(|| StaysError::Alone("this one has not joined yet".into()))?;
        // It knows who leads.
        match self.peer(&own.address).call(Call::Leave { address }, Bytes::new()).await {
            Ok(Answer::Left) => Ok(()),
            Ok(Answer::Failed { what }) => Err(StaysError::Alone(what)),
            Ok(other) => Err(StaysError::Alone(format!("{other:?}"))),
            Err(error) => Err(StaysError::Alone(error.to_string())),
        }
    }
}

/// What a store has others agree with.
#[derive(Debug)]
pub struct Agreed(pub Arc<Voice>);

impl Agreed {
    /// Why nobody takes what this recorder sends.
    fn alone(&self) -> StoreError {
        StoreError::Alone { what: self.trouble().unwrap_or_else(|| TOO_FEW.into()) }
    }
}

impl Agree for Agreed {
    fn rows(&self, batch: Vec<u8>, key: Option<Key>) -> Result<Told, StoreError> {
        let told = self.0.send(batch, Head { key, ..Head::default() });
        told.map(|done| done.told).ok_or_else(|| self.alone())
    }

    fn change(&self, change: Change) -> Result<(), StoreError> {
        let told = self.0.send(Vec::new(), Head { change: Some(change), ..Head::default() });
        told.map(drop).ok_or_else(|| self.alone())
    }

    fn delete(&self, deletion: Deletion, resolved: Vec<Change>) -> Result<(), StoreError> {
        let first = Head { deletion: Some(deletion), ..Head::default() };
        let repeat = |change| Head { change: Some(change), repeats: true, ..Head::default() };
        let mut heads = std::iter::once(first).chain(resolved.into_iter().map(repeat));
        heads.try_for_each(|head| {
            self.0.send(Vec::new(), head).map(drop).ok_or_else(|| self.alone())
        })
    }

    fn rollups(&self, batch: Vec<u8>, basis: u64) -> Result<Option<u64>, StoreError> {
        let done = self.0.send(batch, Head { basis: Some(basis), ..Head::default() });
        let done = done.ok_or_else(|| self.alone())?;
        Ok((done.told == Told::Written).then_some(done.index))
    }

    fn captured(&self, captured: Captured) -> Result<u64, StoreError> {
        let done = match captured {
            Captured::Samples(samples) => {
                self.0.send(samples, Head { samples: true, ..Head::default() })
            }
            Captured::Rows { batch, from } => self.0.send(batch, Head { from, ..Head::default() }),
        };
        done.map(|done| done.known).ok_or_else(|| self.alone())
    }

    fn known(&self, samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize {
        self.0.writers.read().known(samples)
    }

    fn rank(&self, topic: &str) -> usize {
        let known = self.0.raft.server_metrics().borrow().membership_config.clone();
        let weight = |node: u64| {
            let mut hash = Sha256::new_with_prefix(node.to_le_bytes());
            hash.update(topic);
            hash.finalize()
        };
        let own = weight(self.0.me);
        let is_in = known.membership().voter_ids().any(|node| node == self.0.me);
        let others = known.membership().voter_ids().filter(|node| *node != self.0.me);
        // Whoever is still joining comes last.
        others.filter(|node| !is_in || weight(*node) > own).count().max(usize::from(!is_in))
    }

    fn is_over(&self) -> bool {
        self.0.raft.metrics().borrow().running_state.is_err()
    }

    fn trouble(&self) -> Option<String> {
        self.0.trouble()
    }

    fn introduce(&self, own: Option<(String, Mourn)>) {
        let file = self.0.dir.join(CALLED);
        let written = match &own {
            Some((called, mourn)) => {
                // It was killed, and maybe before the others knew it.
                if let Ok(before) = fs::read_to_string(&file) {
                    mourn(&before);
                }
                fs::write(&file, called)
            }
            None => fs::remove_file(&file),
        };
        if let Err(error) = written {
            tracing::debug!(%error, "{}", file.display());
        }
        *self.0.called.lock() = own;
    }

    fn reached(&self) -> u64 {
        *self.0.reached.borrow()
    }

    fn wait_for(&self, reached: u64) -> bool {
        if Agree::reached(self) >= reached {
            return true;
        }
        let mut now = self.0.reached.clone();
        let wait = async move {
            timeout(OWN, now.wait_for(|now| *now >= reached)).await.is_ok_and(|now| now.is_ok())
        };
        self.0.wait(wait).unwrap_or(false)
    }

    fn catch_up(&self) {
        let voice = self.0.clone();
        let last = self.0.wait(async move { voice.leaders_last().await });
        if let Some(last) = last.flatten() {
            self.wait_for(last);
        }
    }

    fn visit(&self, address: &str) -> io::Result<TcpStream> {
        let (greeter, address) = (self.0.greeter.clone(), address.to_owned());
        let connected = self.0.wait(async move { visit(&address, &greeter).await });
        connected.unwrap_or_else(|| Err(io::ErrorKind::NotConnected.into()))
    }

    fn welcome(&self, host: Host) {
        *self.0.host.lock() = Some(host);
    }

    fn borrow(&self, volume: u64) -> Result<Loans, String> {
        self.0.borrow(volume)
    }

    fn lost(&self) -> u64 {
        self.0.borrowed.lost.load(Ordering::Acquire)
    }

    fn shares(&self) -> Shares {
        self.0.shares()
    }

    fn arrange(&self, change: Arrange) -> Result<(), StaysError> {
        self.0.arrange(change)
    }

    fn members(&self) -> Vec<Member> {
        let voice = self.0.clone();
        self.0.wait(async move { voice.members().await }).unwrap_or_default()
    }

    fn members_with_damage(&self) -> Vec<(Member, u64)> {
        let voice = self.0.clone();
        self.0.wait(async move { voice.members_with_damage().await }).unwrap_or_default()
    }

    fn remove(&self, address: &str) -> Result<(), StaysError> {
        let (voice, address) = (self.0.clone(), address.to_owned());
        let removed = self.0.wait(async move { voice.remove(address).await });
        removed.unwrap_or_else(|| Err(StaysError::Alone("this one ends".into())))
    }
}

/// What is left of a cluster that this recorder has taken part in until now: what only it would have is not taken.
#[derive(Debug)]
pub struct Ended;

impl Agree for Ended {
    fn rows(&self, _: Vec<u8>, _: Option<Key>) -> Result<Told, StoreError> {
        Err(StoreError::Closed)
    }

    fn change(&self, _: Change) -> Result<(), StoreError> {
        Err(StoreError::Closed)
    }
}
