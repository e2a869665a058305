//! Carries messages over zenoh. Each discovered site gets a sender and a receiver, each on a thread
//! of its own.
//!
//! | key | what it is |
//! |---|---|
//! | `tidewire/SITE/@log/RUN` | the token of a bridge; RUN is new with each start |
//! | `tidewire/SITE/@link/FROM` | messages for a site |
//!
//! Zenoh's callbacks must not block, so they only queue what they get. A message goes straight to
//! its site's [`Mailbox`]. Liveliness tokens, and messages of sites that have no mailbox yet, go to
//! the [`Dispatcher`], which starts the threads.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use parking_lot::Mutex;
use zenoh::Wait;
use zenoh::bytes::ZBytes;
use zenoh::pubsub::Publisher;
use zenoh::qos::CongestionControl;
use zenoh::sample::{Locality, SampleKind};

use super::message::{Message, run_id};
use super::outdated::OutdatedBridges;
use super::programs;
use super::receiver::{LinkReceiver, ReceivedRequest};
use super::runs::SiteRuns;
use super::sender::{LinkEvent, LinkSender};
use crate::context::{BridgeContext, LinkState};
use crate::log::peer::PeerState;
use crate::options::is_site;
use crate::signal::{Signal, poll_until};
use crate::{Error, Mode, spawn};

/// The number of sites is bounded, since any program on zenoh can announce more.
const MAX_SITES: usize = 1024;
const THREADS_PER_SITE: usize = 2;

/// How long the receivers get at the end to send their last acknowledgements.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// A site only sends a window of messages. Beyond this they are dropped, and resent.
const MAX_QUEUED_MESSAGES: usize = 16_384;

/// How often outdated bridges are told about new topics.
const NOTICE_INTERVAL: Duration = Duration::from_secs(2);

/// Bytes of the TCP, IP and Ethernet headers.
pub const PACKET_HEADER_BYTES: usize = 66;

/// What a TCP packet carries on Ethernet.
const PACKET_PAYLOAD_BYTES: usize = 1448;

const ZENOH_FRAMING_BYTES: usize = 16;

/// A message's approximate size on the wire, with zenoh's framing and the packet headers.
pub fn wire_size(message_bytes: usize) -> usize {
    let framed = message_bytes + ZENOH_FRAMING_BYTES;
    framed + framed.div_ceil(PACKET_PAYLOAD_BYTES) * PACKET_HEADER_BYTES
}

/// The link to one site, which that site's sender and receiver share.
pub struct Link {
    pub site: String,
    pub state: Arc<Mutex<LinkState>>,
    /// The id of this bridge's run.
    pub own_run: u64,
    /// Bytes of responses that are not yet charged to the bandwidth limit.
    pub response_bytes: AtomicU64,
    /// Whether the site has sent more than keep-alives since this site's last message.
    pub is_site_active: AtomicBool,
    /// Wakes the sender.
    pub events: Arc<Signal>,
    /// Whether the transport was closed, although the bridge may go on with another one.
    pub is_closed: AtomicBool,
    publisher: Publisher<'static>,
}

impl Link {
    /// Sends a message, and returns its size. If it cannot be sent, the other side notices the gap.
    pub fn send(&self, message: &Message) -> usize {
        let mut writer = ZBytes::writer();
        for piece in message.to_pieces() {
            writer.append(piece.into());
        }
        let bytes = writer.finish();
        let size = bytes.len();
        if let Err(error) = self.publisher.put(bytes).wait() {
            tracing::debug!(site = self.site, %error, "a message could not be sent");
        }

        if let Message::Response(..) = message {
            self.response_bytes.fetch_add(wire_size(size) as u64, Ordering::Relaxed);
        }
        self.state.lock().sent += wire_size(size) as u64;
        size
    }
}

/// What the dispatcher is told.
enum TransportEvent {
    /// A bridge of another site has appeared or disappeared.
    Token {
        site: String,
        run: String,
        is_reachable: bool,
    },
    /// A site that had no mailbox has sent a message.
    Message {
        site: String,
        message: Message,
        received: Instant,
    },
    End,
}

/// The queues to a site's threads: `events` to its sender, and `requests` to its receiver.
#[derive(Clone)]
struct Mailbox {
    events: Sender<LinkEvent>,
    requests: Sender<ReceivedRequest>,
    link: Arc<Link>,
}

type Mailboxes = Arc<Mutex<HashMap<String, Mailbox>>>;

/// All links, until it is closed.
pub struct Transport {
    session: zenoh::Session,
    events: Sender<TransportEvent>,
    thread: JoinHandle<()>,
    deaf_peer: DeafPeer,
}

/// The zenoh id of a program that stays connected without appearing as a bridge, if there is one.
type DeafPeer = Arc<Mutex<Option<String>>>;

impl Transport {
    /// Subscribes to other bridges and programs, and then announces this bridge.
    pub fn open(
        context: &Arc<BridgeContext>,
        session: zenoh::Session,
        mode: Mode,
        uses_credentials: bool,
    ) -> Result<Self, Error> {
        let site = &context.store.site;
        let run = session.zid().to_string();
        let mailboxes = Mailboxes::default();
        let (events, event_queue) = crossbeam_channel::bounded(MAX_QUEUED_MESSAGES);

        subscribe_to_messages(&session, site, mailboxes.clone(), events.clone())?;
        subscribe_to_tokens(&session, site.clone(), run.clone(), events.clone())?;
        programs::subscribe(context, &session)?;
        let outdated = OutdatedBridges::watch(context, &session)?;
        let token =
            session.liveliness().declare_token(format!("tidewire/{site}/@log/{run}")).wait()?;

        let deaf_peer = DeafPeer::default();
        let mut dispatcher = Dispatcher {
            deaf_peer: deaf_peer.clone(),
            context: context.clone(),
            session: session.clone(),
            mailboxes,
            runs: HashMap::new(),
            threads: Vec::new(),
            unadmitted: uses_credentials.then(HashSet::new),
        };
        let thread = spawn("bridge-sites", move || {
            dispatcher.run(&event_queue, &outdated, mode);
            dispatcher.close_links();
            // Other sites ignore acknowledgements once the token is gone.
            poll_until(CLOSE_TIMEOUT, || dispatcher.threads.iter().all(JoinHandle::is_finished));
            drop(token);
        })?;
        Ok(Self { session, events, thread, deaf_peer })
    }

    /// The id of a peer that does not seem to admit this bridge, if credentials are in use.
    pub fn deaf_peer(&self) -> Option<String> {
        self.deaf_peer.lock().clone()
    }

    /// Stops the dispatcher and closes the zenoh session. The links end with it.
    pub fn close(self) -> Result<(), Error> {
        let _ = self.events.send(TransportEvent::End);
        let _ = self.thread.join();
        Ok(self.session.close().wait()?)
    }
}

fn subscribe_to_messages(
    session: &zenoh::Session,
    own_site: &str,
    mailboxes: Mailboxes,
    events: Sender<TransportEvent>,
) -> zenoh::Result<()> {
    let key = format!("tidewire/{own_site}/@link/*");
    let on_message = move |sample: zenoh::sample::Sample| {
        let site = sample.key_expr().as_str().rsplit('/').next().unwrap_or_default();
        let bytes = Bytes::from(sample.payload().to_bytes().into_owned());
        let Some(message) = Message::parse(bytes) else { return };

        let received = Instant::now();
        match mailboxes.lock().get(site) {
            Some(mailbox) => mailbox.deliver(message, received),
            None => {
                let site = site.to_owned();
                let _ = events.try_send(TransportEvent::Message { site, message, received });
            }
        }
    };
    let subscriber = session.declare_subscriber(key).allowed_origin(Locality::Remote);
    subscriber.callback(on_message).background().wait()
}

fn subscribe_to_tokens(
    session: &zenoh::Session,
    own_site: String,
    own_run: String,
    events: Sender<TransportEvent>,
) -> zenoh::Result<()> {
    let on_token = move |token: zenoh::sample::Sample| {
        let Some(key) = token.key_expr().as_str().strip_prefix("tidewire/") else { return };
        let Some((site, run)) = key.split_once("/@log/") else { return };

        let is_reachable = token.kind() == SampleKind::Put;
        if site != own_site {
            let event =
                TransportEvent::Token { site: site.to_owned(), run: run.to_owned(), is_reachable };
            let _ = events.try_send(event);
        } else if run != own_run && is_reachable {
            tracing::warn!(
                "another bridge calls its site {own_site:?}, too: give each site a name of its own"
            );
        }
    };
    let subscriber = session.liveliness().declare_subscriber("tidewire/*/@log/*").history(true);
    subscriber.callback(on_token).background().wait()
}

impl Mailbox {
    /// Queues a message for the site's receiver or sender, and drops it if that queue is full.
    fn deliver(&self, message: Message, received: Instant) {
        match message {
            Message::Request(session_id, request) => {
                let _ = self.requests.try_send(ReceivedRequest { session_id, request, received });
            }
            Message::Response(session_id, response) => {
                // The queue itself is unbounded, so that it always takes a change of reachability.
                if self.events.len() < MAX_QUEUED_MESSAGES {
                    self.notify(LinkEvent::Response(session_id, response));
                }
            }
        }
    }

    fn notify(&self, event: LinkEvent) {
        // This fails only after the sender has ended with the bridge.
        let _ = self.events.send(event);
        self.link.events.raise();
    }
}

/// Starts the sender and receiver of each site, and notifies them of its liveliness.
struct Dispatcher {
    context: Arc<BridgeContext>,
    session: zenoh::Session,
    mailboxes: Mailboxes,
    /// The runs of each site's bridge that seem alive: a killed one is detected only later.
    runs: HashMap<String, SiteRuns>,
    threads: Vec<JoinHandle<()>>,
    /// If credentials are in use, the connected programs that were no known bridge at the last look.
    unadmitted: Option<HashSet<String>>,
    deaf_peer: DeafPeer,
}

impl Dispatcher {
    /// Handles events until the transport is closed.
    fn run(&mut self, events: &Receiver<TransportEvent>, outdated: &OutdatedBridges, mode: Mode) {
        let mut may_need_client_mode = mode == Mode::Peer;
        loop {
            match events.recv_timeout(NOTICE_INTERVAL) {
                Ok(TransportEvent::End) | Err(RecvTimeoutError::Disconnected) => return,
                Ok(event) => self.handle(event),
                Err(RecvTimeoutError::Timeout) => {
                    outdated.notify();
                    self.report_unadmitted();
                    if may_need_client_mode && self.has_only_routers() {
                        may_need_client_mode = false;
                        tracing::warn!(
                            "a zenoh router passes nothing between peers: give the bridges --mode client"
                        );
                    }
                }
            }
        }
    }

    /// Access control drops all messages of a certificate that it does not admit. Both ends then
    /// have a connection on which no bridge appears.
    fn report_unadmitted(&mut self) {
        let Some(before) = &mut self.unadmitted else { return };
        let connected = self.session.info().peers_zid().wait();
        let mut unknown: HashSet<String> = connected.map(|id| id.to_string()).collect();
        for run in self.runs.values().flat_map(SiteRuns::alive) {
            unknown.remove(run);
        }

        *self.deaf_peer.lock() = unknown.intersection(before).min().cloned();
        let outcome = if unknown.is_disjoint(before) {
            Ok(())
        } else {
            Err("its certificate is revoked, or is not for the site name that it is used with")
        };
        self.context.report("a connection is not admitted", outcome);
        *before = unknown;
    }

    /// Ends the threads of all links. A receiver ends when its queue is gone.
    fn close_links(&mut self) {
        for (_, Mailbox { link, .. }) in self.mailboxes.lock().drain() {
            link.is_closed.store(true, Ordering::Release);
            link.events.raise();
        }
    }

    fn handle(&mut self, event: TransportEvent) {
        let (TransportEvent::Token { site, .. } | TransportEvent::Message { site, .. }) = &event
        else {
            return;
        };
        let mailbox = match self.mailbox(site) {
            Ok(Some(mailbox)) => mailbox,
            Ok(None) => return,
            Err(error) => {
                tracing::error!("nothing is sent to site {site:?}: {error}");
                return;
            }
        };

        match event {
            TransportEvent::Token { site, run, is_reachable } => {
                if let Some(is_reachable) = self.update_runs(&site, run, is_reachable) {
                    mailbox.notify(LinkEvent::Reachable(is_reachable));
                }
            }
            TransportEvent::Message { message, received, .. } => mailbox.deliver(message, received),
            TransportEvent::End => {}
        }
    }

    /// Gives the link to the run that holds the site's name. Returns `None` if that is the same as
    /// before, and else whether the site is reachable now.
    fn update_runs(&mut self, site: &str, run: String, is_alive: bool) -> Option<bool> {
        let link = self.context.links.lock().get(site).cloned();
        let runs = self.runs.entry(site.to_owned()).or_default();
        let holder_before = runs.holder().cloned();
        if is_alive {
            runs.add(run, Instant::now());
        } else {
            // A bridge without a log on disk may be replaced by one that starts before it stops.
            let peers = &self.context.store.peers;
            let is_durable = peers.lock().get(site).is_some_and(PeerState::has_log_on_disk);
            let responded = link.as_ref().and_then(|link| link.lock().acknowledged_at);
            runs.remove(&run, responded.filter(|_| is_durable));
        }

        if let Some(link) = link {
            let mut link = link.lock();
            link.run = runs.holder().cloned().unwrap_or_default();
            link.twin_runs = runs.twins();
        }

        let has_changed = runs.holder() != holder_before.as_ref();
        has_changed.then_some(runs.holder().is_some())
    }

    /// Whether a router is linked, and no other site has been heard of.
    fn has_only_routers(&self) -> bool {
        self.runs.is_empty() && self.session.info().routers_zid().wait().next().is_some()
    }

    /// The mailbox of a site, whose link is started if it is new. `None` if the name is invalid, or
    /// there are too many sites.
    fn mailbox(&mut self, site: &str) -> Result<Option<Mailbox>, Error> {
        if let Some(known) = self.mailboxes.lock().get(site) {
            return Ok(Some(known.clone()));
        }
        if !is_site(site) || self.threads.len() >= THREADS_PER_SITE * MAX_SITES {
            return Ok(None);
        }

        let mailbox = self.start_link(site)?;
        self.mailboxes.lock().insert(site.to_owned(), mailbox.clone());
        Ok(Some(mailbox))
    }

    fn start_link(&mut self, site: &str) -> Result<Mailbox, Error> {
        let key = format!("tidewire/{site}/@link/{}", self.context.store.site);
        let publisher = self.session.declare_publisher(key);
        let publisher = publisher.congestion_control(CongestionControl::Block).express(true);
        let link = Arc::new(Link {
            site: site.to_owned(),
            state: self.context.links.lock().entry(site.to_owned()).or_default().clone(),
            own_run: run_id(&self.session.zid().to_string()),
            response_bytes: AtomicU64::new(0),
            is_site_active: AtomicBool::new(false),
            events: Arc::default(),
            is_closed: AtomicBool::new(false),
            publisher: publisher.allowed_destination(Locality::Remote).wait()?,
        });

        let (events, event_queue) = crossbeam_channel::unbounded();
        let (requests, request_queue) = crossbeam_channel::bounded(MAX_QUEUED_MESSAGES);
        let sender = LinkSender::new(self.context.clone(), link.clone());
        let receiver = LinkReceiver::new(self.context.clone(), link.clone());
        self.threads.push(spawn("bridge-send", move || sender.run(&event_queue))?);
        self.threads.push(spawn("bridge-receive", move || receiver.run(&request_queue))?);
        Ok(Mailbox { events, requests, link })
    }
}
