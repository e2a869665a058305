//! Messages over zenoh. Each site that is seen gets a courier and a porter, each on a thread of its own.
//!
//! | key | what it is |
//! |---|---|
//! | `tidewire/SITE/@log/RUN` | the token of a durable bridge; RUN is new with each start |
//! | `tidewire/SITE/@link/FROM` | messages for a site |

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Instant;

use bytes::Bytes;
use crossbeam_channel::Sender;
use parking_lot::Mutex;
use zenoh::Wait;
use zenoh::pubsub::Publisher;
use zenoh::qos::CongestionControl;
use zenoh::sample::{Locality, SampleKind};

use super::courier::{Courier, News};
use super::message::{Ask, Message};
use super::porter::Porter;
use crate::durable::Error;
use crate::durable::here::{Here, LinkState};
use crate::options::is_site;
use crate::wire::here_of;

/// Sites that a bridge talks to at most: whoever is on zenoh can make up more.
const SITES: usize = 1024;

/// Messages of a site that wait at most. It sends no more than are answered; beyond this they are lost, and come again.
const WAITING: usize = 16_384;

/// Bytes of the heads of TCP, IP and Ethernet.
pub const HEADS: usize = 66;

/// About how many bytes a message takes on the wire: zenoh frames it, and each packet has its heads.
pub fn on_wire(message: usize) -> usize {
    let framed = message + 16;
    framed + framed.div_ceil(1448) * HEADS
}

/// The way to one site.
pub struct Line {
    pub site: String,
    pub state: Arc<Mutex<LinkState>>,
    /// Bytes of answers that the limit on bandwidth has not been told of.
    pub answered: AtomicU64,
    publisher: Publisher<'static>,
}

impl Line {
    /// Returns the message's size. If it cannot go, the other side misses it and says so.
    pub fn send(&self, message: &Message) -> usize {
        let bytes = message.to_bytes();
        let size = bytes.len();
        if let Err(error) = self.publisher.put(bytes).wait() {
            tracing::debug!(site = self.site, %error, "a message could not be sent");
        }
        if let Message::Answer(..) = message {
            self.answered.fetch_add(on_wire(size) as u64, Ordering::Relaxed);
        }
        self.state.lock().sent += on_wire(size) as u64;
        size
    }
}

/// What zenoh's threads hand over. They must not wait for anything.
enum Event {
    Token { site: String, run: String, is_there: bool },
    Message(String, Message, Instant),
    End,
}

#[derive(Clone)]
struct Desk {
    news: Sender<News>,
    asks: Sender<(u32, Ask, Instant)>,
}

type Desks = Arc<Mutex<HashMap<String, Desk>>>;

/// All links, until it is closed.
pub struct Post {
    session: zenoh::Session,
    events: Sender<Event>,
    thread: JoinHandle<()>,
}

impl Post {
    pub fn open(here: &Arc<Here>, session: zenoh::Session) -> Result<Self, Error> {
        let (site, run) = (here.depot.site.clone(), session.zid().to_string());
        let (desks, (events, heard)) = (Desks::default(), crossbeam_channel::bounded(WAITING));
        let take = {
            let (here, desks, events) = (here.clone(), desks.clone(), events.clone());
            move |sample: zenoh::sample::Sample| {
                let from = sample.key_expr().as_str().rsplit('/').next().unwrap_or_default();
                let bytes = Bytes::from(sample.payload().to_bytes().into_owned());
                let Some(message) = Message::parse(bytes) else { return };
                match desks.lock().get(from) {
                    Some(desk) => desk.take(&here, message, Instant::now()),
                    None => drop(events.try_send(Event::Message(
                        from.to_owned(),
                        message,
                        Instant::now(),
                    ))),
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
                let is_there = token.kind() == SampleKind::Put;
                if site != own {
                    let _ = events.try_send(Event::Token {
                        site: site.to_owned(),
                        run: run.to_owned(),
                        is_there,
                    });
                } else if run != own_run && is_there {
                    tracing::warn!(
                        "another bridge calls its site {own:?}, too: give each site a name of its own"
                    );
                }
            }
        };
        let tokens = session.liveliness();
        tokens
            .declare_subscriber("tidewire/*/@log/*")
            .history(true)
            .callback(see)
            .background()
            .wait()?;
        let own = here.clone();
        let warn = move |token: zenoh::sample::Sample| {
            let Some((site, _)) = here_of(token.key_expr().as_str()) else { return };
            let what =
                format!("the bridge of site {site:?} is not durable: say --durable at both sites");
            own.note(
                "nothing crosses",
                if token.kind() == SampleKind::Put { Err(what) } else { Ok(()) },
            );
        };
        tokens
            .declare_subscriber("tidewire/*/@here/*")
            .history(true)
            .callback(warn)
            .background()
            .wait()?;
        let token = tokens.declare_token(format!("tidewire/{site}/@log/{run}")).wait()?;
        let mut clerk = Clerk {
            here: here.clone(),
            session: session.clone(),
            desks,
            runs: HashMap::new(),
            threads: Vec::new(),
        };
        let work = move || {
            heard
                .iter()
                .take_while(|event| !matches!(event, Event::End))
                .for_each(|event| clerk.hear(event));
            // Their last answers.
            let deadline = Instant::now() + std::time::Duration::from_millis(500);
            while !clerk.threads.iter().all(JoinHandle::is_finished) && Instant::now() < deadline {
                std::thread::sleep(std::time::Duration::from_millis(5));
            }
            drop(token);
        };
        Ok(Self { session, events, thread: crate::durable::spawn("bridge-sites", work)? })
    }

    /// After the bridge has ended.
    pub fn close(self) -> Result<(), Error> {
        let _ = self.events.send(Event::End);
        let _ = self.thread.join();
        Ok(self.session.close().wait()?)
    }
}

impl Desk {
    fn take(&self, here: &Here, message: Message, came: Instant) {
        match message {
            Message::Ask(session, ask) => drop(self.asks.try_send((session, ask, came))),
            Message::Answer(session, answer) if self.news.len() < WAITING => {
                self.tell(here, News::Answer(session, answer))
            }
            Message::Answer(..) => {}
        }
    }

    fn tell(&self, here: &Here, news: News) {
        // Its courier ends with the bridge.
        let _ = self.news.send(news);
        here.depot.news.raise();
    }
}

/// Opens the desks of sites, and tells them who is there.
struct Clerk {
    here: Arc<Here>,
    session: zenoh::Session,
    desks: Desks,
    /// The starts of each site's bridge that seem to be there: one that was killed is missed only later.
    runs: HashMap<String, BTreeSet<String>>,
    threads: Vec<JoinHandle<()>>,
}

impl Clerk {
    fn hear(&mut self, event: Event) {
        let (Event::Token { site, .. } | Event::Message(site, ..)) = &event else { return };
        let desk = match self.desk(site) {
            Ok(Some(desk)) => desk,
            Ok(None) => return,
            Err(error) => return tracing::error!("site {site:?} gets nothing: {error}"),
        };
        match event {
            Event::Token { site, run, is_there } => {
                let runs = self.runs.entry(site).or_default();
                let is_news =
                    if is_there { runs.insert(run) } else { runs.remove(&run) && runs.is_empty() };
                if is_news {
                    desk.tell(&self.here, News::There(is_there));
                }
            }
            Event::Message(_, message, came) => desk.take(&self.here, message, came),
            Event::End => {}
        }
    }

    fn desk(&mut self, site: &str) -> Result<Option<Desk>, Error> {
        let known = self.desks.lock().get(site).cloned();
        if known.is_some() || !is_site(site) || self.threads.len() >= 2 * SITES {
            return Ok(known);
        }
        let publisher = self
            .session
            .declare_publisher(format!("tidewire/{site}/@link/{}", self.here.depot.site));
        let publisher = publisher.congestion_control(CongestionControl::Block).express(true);
        let line = Arc::new(Line {
            site: site.to_owned(),
            state: self.here.links.lock().entry(site.to_owned()).or_default().clone(),
            answered: AtomicU64::new(0),
            publisher: publisher.allowed_destination(Locality::Remote).wait()?,
        });
        let ((news, heard), (asks, asked)) =
            (crossbeam_channel::unbounded(), crossbeam_channel::bounded(WAITING));
        let (courier, porter) =
            (Courier::new(self.here.clone(), line.clone()), Porter::new(self.here.clone(), line));
        self.threads.push(crate::durable::spawn("bridge-send", move || courier.run(&heard))?);
        self.threads.push(crate::durable::spawn("bridge-receive", move || porter.run(&asked))?);
        Ok(Some(self.desks.lock().entry(site.to_owned()).or_insert(Desk { news, asks }).clone()))
    }
}
