//! Carries messages over zenoh. Each discovered site gets a sender and a receiver, each on a thread of its own.
//!
//! | key | what it is |
//! |---|---|
//! | `tidewire/SITE/@log/RUN` | the token of a bridge; RUN is new with each start |
//! | `tidewire/SITE/@link/FROM` | messages for a site |

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use crossbeam_channel::{RecvTimeoutError, Sender};
use parking_lot::Mutex;
use zenoh::Wait;
use zenoh::bytes::ZBytes;
use zenoh::pubsub::Publisher;
use zenoh::qos::CongestionControl;
use zenoh::sample::{Locality, SampleKind};

use super::message::{Message, Request, run_id};
use super::outdated::OutdatedBridges;
use super::programs;
use super::receiver::LinkReceiver;
use super::sender::{LinkEvent, LinkSender};
use crate::context::{Context, LinkState};
use crate::options::is_site;
use crate::signal::poll_until;
use crate::{Error, Mode, spawn};

/// Bounded, since any program on zenoh can announce more.
const MAX_SITES: usize = 1024;

/// A site only sends a window of messages. Beyond this they are dropped, and resent.
const MAX_QUEUED_MESSAGES: usize = 16_384;

/// How often outdated bridges are told about new topics.
const NOTICE_INTERVAL: Duration = Duration::from_millis(200);

/// Bytes of the TCP, IP and Ethernet headers.
pub const PACKET_HEADER_BYTES: usize = 66;

/// A message's approximate size on the wire, with zenoh's framing and the packet headers.
pub fn on_wire(message: usize) -> usize {
    let framed = message + 16;
    framed + framed.div_ceil(1448) * PACKET_HEADER_BYTES
}

/// The link to one site.
pub struct Link {
    pub site: String,
    pub state: Arc<Mutex<LinkState>>,
    /// The id of this bridge's run.
    pub own_run: u64,
    /// Bytes of responses that are not yet charged to the bandwidth limit.
    pub response_bytes: AtomicU64,
    publisher: Publisher<'static>,
}

impl Link {
    /// Returns the message's size. If it cannot be sent, the other side notices the gap.
    pub fn send(&self, message: &Message) -> usize {
        let mut writer = ZBytes::writer();
        message.to_pieces().into_iter().for_each(|piece| writer.append(piece.into()));
        let bytes = writer.finish();
        let size = bytes.len();
        if let Err(error) = self.publisher.put(bytes).wait() {
            tracing::debug!(site = self.site, %error, "a message could not be sent");
        }
        if let Message::Response(..) = message {
            self.response_bytes.fetch_add(on_wire(size) as u64, Ordering::Relaxed);
        }
        self.state.lock().sent += on_wire(size) as u64;
        size
    }
}

/// What zenoh's threads hand over. They must not block.
enum Event {
    Token { site: String, run: String, is_reachable: bool },
    Message(String, Message, Instant),
    End,
}

#[derive(Clone)]
struct Mailbox {
    events: Sender<LinkEvent>,
    requests: Sender<(u32, Request, Instant)>,
}

type Mailboxes = Arc<Mutex<HashMap<String, Mailbox>>>;

/// All links, until it is closed.
pub struct Transport {
    session: zenoh::Session,
    events: Sender<Event>,
    thread: JoinHandle<()>,
}

impl Transport {
    pub fn open(
        context: &Arc<Context>,
        session: zenoh::Session,
        mode: Mode,
    ) -> Result<Self, Error> {
        let (site, run) = (context.store.site.clone(), session.zid().to_string());
        let (mailboxes, (events, event_queue)) =
            (Mailboxes::default(), crossbeam_channel::bounded(MAX_QUEUED_MESSAGES));
        let take = {
            let (context, mailboxes, events) = (context.clone(), mailboxes.clone(), events.clone());
            move |sample: zenoh::sample::Sample| {
                let from = sample.key_expr().as_str().rsplit('/').next().unwrap_or_default();
                let bytes = Bytes::from(sample.payload().to_bytes().into_owned());
                let Some(message) = Message::parse(bytes) else { return };
                let now = Instant::now();
                match mailboxes.lock().get(from) {
                    Some(mailbox) => mailbox.take(&context, message, now),
                    None => drop(events.try_send(Event::Message(from.to_owned(), message, now))),
                }
            }
        };
        let messages = session.declare_subscriber(format!("tidewire/{site}/@link/*"));
        messages.allowed_origin(Locality::Remote).callback(take).background().wait()?;
        let see = {
            let (events, own, own_run) = (events.clone(), site.clone(), run.clone());
            move |token: zenoh::sample::Sample| {
                let key = token.key_expr().as_str().strip_prefix("tidewire/");
                let Some((site, run)) = key.and_then(|key| key.split_once("/@log/")) else {
                    return;
                };
                let is_reachable = token.kind() == SampleKind::Put;
                if site != own {
                    let (site, run) = (site.to_owned(), run.to_owned());
                    let _ = events.try_send(Event::Token { site, run, is_reachable });
                } else if run != own_run && is_reachable {
                    tracing::warn!(
                        "another bridge calls its site {own:?}, too: give each site a name of its own"
                    );
                }
            }
        };
        let tokens = session.liveliness();
        let bridges = tokens.declare_subscriber("tidewire/*/@log/*").history(true);
        bridges.callback(see).background().wait()?;
        programs::subscribe(context, &session)?;
        let outdated = OutdatedBridges::watch(context, &session)?;
        let token = tokens.declare_token(format!("tidewire/{site}/@log/{run}")).wait()?;
        let (context, (runs, threads)) = (context.clone(), Default::default());
        let mut dispatcher =
            Dispatcher { context, session: session.clone(), mailboxes, runs, threads };
        let work = move || {
            let mut may_need_client_mode = mode == Mode::Peer;
            loop {
                match event_queue.recv_timeout(NOTICE_INTERVAL) {
                    Ok(Event::End) | Err(RecvTimeoutError::Disconnected) => break,
                    Ok(event) => dispatcher.handle(event),
                    Err(RecvTimeoutError::Timeout) => {
                        outdated.notify();
                        if may_need_client_mode && dispatcher.has_only_routers() {
                            may_need_client_mode = false;
                            tracing::warn!(
                                "a zenoh router passes nothing between peers: give the bridges --mode client"
                            );
                        }
                    }
                }
            }
            // Lets the receivers send their last acknowledgements.
            let is_done = || dispatcher.threads.iter().all(JoinHandle::is_finished);
            poll_until(Duration::from_millis(500), is_done);
            drop(token);
        };
        Ok(Self { session, events, thread: spawn("bridge-sites", work)? })
    }

    /// After the bridge has ended.
    pub fn close(self) -> Result<(), Error> {
        let _ = self.events.send(Event::End);
        let _ = self.thread.join();
        Ok(self.session.close().wait()?)
    }
}

impl Mailbox {
    fn take(&self, context: &Context, message: Message, received: Instant) {
        match message {
            Message::Request(id, request) => drop(self.requests.try_send((id, request, received))),
            Message::Response(session, response) if self.events.len() < MAX_QUEUED_MESSAGES => {
                self.notify(context, LinkEvent::Response(session, response))
            }
            Message::Response(..) => {}
        }
    }

    fn notify(&self, context: &Context, event: LinkEvent) {
        // Its sender ends with the bridge.
        let _ = self.events.send(event);
        context.store.events.raise();
    }
}

/// Starts the sender and receiver of each site, and notifies them of its liveliness.
struct Dispatcher {
    context: Arc<Context>,
    session: zenoh::Session,
    mailboxes: Mailboxes,
    /// The runs of each site's bridge that seem alive, oldest first: a killed one is detected only later.
    runs: HashMap<String, Vec<String>>,
    threads: Vec<JoinHandle<()>>,
}

impl Dispatcher {
    fn handle(&mut self, event: Event) {
        let (Event::Token { site, .. } | Event::Message(site, ..)) = &event else { return };
        let mailbox = match self.mailbox(site) {
            Ok(Some(mailbox)) => mailbox,
            Ok(None) => return,
            Err(error) => return tracing::error!("nothing is sent to site {site:?}: {error}"),
        };
        match event {
            Event::Token { site, run, is_reachable } => {
                if let Some(is_reachable) = self.update_runs(&site, run, is_reachable) {
                    mailbox.notify(&self.context, LinkEvent::Reachable(is_reachable));
                }
            }
            Event::Message(_, message, received) => mailbox.take(&self.context, message, received),
            Event::End => {}
        }
    }

    /// Gives the link to the newest run. If that is another one now, returns whether there is any.
    fn update_runs(&mut self, site: &str, run: String, is_alive: bool) -> Option<bool> {
        let runs = self.runs.entry(site.to_owned()).or_default();
        let newest_before = runs.last().cloned();
        if !is_alive {
            runs.retain(|known| *known != run);
        } else if !runs.contains(&run) {
            runs.push(run);
        }
        let link = self.context.links.lock().get(site).cloned();
        if let Some((link, (newest, displaced))) = link.zip(runs.split_last()) {
            let mut link = link.lock();
            link.run.clone_from(newest);
            link.displaced_runs = displaced.to_vec();
        }
        (runs.last() != newest_before.as_ref()).then_some(!runs.is_empty())
    }

    /// Whether a router is linked, and no other site has been heard of.
    fn has_only_routers(&self) -> bool {
        self.runs.is_empty() && self.session.info().routers_zid().wait().next().is_some()
    }

    fn mailbox(&mut self, site: &str) -> Result<Option<Mailbox>, Error> {
        let known = self.mailboxes.lock().get(site).cloned();
        if known.is_some() || !is_site(site) || self.threads.len() >= 2 * MAX_SITES {
            return Ok(known);
        }
        let key = format!("tidewire/{site}/@link/{}", self.context.store.site);
        let publisher = self.session.declare_publisher(key);
        let publisher = publisher.congestion_control(CongestionControl::Block).express(true);
        let link = Arc::new(Link {
            site: site.to_owned(),
            state: self.context.links.lock().entry(site.to_owned()).or_default().clone(),
            own_run: run_id(&self.session.zid().to_string()),
            response_bytes: AtomicU64::new(0),
            publisher: publisher.allowed_destination(Locality::Remote).wait()?,
        });
        let (events, event_queue) = crossbeam_channel::unbounded();
        let (requests, request_queue) = crossbeam_channel::bounded(MAX_QUEUED_MESSAGES);
        let sender = LinkSender::new(self.context.clone(), link.clone());
        let receiver = LinkReceiver::new(self.context.clone(), link);
        self.threads.push(spawn("bridge-send", move || sender.run(&event_queue))?);
        self.threads.push(spawn("bridge-receive", move || receiver.run(&request_queue))?);
        let mailbox = Mailbox { events, requests };
        Ok(Some(self.mailboxes.lock().entry(site.to_owned()).or_insert(mailbox).clone()))
    }
}
