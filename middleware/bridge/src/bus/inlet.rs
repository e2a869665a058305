//! The way of local samples into a feed, which is the log of those writers that share a topic, a
//! type and a QoS.
//!
//! [`feed_of_writer`] finds or creates the feed for a writer. The feed's [`Inlet`] applies demand
//! and the rate limit to each sample, and collects those that pass until they are appended
//! together.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidewire_bus::now_ns;
use tidewire_idl::{Guid, Sample};
use tidewire_qos::Qos;

use super::throttle::Throttle;
use crate::context::BridgeContext;
use crate::log::checkpoint::WriterProgress;
use crate::log::feed::Feed;
use crate::log::topic::FeedMeta;
use crate::loss::Loss;
use crate::{Error, Topic};

pub struct Inlet {
    pub feed: Arc<Feed>,
    throttle: Option<Throttle>,
    /// The samples that the next [`Self::flush`] appends.
    ready: Vec<Sample>,
    has_warned_of_keys: bool,
}

/// Where the knowledge of a writer's type and QoS comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TopicEvidence {
    Bus,
    /// A recording knows one QoS for the topic, which need not be that of this writer.
    Recording,
}

/// The feed of a writer, and how far the writer's samples have come into any feed of its topic.
pub fn feed_of_writer(
    context: &BridgeContext,
    writer: &Guid,
    topic: Topic,
    evidence: TopicEvidence,
) -> Result<(Arc<Feed>, Option<WriterProgress>), Error> {
    let store = &context.store;
    let wanted = describe_feed(context, topic);
    let feeds = store.feeds_of(&store.site, &wanted.topic.name);
    let (former, progress) = last_feed_of(writer, &feeds).unzip();

    if let Some(former) = former {
        // The depth of the history is estimated, and may come out otherwise than last time. That
        // alone is no reason to change the feed.
        let mut as_before = wanted.clone();
        as_before.topic.qos.history = former.meta.topic.qos.history;
        if fits(&former.meta, &as_before, evidence) {
            return Ok((former.clone(), progress));
        }
    }

    let feed = match feeds.iter().find(|feed| fits(&feed.meta, &wanted, evidence)) {
        Some(feed) => feed.clone(),
        None => {
            // The new feed must count as the newest, even if the clock was set back.
            let after_newest = feeds.first().map_or(0, |newest| newest.meta.created + 1);
            store.open_feed(wanted.begun_at(after_newest.max(now_ns())))?
        }
    };
    if let Some(former) = former
        && former.key != feed.key
    {
        feed.inherit(former, writer)?;
    }
    Ok((feed, progress))
}

/// The description that a new feed of a local topic would get under this bridge's options.
fn describe_feed(context: &BridgeContext, mut topic: Topic) -> FeedMeta {
    let rule = context.routes.own_rule(&topic.name);
    topic.limit_age(rule.max_age);

    let mut meta = FeedMeta::new(&context.store.site, topic, context.store.source());
    // An old command must not follow a newer one, even within its maximum age.
    meta.in_order |= rule.in_order || rule.max_age.is_some();
    meta.on_demand = rule.on_demand;
    meta.lists_writers = true;
    meta
}

/// The feed in which a writer has come furthest, and how far.
fn last_feed_of<'f>(
    writer: &Guid,
    newest_first: &'f [Arc<Feed>],
) -> Option<(&'f Arc<Feed>, WriterProgress)> {
    // A tie goes to the last candidate. That has to be the newest feed, which has inherited from
    // the others.
    let oldest_first = newest_first.iter().rev();
    let candidates = oldest_first.filter_map(|feed| Some((feed, feed.progress_of(writer)?)));
    candidates.max_by_key(|(_, progress)| *progress)
}

/// Whether an existing feed can take the samples of a writer that would get the `wanted` one.
fn fits(known: &FeedMeta, wanted: &FeedMeta, evidence: TopicEvidence) -> bool {
    let is_forwarded_alike = known.in_order == wanted.in_order
        && known.on_demand == wanted.on_demand
        && known.lists_writers == wanted.lists_writers;

    let known = &known.topic;
    let wanted = &wanted.topic;
    let has_type_name = known.type_name == wanted.type_name && known.keyed == wanted.keyed;
    let has_details = spelled_out(&known.qos) == spelled_out(&wanted.qos)
        && (wanted.descriptor.is_none() || known.descriptor == wanted.descriptor);
    is_forwarded_alike && has_type_name && (has_details || evidence == TopicEvidence::Recording)
}

/// Makes two QoS comparable: RustDDS leaves out the default representation, and Cyclone DDS names
/// it.
fn spelled_out(qos: &Qos) -> Qos {
    Qos { data_representation: qos.representations().to_vec(), ..qos.clone() }
}

impl Inlet {
    /// The index of a feed's inlet, which is added if there is none.
    pub fn find_or_add(inlets: &mut Vec<Self>, feed: Arc<Feed>) -> usize {
        if let Some(index) = inlets.iter().position(|inlet| inlet.feed.key == feed.key) {
            return index;
        }
        let throttle = feed.rule.rate.map(Throttle::new);
        inlets.push(Self { feed, throttle, ready: Vec::new(), has_warned_of_keys: false });
        inlets.len() - 1
    }

    /// Makes a sample ready, unless no site wants it or the rate limit holds it back.
    pub fn offer(&mut self, sample: Sample) {
        let feed = &self.feed;
        // A reader that appears later gets the history, so that is kept without demand, too.
        if feed.meta.on_demand && !feed.has_history() && feed.demand.load(Ordering::Relaxed) == 0 {
            feed.undemanded.fetch_add(1, Ordering::Relaxed);
            return;
        }

        let has_no_key = feed.meta.topic.has_unknown_key(&sample.info);
        if has_no_key {
            self.warn_of_unknown_keys();
        }
        match &mut self.throttle {
            Some(throttle) if !has_no_key => throttle.offer(sample, &mut self.ready),
            _ => self.ready.push(sample),
        }
    }

    fn warn_of_unknown_keys(&mut self) {
        let consequence = if self.throttle.is_some() {
            "it is not downsampled"
        } else if self.feed.has_history() {
            "late readers at other sites get its last 1,024 samples"
        } else {
            return;
        };
        if !self.has_warned_of_keys {
            self.has_warned_of_keys = true;
            tracing::warn!(
                "the instances of topic {:?} cannot be distinguished, so {consequence}: name its type's file with --types",
                self.feed.meta.topic.name
            );
        }
    }

    pub fn holds_samples(&self) -> bool {
        !self.ready.is_empty() || self.throttle.as_ref().is_some_and(Throttle::is_resting)
    }

    /// Lets those samples pass the rate limit that are due by now.
    pub fn release_due(&mut self) {
        if let Some(throttle) = &mut self.throttle {
            throttle.release_due(now_ns(), &mut self.ready);
        }
    }

    /// Appends the samples that are ready. After an error the rest stay ready.
    pub fn flush(&mut self, context: &BridgeContext) -> Result<(), Error> {
        if let Some(throttle) = &mut self.throttle {
            let replaced = std::mem::take(&mut throttle.replaced);
            self.feed.thinned.fetch_add(replaced, Ordering::Relaxed);
        }
        if !self.ready.is_empty() {
            context
                .points
                .observe_instances(&self.feed, self.ready.iter().map(|sample| &sample.info));
            self.feed.append_new(&mut self.ready)?;
            self.feed.senders.raise();
        }
        Ok(())
    }

    /// Appends the samples that the rate limit holds back, too.
    pub fn finish(&mut self, context: &BridgeContext) -> Result<(), Error> {
        if let Some(throttle) = &mut self.throttle {
            throttle.release_all(&mut self.ready);
        }
        self.flush(context)
    }

    /// Counts the samples that could not be appended.
    pub fn abandon(&mut self) {
        self.feed.count_dropped(self.ready.len() as u64, Loss::NotAppended);
        self.ready.clear();
    }
}
