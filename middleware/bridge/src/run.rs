use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_bus::Participant;
use tidewire_idl::TypeRegistry;
use tidewire_qos::Profile;
use zenoh::Wait;
use zenoh::sample::{Locality, SampleKind};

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
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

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
    /// Samples of this site that another one will not get: it did not come back, or was slower than the
    /// writers of a BEST_EFFORT topic.
    pub unsent: Arc<AtomicU64>,
    /// Samples of other sites that did not come, for the same reasons.
    pub missed: Arc<AtomicU64>,
    /// Topics of other sites that wait for a reader here.
    pub held: Arc<Mutex<Vec<String>>>,
    /// `received`, by topic.
    pub written: Arc<Mutex<HashMap<String, u64>>>,
}

/// The side of the domain.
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
}

/// Bridges until `stop` is set. Instances of `types` are told apart, also those whose samples come over
/// DDS. `ready` is called once when both sides are open.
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
    let _feeds = session
        .declare_queryable(format!("tidewire/{}/@feed/{run}/**", options.site))
        .callback({
            let query_queue = server.query_queue()?;
            // Its thread lives as long as this function.
            move |query| drop(query_queue.send(query))
        })
        .wait()?;
    let _topics = session
        .liveliness()
        .declare_subscriber("tidewire/*/@feed/*/**")
        .history(true)
        .callback({
            let lanes = lanes.clone();
            move |token| lanes.offer(&token)
        })
        .wait()?;
    let _programs = session
        .declare_subscriber("tidewire/*/**")
        .allowed_origin(Locality::Remote)
        .callback({
            let lanes = lanes.clone();
            move |sample| lanes.put(&sample)
        })
        .wait()?;
    let _bridges = session
        .liveliness()
        .declare_subscriber("tidewire/*/@here/*")
        .history(true)
        .callback({
            let (site, server) = (options.site.clone(), server.clone());
            move |token| match here_of(token.key_expr().as_str()) {
                Some((other, run)) if other != site => match token.kind() {
                    SampleKind::Put => server.come(other, run),
                    SampleKind::Delete => server.leave(other, run),
                },
                _ => {}
            }
        })
        .wait()?;
    let _older = session
        .liveliness()
        .declare_subscriber("tidewire/*/@bridge")
        .history(true)
        .callback(move |token| {
            if token.kind() == SampleKind::Put {
                warn_of_older(token.key_expr().as_str());
                older.fetch_add(1, Ordering::Relaxed);
            }
        })
        .wait()?;
    let _durable = session
        .liveliness()
        .declare_subscriber("tidewire/*/@log/*")
        .history(true)
        .callback(|token| {
            if token.kind() == SampleKind::Put {
                let site = token.key_expr().as_str().split('/').nth(1).unwrap_or_default();
                tracing::warn!("the bridge of site {site:?} is durable, so nothing crosses: say --durable at both sites");
            }
        })
        .wait()?;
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

/// Bridges that know nothing of feeds have a token of this key.
fn warn_of_older(key: &str) {
    let site = key.split('/').nth(1).unwrap_or_default();
    tracing::warn!(
        "the bridge of site {site:?} is of an older release: it gets nothing from here, and what it sends \
         faster than readers here take it is lost; run the same release at all sites"
    );
}
