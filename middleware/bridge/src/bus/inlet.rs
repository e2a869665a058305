//! A feed of this site, and what is on its way into it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidewire_bus::now_ns;
use tidewire_idl::{Guid, Sample};
use tidewire_qos::Qos;

use super::throttle::Throttle;
use crate::context::Context;
use crate::log::checkpoint::WriterProgress;
use crate::log::feed::Feed;
use crate::log::topic::FeedMeta;
use crate::loss::Loss;
use crate::{Error, Topic};

pub struct Inlet {
    pub feed: Arc<Feed>,
    throttle: Option<Throttle>,
    ready: Vec<Sample>,
    is_warned: bool,
}

/// What tells a writer's type and QoS.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Witness {
    Bus,
    /// It knows one QoS for the topic, and not reliably that of a writer.
    Recording,
}

/// The feed of a writer, and how far the writer's samples have come into any feed of its topic.
pub fn feed_of_writer(
    context: &Context,
    writer: &Guid,
    mut topic: Topic,
    witness: Witness,
) -> Result<(Arc<Feed>, Option<WriterProgress>), Error> {
    let store = &context.store;
    let rule = context.routes.own_rule(&topic.name);
    topic.limit_age(rule.max_age);
    let mut wanted = FeedMeta::new(&store.site, topic, store.source());
    // An old command must not follow a newer one, even within its maximum age.
    wanted.in_order |= rule.in_order || rule.max_age.is_some();
    wanted.on_demand = rule.on_demand;
    wanted.lists_writers = true;

    let feeds = store.feeds_of(&store.site, &wanted.topic.name);
    let progresses = feeds.iter().filter_map(|feed| Some((feed.progress_of(writer)?, feed)));
    // Of feeds that have come equally far, the newest has inherited from the others.
    let former = progresses.rev().max_by_key(|(progress, _)| *progress);
    let progress = former.map(|(progress, _)| progress);
    if let Some((_, former)) = former {
        // The depth is estimated, and may come out otherwise than last time.
        let mut as_before = wanted.clone();
        as_before.topic.qos.history = former.meta.topic.qos.history;
        if fits(&former.meta, &as_before, witness) {
            return Ok((former.clone(), progress));
        }
    }
    let feed = match feeds.iter().find(|feed| fits(&feed.meta, &wanted, witness)) {
        Some(feed) => feed.clone(),
        None => {
            let created = feeds.first().map_or(0, |newest| newest.meta.created + 1).max(now_ns());
            store.feed(wanted.begun_at(created))?
        }
    };
    if let Some((_, former)) = former.filter(|(_, former)| former.key != feed.key) {
        feed.inherit(former, writer)?;
    }
    Ok((feed, progress))
}

fn fits(known: &FeedMeta, wanted: &FeedMeta, witness: Witness) -> bool {
    // RustDDS leaves out the default representation, and Cyclone DDS names it.
    let spelled_out =
        |qos: &Qos| Qos { data_representation: qos.representations().to_vec(), ..qos.clone() };
    let is_forwarded_alike = known.in_order == wanted.in_order
        && known.on_demand == wanted.on_demand
        && known.lists_writers == wanted.lists_writers;
    let known = &known.topic;
    let wanted = &wanted.topic;
    let has_type_name = known.type_name == wanted.type_name && known.keyed == wanted.keyed;
    let has_details = spelled_out(&known.qos) == spelled_out(&wanted.qos)
        && (wanted.descriptor.is_none() || known.descriptor == wanted.descriptor);
    is_forwarded_alike && has_type_name && (has_details || witness == Witness::Recording)
}

impl Inlet {
    /// The index of a feed's inlet, which is added if there is none.
    pub fn find_or_add(inlets: &mut Vec<Self>, feed: Arc<Feed>) -> usize {
        inlets.iter().position(|inlet| inlet.feed.key == feed.key).unwrap_or_else(|| {
            let throttle = feed.rule.rate.map(Throttle::new);
            inlets.push(Self { feed, throttle, ready: Vec::new(), is_warned: false });
            inlets.len() - 1
        })
    }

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
        if !std::mem::replace(&mut self.is_warned, true) {
            tracing::warn!(
                "the instances of topic {:?} cannot be distinguished, so {consequence}: name its type's file with --types",
                self.feed.meta.topic.name
            );
        }
    }

    /// Lets those samples pass the rate limit that are due by now.
    pub fn release_due(&mut self) {
        if let Some(throttle) = &mut self.throttle {
            throttle.pass(now_ns(), &mut self.ready);
        }
    }

    /// Appends the samples that are ready. After an error the rest stay ready.
    pub fn write(&mut self, context: &Context) -> Result<(), Error> {
        if let Some(throttle) = &mut self.throttle {
            self.feed.thinned.fetch_add(std::mem::take(&mut throttle.left_out), Ordering::Relaxed);
        }
        if !self.ready.is_empty() {
            context.points.note(&self.feed, self.ready.iter().map(|sample| &sample.info));
            self.feed.write(&mut self.ready)?;
            context.store.events.raise();
        }
        Ok(())
    }

    /// Appends the samples that the rate limit holds back, too.
    pub fn end(&mut self, context: &Context) -> Result<(), Error> {
        self.throttle.iter_mut().for_each(|throttle| throttle.end(&mut self.ready));
        self.write(context)
    }

    /// Counts the samples that could not be appended.
    pub fn abandon(&mut self) {
        self.feed.count_dropped(self.ready.drain(..).count() as u64, Loss::NotAppended);
    }
}
