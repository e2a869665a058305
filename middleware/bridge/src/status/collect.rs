//! Computes the [`Status`] of a running bridge from its logs and links.
//!
//! The bridge works with *feeds*, of which a topic has one for each type and QoS of its writers.
//! The status sums them up by topic. A *consumer* of a feed is another site, or this site's bus.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::Ordering;
use std::time::Instant;

use tidewire_bus::now_ns;

use super::{Behind, Dropped, Flow, Site, Status};
use crate::context::{BridgeContext, LinkState};
use crate::log::Cursor;
use crate::log::feed::Feed;

/// How long a sample may be in flight before its consumer counts as lagging.
const MAX_IN_FLIGHT_NS: i64 = 3_000_000_000;

/// How long a connected site may be silent before the status says so.
const MAX_SILENCE_NS: i64 = 2 * MAX_IN_FLIGHT_NS;

/// Stands for this site's bus among the consumers. No site has an empty name.
const LOCAL_CONSUMER: &str = "";

/// Computes the status, and caches what the next one needs.
#[derive(Default)]
pub struct StatusCollector {
    /// The oldest entry that each consumer lacks, by the consumer's name and the feed's key.
    oldest: HashMap<(String, String), OldestMissing>,
    /// What had been sent to each site at the last status.
    sent: HashMap<String, SentBytes>,
}

/// Finding the time of an entry may take a read from disk, so it is kept until the consumer moves.
struct OldestMissing {
    cursor: Cursor,
    appended_at: Option<i64>,
}

struct SentBytes {
    bytes: u64,
    counted_at: Instant,
}

impl StatusCollector {
    pub fn collect(&mut self, context: &BridgeContext) -> Status {
        let feeds = context.store.feeds();
        let now = now_ns();

        let names: Vec<String> = context.store.peers.lock().keys().cloned().collect();
        let mut by_addressee: HashMap<Option<String>, Vec<&Feed>> = HashMap::new();
        for feed in feeds.iter().filter(|feed| feed.is_sent) {
            by_addressee.entry(context.addressee(feed)).or_default().push(feed);
        }
        let for_all = by_addressee.remove(&None).unwrap_or_default();
        let mut sites = Vec::new();
        for name in names {
            let mut sent_feeds = by_addressee.remove(&Some(name.clone())).unwrap_or_default();
            sent_feeds.extend(&for_all);
            sites.push(self.collect_site(context, name, &sent_feeds, now));
        }

        let mut troubles: Vec<String> = context.errors.lock().values().cloned().collect();
        troubles.extend(first_refusals(context, &sites));

        let mut flows: BTreeMap<(&str, &str), Flow> = BTreeMap::new();
        for feed in &feeds {
            let flow = flows.entry((feed.meta.origin(), &feed.meta.topic.name)).or_default();
            add_counts(flow, feed);
            self.add_local_backlog(flow, context, feed, now);
        }

        Status {
            site: context.store.site.clone(),
            running: true,
            time: now,
            log_bytes: feeds.iter().map(|feed| feed.log.size()).sum(),
            sites,
            topics: flows.into_values().collect(),
            refused: context.refused.load(Ordering::Relaxed),
            troubles,
        }
    }

    fn collect_site(
        &mut self,
        context: &BridgeContext,
        name: String,
        sent_feeds: &[&Feed],
        now: i64,
    ) -> Site {
        let link = match context.links.lock().get(&name) {
            Some(link) => link.lock().clone(),
            None => LinkState::default(),
        };
        let mut site = Site {
            site: name.clone(),
            joined: link.is_joined,
            to_come: link.to_come,
            twins: if link.is_joined || link.run.is_empty() { link.twin_runs.len() } else { 0 },
            ..Site::default()
        };

        for feed in sent_feeds {
            let Some(behind) = self.backlog_of_site(context, &name, feed) else { continue };
            site.behind.add(behind);
            if behind.samples > 0 {
                site.topics.entry(feed.meta.topic.name.clone()).or_default().add(behind);
            }
        }

        if let Some(peer) = context.store.peers.lock().get(&name) {
            site.heard = peer.heard;
            site.version.clone_from(&peer.version);
            site.free_bytes = peer.free_bytes;
            site.received_today = peer.received.on_day_of(now);
            site.clock_offset_ms = (peer.clock_offset / 1_000_000) as f64;
        }
        site.why = reason_for_lag(&site, &link, now);
        site.round_trip_ms = (link.round_trip > 0.0).then_some(link.round_trip * 1e3);
        site.bytes_per_second = self.measure_send_rate(name, link.sent);
        site
    }

    /// The bytes per second that went to a site since the last status, or 0 in the first one.
    fn measure_send_rate(&mut self, site: String, bytes: u64) -> u64 {
        let current = SentBytes { bytes, counted_at: Instant::now() };
        let Some(previous) = self.sent.insert(site, current) else { return 0 };
        let seconds = previous.counted_at.elapsed().as_secs_f64();
        ((bytes - previous.bytes) as f64 / seconds) as u64
    }

    /// What a site lacks of a feed; `None` if it does not get that feed.
    fn backlog_of_site(
        &mut self,
        context: &BridgeContext,
        site: &str,
        feed: &Feed,
    ) -> Option<Behind> {
        let indexes = feed.log.indexes();
        let mut peers = context.store.peers.lock();
        let peer = peers.get_mut(site)?;
        if !peer.wants(site, feed, &context.routes) {
            return None;
        }
        let delivered = peer.delivered_mut(&feed.key);
        let first = delivered.gaps(indexes.clone()).next().map_or(0, |gap| gap.start);
        let samples = delivered.count_missing(indexes);

        // The senders need this lock, and the next step may read from disk.
        drop(peers);
        Some(self.describe_backlog(site, feed, first, samples))
    }

    /// Adds how far a feed is published here, and why the rest waits.
    fn add_local_backlog(
        &mut self,
        flow: &mut Flow,
        context: &BridgeContext,
        feed: &Feed,
        now: i64,
    ) {
        let Some(position) = context.known_position(feed) else { return };
        let index = position.index();
        let indexes = feed.log.indexes();
        let samples = indexes.end - index.max(indexes.start);
        let waiting = self.describe_backlog(LOCAL_CONSUMER, feed, index, samples);
        flow.written += position.written.load(Ordering::Relaxed);
        flow.waiting.add(waiting);

        // The first reason that any feed of the topic gives is shown.
        if flow.why.is_none() {
            flow.why = position.error.lock().clone();
        }
        if flow.why.is_none() && waiting.is_late(now) {
            let why = "a RELIABLE reader here cannot keep up, or is not taking samples";
            flow.why = Some(why.to_owned());
        }
    }

    /// Finds the age and estimates the size of a backlog that begins at the index `first`.
    fn describe_backlog(
        &mut self,
        consumer: &str,
        feed: &Feed,
        first: u64,
        samples: u64,
    ) -> Behind {
        let key = (consumer.to_owned(), feed.key.clone());
        if samples == 0 {
            self.oldest.remove(&key);
            return Behind::default();
        }

        let oldest = self
            .oldest
            .entry(key)
            .or_insert_with(|| OldestMissing { cursor: Cursor::new(first), appended_at: None });
        if oldest.appended_at.is_none() || oldest.cursor.index() != first {
            oldest.cursor.seek(first);
            oldest.appended_at = oldest.cursor.peek_append_time(&feed.log);
        }

        let indexes = feed.log.indexes();
        let mean_bytes = feed.log.size() as f64 / (indexes.end - indexes.start).max(1) as f64;
        Behind { samples, bytes: (mean_bytes * samples as f64) as u64, since: oldest.appended_at }
    }
}

/// Gives a flow the names of one of its feeds, and adds that feed's counters.
fn add_counts(flow: &mut Flow, feed: &Feed) {
    flow.topic.clone_from(&feed.meta.topic.name);
    flow.from = feed.meta.origin().to_owned();
    flow.published_as = (feed.local_name != flow.topic).then(|| feed.local_name.clone());

    flow.samples += feed.log.next_index();
    flow.thinned += feed.thinned.load(Ordering::Relaxed);
    flow.undemanded += feed.undemanded.load(Ordering::Relaxed);
    for (loss, samples) in feed.losses.lock().iter() {
        match flow.dropped.iter_mut().find(|dropped| dropped.why == loss.why()) {
            Some(dropped) => dropped.samples += samples,
            None => flow.dropped.push(Dropped { samples: *samples, why: loss.why().to_owned() }),
        }
    }
}

impl Behind {
    fn add(&mut self, other: Self) {
        self.samples += other.samples;
        self.bytes += other.bytes;
        self.since = [self.since, other.since].into_iter().flatten().min();
    }

    fn is_late(&self, now: i64) -> bool {
        self.since.is_some_and(|since| now - since > MAX_IN_FLIGHT_NS)
    }
}

/// Why this bridge cannot join the sites that it has never joined, and which are therefore not listed.
fn first_refusals(context: &BridgeContext, listed: &[Site]) -> Vec<String> {
    let links = context.links.lock().clone();
    let unlisted = links.iter().filter(|(name, _)| {
        listed.binary_search_by(|site| site.site.as_str().cmp(name.as_str())).is_err()
    });
    unlisted
        .filter_map(|(name, link)| Some(format!("{name}: {}", link.lock().error.as_ref()?)))
        .collect()
}

/// Why a site lags; `None` if it only lacks samples in flight.
fn reason_for_lag(site: &Site, link: &LinkState, now: i64) -> Option<String> {
    if let Some(error) = &link.error {
        return Some(error.clone());
    }
    let Some(heard) = site.heard else { return Some("it has never been reached".to_owned()) };

    let reason = if !link.is_joined {
        "the link is down, or its bridge is not running"
    } else if link.is_unanswered && now - heard > MAX_SILENCE_NS {
        "it does not respond: the link may be down"
    } else if site.twins > 0 {
        "a second bridge uses its name, and is refused"
    } else if !site.behind.is_late(now) {
        return None;
    } else if link.is_at_limit {
        "it is catching up, at the bandwidth limit"
    } else {
        "it is catching up, as fast as the link allows"
    };
    Some(reason.to_owned())
}
