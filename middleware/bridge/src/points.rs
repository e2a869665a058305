//! Names the collection points of other sites' samples. A collection point is the machine, robot or
//! node that a sample is from.
//!
//! A point gets the name of its site: `/base` at `north` is `north/base` here. There is one
//! exception, for the queries that were written for release 0.1. A *key point* is one that a sample
//! names in its key. A bridge that has only the topic options of that release leaves key points as
//! they are written, as long as that is unambiguous. Once two sites write the same instance, they
//! are *ambiguous*, and their names go before all their key points.

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;

use parking_lot::{Mutex, RwLock};
use tidewire_bus::origin::{any_point_at, point_at};
use tidewire_idl::{KeyHash, SampleInfo};

use crate::log::disk::{load, save};
use crate::log::feed::Feed;
use crate::{Error, Options};

const AMBIGUOUS_SITES_FILE: &str = "ambiguous.json";

/// Instances of one topic whose site is remembered. Beyond it they are all forgotten, and learned
/// again.
const MAX_INSTANCES: usize = 1 << 16;

/// The point of these types is what an event is about, so a detector here may name a point of
/// another site.
const EVENT_TYPES: &str = "tidewire::event::";

pub struct PointNames {
    own_site: String,
    /// Whether the points of keys get their site only once they are ambiguous.
    keeps_key_points: bool,
    /// Where `ambiguous_sites` is kept, unless the log is in memory.
    file: Option<PathBuf>,
    /// The site that first wrote each instance, by local topic name.
    first_sites: Mutex<HashMap<String, HashMap<KeyHash, String>>>,
    ambiguous_sites: RwLock<BTreeSet<String>>,
}

impl PointNames {
    pub fn open(own_site: &str, options: &Options) -> Result<Self, Error> {
        let file = options.log_dir().map(|dir| dir.join(AMBIGUOUS_SITES_FILE));
        let saved = match &file {
            Some(file) => load(file)?,
            None => None,
        };
        Ok(Self {
            own_site: own_site.to_owned(),
            keeps_key_points: options.receive.is_empty() && options.namespaced.is_empty(),
            file,
            first_sites: Mutex::default(),
            ambiguous_sites: RwLock::new(saved.unwrap_or_default()),
        })
    }

    /// Whether the points that a feed's keys name need its site before them.
    pub fn is_ambiguous(&self, feed: &Feed) -> bool {
        let site = feed.meta.origin();
        let is_always_named = !self.keeps_key_points && site != self.own_site;
        feed.has_key_point && (is_always_named || self.ambiguous_sites.read().contains(site))
    }

    /// The point that a writer of another site's feed has here. In an ambiguous feed it is
    /// `SITE/*`, which tells readers to put the site before each key point.
    pub fn of_writer(&self, feed: &Feed, point: &str) -> String {
        let site = feed.meta.origin();
        if self.is_ambiguous(feed) { any_point_at(site) } else { point_at(site, point) }
    }

    /// Notes the instances that a feed writes, to find those that two sites share. Call it before
    /// the samples are appended.
    pub fn observe_instances<'a>(
        &self,
        feed: &Feed,
        samples: impl Iterator<Item = &'a SampleInfo>,
    ) {
        let is_own_event = feed.is_own && feed.meta.topic.type_name.starts_with(EVENT_TYPES);
        if !self.keeps_key_points || !feed.has_key_point || is_own_event {
            return;
        }

        let site = feed.meta.origin();
        let mut topics = self.first_sites.lock();
        let first_sites = topics.entry(feed.local_name.clone()).or_default();
        if first_sites.len() > MAX_INSTANCES {
            first_sites.clear();
        }

        // The default key stands for an unknown instance.
        for info in samples.filter(|info| info.key != KeyHash::default()) {
            let first_site = first_sites.entry(info.key).or_insert_with(|| site.to_owned());
            if first_site != site {
                self.mark_ambiguous(first_site, &feed.local_name);
                self.mark_ambiguous(site, &feed.local_name);
            }
        }
    }

    /// Gives a site's key points its name for good. This site's own always stay as they are.
    fn mark_ambiguous(&self, site: &str, topic: &str) {
        if site == self.own_site || self.ambiguous_sites.read().contains(site) {
            return;
        }
        tracing::warn!(
            "site {site:?} and another one write the same collection point on topic {topic:?}: \
             its points are called {site}/POINT here from now on; with --receive they are from the start"
        );

        let mut sites = self.ambiguous_sites.write();
        sites.insert(site.to_owned());
        if let Some(file) = &self.file
            && let Err(error) = save(file, &*sites)
        {
            tracing::warn!(%error, "the next start has to find that out again");
        }
    }
}
