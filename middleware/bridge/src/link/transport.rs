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

use std::collections::HashMap;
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
use super::sender::{LinkEvent, LinkSender};
use crate::context::{BridgeContext, LinkState};
use crate::options::is_site;
use crate::signal::poll_until;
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
}

type Mailboxes = Arc<Mutex<HashMap<String, Mailbox>>>;

/// All links, until it is closed.
pub struct Transport {
    session: zenoh::Session,
    events: Sender<TransportEvent>,
    thread: JoinHandle<()>,
}

impl Transport {
    /// Subscribes to other bridges and programs, and then announces this bridge.
    pub fn open(
        context: &Arc<BridgeContext>,
        session: zenoh::Session,
        mode: Mode,
    ) -> Result<Self, Error> {
        let site = &context.store.site;
        let run = session.zid().to_string();
        let mailboxes = Mailboxes::default();
        let (events, event_queue) = crossbeam_channel::bounded(MAX_QUEUED_MESSAGES);

        subscribe_to_messages(&session, context.clone(), mailboxes.clone(), events.clone())?;
        subscribe_to_tokens(&session, site.clone(), run.clone(), events.clone())?;
        programs::subscribe(context, &session)?;
        let outdated = OutdatedBridges::watch(context, &session)?;
        let token =
            session.liveliness().declare_token(format!("tidewire/{site}/@log/{run}")).wait()?;

        let mut dispatcher = Dispatcher {
            context: context.clone(),
            session: session.clone(),
            mailboxes,
            runs: HashMap::new(),
            threads: Vec::new(),
        };
        let thread = spawn("bridge-sites", move || {
            dispatcher.run(&event_queue, &outdated, mode);
            // Other sites ignore acknowledgements once the token is gone.
            poll_until(CLOSE_TIMEOUT, || dispatcher.threads.iter().all(JoinHandle::is_finished));
            drop(token);
        })?;
        Ok(Self { session, events, thread })
    }

    /// Stops the dispatcher and closes the zenoh session. Call it after the bridge has ended.
    pub fn close(self) -> Result<(), Error> {
        let _ = self.events.send(TransportEvent::End);
        let _ = self.thread.join();
        Ok(self.session.close().wait()?)
    }
}

fn subscribe_to_messages(
    session: &zenoh::Session,
    context: Arc<BridgeContext>,
    mailboxes: Mailboxes,
    events: Sender<TransportEvent>,
) -> zenoh::Result<()> {
    let key = format!("tidewire/{}/@link/*", context.store.site);
    let on_message = move |sample: zenoh::sample::Sample| {
        let site = sample.key_expr().as_str().rsplit('/').next().unwrap_or_default();
        let bytes = Bytes::from(sample.payload().to_bytes().into_owned());
        let Some(message) = Message::parse(bytes) else { return };

        let received = Instant::now();
        match mailboxes.lock().get(site) {
            Some(mailbox) => mailbox.deliver(&context, message, received),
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
    fn deliver(&self, context: &BridgeContext, message: Message, received: Instant) {
        match message {
            Message::Request(session_id, request) => {
                let _ = self.requests.try_send(ReceivedRequest { session_id, request, received });
            }
            Message::Response(session_id, response) => {
                // The queue itself is unbounded, so that it always takes a change of reachability.
                if self.events.len() < MAX_QUEUED_MESSAGES {
                    self.notify(context, LinkEvent::Response(session_id, response));
                }
            }
        }
    }

    fn notify(&self, context: &BridgeContext, event: LinkEvent) {
        // This fails only after the sender has ended with the bridge.
        let _ = self.events.send(event);
        context.store.events.raise();
    }
}

/// Starts the sender and receiver of each site, and notifies them of its liveliness.
struct Dispatcher {
    context: Arc<BridgeContext>,
    session: zenoh::Session,
    mailboxes: Mailboxes,
    /// The runs of each site's bridge that seem alive, oldest first: a killed one is detected only
    /// later.
    runs: HashMap<String, Vec<String>>,
    threads: Vec<JoinHandle<()>>,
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
                    mailbox.notify(&self.context, LinkEvent::Reachable(is_reachable));
                }
            }
            TransportEvent::Message { message, received, .. } => {
                mailbox.deliver(&self.context, message, received)
            }
            TransportEvent::End => {}
        }
    }

    /// Gives the link to the newest run of a site. Returns `None` if that is the same as before,
    /// and else whether the site is reachable now.
    fn update_runs(&mut self, site: &str, run: String, is_alive: bool) -> Option<bool> {
        let runs = self.runs.entry(site.to_owned()).or_default();
        let newest_before = runs.last().cloned();
        if !is_alive {
            runs.retain(|known| *known != run);
        } else if !runs.contains(&run) {
            runs.push(run);
        }

        let link = self.context.links.lock().get(site).cloned();
        if let Some(link) = link
            && let Some((newest, displaced)) = runs.split_last()
        {
            let mut link = link.lock();
            link.run.clone_from(newest);
            link.displaced_runs = displaced.to_vec();
        }

        let has_changed = runs.last() != newest_before.as_ref();
        has_changed.then_some(!runs.is_empty())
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
            publisher: publisher.allowed_destination(Locality::Remote).wait()?,
        });

        let (events, event_queue) = crossbeam_channel::unbounded();
        let (requests, request_queue) = crossbeam_channel::bounded(MAX_QUEUED_MESSAGES);
        let sender = LinkSender::new(self.context.clone(), link.clone());
        let receiver = LinkReceiver::new(self.context.clone(), link);
        self.threads.push(spawn("bridge-send", move || sender.run(&event_queue))?);
        self.threads.push(spawn("bridge-receive", move || receiver.run(&request_queue))?);
        Ok(Mailbox { events, requests })
    }
}
