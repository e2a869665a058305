use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_bus::{BusError, Participant, RawReader, RawTopic, RawWriter, TopicFollower};
use tidewire_idl::{Sample, TypeHandle, TypeRegistry};
use tidewire_qos::{Profile, Qos};
use zenoh::Wait;
use zenoh::sample::{Locality, Sample as Token, SampleKind};

use crate::connect::Connecting;
use crate::lanes::{Lanes, Shared};
use crate::outbound::Outbound;
use crate::serve::FeedServer;
use crate::wire::{here_key, here_of};
use crate::{BridgeError, BridgeOptions};

/// Participants of bridges carry a name that starts so: how bridges know each other's samples.
pub const BRIDGE_NAME: &str = "tidewire-bridge:";

pub fn is_bridge(participant: &str) -> bool {
    participant.starts_with(BRIDGE_NAME)
}

/// How long shutdown waits for samples in flight, in both directions.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a new topic waits for the type that its writer announces.
pub const TYPE_TIMEOUT: Duration = Duration::from_millis(500);

/// Topics are examined on each discovery event, and at this interval.
const DISCOVERY_INTERVAL: Duration = Duration::from_millis(200);

/// Longer than any writer waits for the followers of its topic.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(10);

/// After this a client is ready although no router answers: nodes that need it start during an outage, too.
const READY_WITHOUT_ROUTER: Duration = Duration::from_secs(2);

/// What the bridge has done so far; readable while it runs. Clones share their counts.
#[derive(Clone, Debug, Default)]
pub struct BridgeStats {
    /// The other sites whose bridges can be reached, and which start of each it is.
    pub sites: Arc<Mutex<BTreeMap<String, String>>>,
    /// Samples of this site read for other ones.
    pub taken: Arc<AtomicU64>,
    /// Samples sent to other sites, counted for each.
    pub sent: Arc<AtomicU64>,
    /// Samples of other sites written here.
    pub received: Arc<AtomicU64>,
    /// Samples of other sites that could not be written: not ours, another version, no such QoS.
    pub refused: Arc<AtomicU64>,
    /// Those of `refused` that are of another type than their topic has here.
    pub other_type: Arc<AtomicU64>,
    /// Local samples that a site will not get: it did not reconnect, or was slower than a BEST_EFFORT topic's writers.
    pub unsent: Arc<AtomicU64>,
    /// Samples of other sites that did not come, for the same reasons.
    pub missed: Arc<AtomicU64>,
    /// Topics of other sites that wait for a reader here.
    pub held: Arc<Mutex<Vec<String>>>,
    /// `received`, by topic.
    pub written: Arc<Mutex<HashMap<String, u64>>>,
}

/// The bridge's side of the DDS domain.
pub struct Bus {
    pub participant: Participant,
    pub types: TypeRegistry,
    pub profile: Option<Profile>,
}

impl Bus {
    pub fn join(options: &BridgeOptions, types: &TypeRegistry) -> Result<Self, BridgeError> {
        let profile = options.qos.as_deref().map(|spec| {
            tidewire_qos::load(spec)
                .map_err(|source| BridgeError::Qos { spec: spec.to_owned(), source })
        });
        let profile = profile.transpose()?;
        let builder = Participant::builder()
            .domain(options.domain)
            .name(options.participant_name())
            .profile(profile.clone())
            .peers(options.peers.clone());
        let interfaces = options.interfaces.iter();
        let participant = interfaces
            .fold(builder, |builder, interface| builder.interface(interface.clone()))
            .build()
            .map_err(|source| BridgeError::Join { domain: options.domain, source })?;
        Ok(Self { participant, types: types.clone(), profile })
    }

    /// Makes writers wait until the bridge reads their topic.
    pub fn follow(&self, options: &BridgeOptions) -> Result<TopicFollower, BridgeError> {
        let follower = self.participant.relay_topics(&options.allow, &options.deny);
        follower.map_err(|source| BridgeError::Join { domain: options.domain, source })
    }

    /// Whether topics are due to be examined. `last` is when they were, and the count of [changes](Participant::changes) then.
    pub fn is_discovery_due(&self, last: &mut Option<(Instant, u64)>) -> bool {
        // Read first, so that a concurrent change is found next time.
        let changes = self.participant.changes();
        let is_due =
            last.is_none_or(|(then, seen)| seen != changes || then.elapsed() >= DISCOVERY_INTERVAL);
        if is_due {
            *last = Some((Instant::now(), changes));
        }
        is_due
    }

    /// Whether a sample was written at this site, and not by a bridge.
    pub fn is_local(&self, Sample { info, .. }: &Sample) -> bool {
        info.writer.prefix() != self.participant.guid_prefix() && !is_bridge(&info.point)
    }

    /// Logs why, if there can be none.
    pub fn reader(&self, raw: &RawTopic, ty: Option<&TypeHandle>, qos: &Qos) -> Option<RawReader> {
        let reader = match ty {
            Some(ty) => self.participant.raw_reader_of(raw, ty, qos),
            None => self.participant.raw_reader(raw, qos),
        };
        reader
            .inspect_err(|error| tracing::warn!(topic = %raw.name, %error, "topic not bridged"))
            .ok()
    }

    /// Returns once the topic's followers, such as a recorder, have seen the writer and read the topic.
    pub fn writer(
        &self,
        raw: &RawTopic,
        ty: Option<&TypeHandle>,
        qos: &Qos,
    ) -> Result<RawWriter, BusError> {
        let writer = match ty {
            Some(ty) => self.participant.raw_writer_of(raw, ty, qos)?,
            None => self.participant.raw_writer(raw, qos)?,
        };
        writer.wait_for_followers(FOLLOWER_TIMEOUT);
        Ok(writer)
    }
}

/// Bridges until `stop` is set. `types` give the instance keys of samples from DDS. `ready` is called once both sides are open.
///
/// # Errors
/// Invalid options, a domain that cannot be joined, or zenoh cannot start. An unreachable site is no error: it is retried for ever.
pub fn run(
    options: &BridgeOptions,
    types: &TypeRegistry,
    stop: &AtomicBool,
    stats: &BridgeStats,
    ready: impl FnOnce(),
) -> Result<(), BridgeError> {
    options.check()?;
    let filter = options.filter()?;
    let bus = Arc::new(Bus::join(options, types)?);
    let participant = &bus.participant;
    let (connecting, begun) = (Connecting::start(options, options.zenoh()?)?, Instant::now());
    let mut ready = Some(ready);
    let session = loop {
        if let Some(session) = connecting.poll(Duration::from_millis(20))? {
            break session;
        }
        if stop.load(Ordering::Relaxed) {
            return Ok(());
        }
        if let Some(ready) = ready.take_if(|_| begun.elapsed() > READY_WITHOUT_ROUTER) {
            ready();
        }
    };

    let run = session.zid().to_string();
    let shared = Shared::new((&options.site, &run), &bus, &session, stats);
    let lanes = Arc::new(Lanes::new(shared, filter));
    let server = FeedServer::new(stats);
    let older = Arc::new(AtomicUsize::new(0));
    let mut outbound = Outbound::new(options, &bus, &session, &server, &older)?;
    // These callbacks run on zenoh's thread of a link. Blocking in one stalls the link, which then closes.
    let (queries, tokens) = (server.query_queue()?, session.liveliness());
    let feeds = session.declare_queryable(format!("tidewire/{}/@feed/{run}/**", options.site));
    let _feeds = feeds.callback(move |query| drop(queries.send(query))).wait()?;
    let watch = |key: &'static str| tokens.declare_subscriber(key).history(true);
    let (for_tokens, for_samples) = (lanes.clone(), lanes.clone());
    let _topics =
        watch("tidewire/*/@feed/*/**").callback(move |it| for_tokens.offer(&it)).wait()?;
    let programs = session.declare_subscriber("tidewire/*/**").allowed_origin(Locality::Remote);
    let _programs = programs.callback(move |sample| for_samples.put(&sample)).wait()?;
    let (site, for_bridges) = (options.site.clone(), server.clone());
    let on_bridge = move |token: Token| match (here_of(token.key_expr().as_str()), token.kind()) {
        (Some((other, run)), SampleKind::Put) if other != site => for_bridges.come(other, run),
        (Some((other, run)), SampleKind::Delete) if other != site => for_bridges.leave(other, run),
        _ => {}
    };
    let _bridges = watch("tidewire/*/@here/*").callback(on_bridge).wait()?;
    // Bridges that know nothing of feeds have this token.
    let on_older = move |token: Token| {
        let Some(site) = new_site(&token) else { return };
        tracing::warn!(
            "the bridge of site {site:?} is of an older release: it gets nothing from here, and what it sends \
             faster than readers here take it is lost; run the same release at all sites"
        );
        older.fetch_add(1, Ordering::Relaxed);
    };
    let _older = watch("tidewire/*/@bridge").callback(on_older).wait()?;
    let on_durable = |token: Token| {
        let Some(site) = new_site(&token) else { return };
        tracing::warn!(
            "the bridge of site {site:?} is durable, so nothing is forwarded: pass --durable at both sites"
        );
    };
    let _durable = watch("tidewire/*/@log/*").callback(on_durable).wait()?;
    let _token = session.liveliness().declare_token(here_key(&options.site, &run)).wait()?;

    if let Some(ready) = ready {
        ready();
    }
    while !stop.load(Ordering::Relaxed) {
        outbound.discover()?;
        let is_more = outbound.drain()?;
        lanes.review();
        if !is_more {
            participant.wait(Duration::from_millis(20));
        }
    }
    // Samples from before the stop still cross. The deadline is for writers that never cease.
    let deadline = Instant::now() + DRAIN_TIMEOUT;
    while (outbound.drain()? || outbound.is_held()) && Instant::now() < deadline {
        if outbound.is_held() {
            participant.wait(Duration::from_millis(5));
        }
    }
    outbound.leave();
    std::thread::scope(|scope| {
        scope.spawn(|| lanes.close(DRAIN_TIMEOUT));
        server.close(DRAIN_TIMEOUT);
    });
    drop(outbound);
    session.close().wait()?;
    Ok(())
}

/// The site of a token that has appeared.
fn new_site(token: &Token) -> Option<&str> {
    token.key_expr().as_str().split('/').nth(1).filter(|_| token.kind() == SampleKind::Put)
}
