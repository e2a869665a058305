//! What describes a feed, which is the stream of one site's writers that share a topic, a type and
//! a QoS.
//!
//! [`FeedMeta`] never changes, and [`WriterList`] changes as writers come and go. Both are saved
//! beside the feed's log and sent to other sites as JSON, so the `rename` attributes keep their
//! names. The *origin* is the site where the samples are written.

use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_idl::{Definition, Guid, KeyHash, SampleInfo, TypeDescriptor};
use tidewire_qos::{Durability, History, Qos};

/// The topic of a feed whose entries are chunks of snapshots. It is on no bus.
pub const UPLOADS: &str = "_tidewire/snapshots";

/// Samples per instance that late joiners get from a KEEP_ALL writer.
const KEEP_ALL_DEPTH: usize = 64;

/// Samples that late joiners get of a topic whose instance keys are unknown.
const UNKNOWN_KEY_DEPTH: usize = 1024;

/// A topic as it is defined at its origin site.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Topic {
    /// The topic's name on the bus.
    pub name: String,
    /// The name of its type.
    pub type_name: String,
    /// Whether it has instances.
    pub keyed: bool,
    /// The type, if that site knows it.
    pub descriptor: Option<TypeDescriptor>,
    /// What its writers offer.
    pub qos: Qos,
}

impl Topic {
    /// Whether a sample's instance is unknown: it came over DDS, and its type is not known.
    pub(crate) fn has_unknown_key(&self, info: &SampleInfo) -> bool {
        self.keyed && self.descriptor.is_none() && info.key == KeyHash::default()
    }

    /// How many samples late joiners get of a sample's instance, or of all unknown instances
    /// together.
    pub(crate) fn depth_at(&self, info: &SampleInfo) -> Option<usize> {
        let depth = self.depth()?;
        Some(if self.has_unknown_key(info) { depth.max(UNKNOWN_KEY_DEPTH) } else { depth })
    }

    /// How many samples of each instance late joiners get; `None` if it is VOLATILE.
    pub(crate) fn depth(&self) -> Option<usize> {
        if self.qos.durability < Durability::TransientLocal {
            return None;
        }
        Some(match self.qos.history {
            History::KeepLast(depth) => depth.max(1) as usize,
            History::KeepAll => KEEP_ALL_DEPTH,
        })
    }

    /// Whether its key names the collection point.
    pub(crate) fn has_key_point(&self) -> bool {
        match self.descriptor.as_ref().map(TypeDescriptor::root) {
            Some(Definition::Struct { members, .. }) => {
                members.iter().any(|member| member.key && member.name == "point")
            }
            _ => false,
        }
    }

    /// Lets its samples expire at this age, unless their lifespan is shorter.
    pub(crate) fn limit_age(&mut self, max_age: Option<std::time::Duration>) {
        let Some(max_age) = max_age else { return };
        if self.qos.lifespan.to_std().is_none_or(|lifespan| max_age < lifespan) {
            let nanos = tidewire_text::duration::saturating_nanos(max_age);
            self.qos.lifespan = tidewire_qos::Duration::from_nanos(nanos.unsigned_abs());
        }
    }
}

/// The immutable description of a feed, which travels with it. Bridges of release 0.1 neither write
/// nor relay the last four fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FeedMeta {
    /// Tells the feed from the others of its origin site.
    pub id: u64,
    /// When it was created, in ns since 1970.
    #[serde(rename = "born")]
    pub created: i64,
    /// The origin site, and those that have relayed it.
    #[serde(rename = "way")]
    pub route: Vec<String>,
    /// Whether live samples wait for older ones.
    pub in_order: bool,
    pub topic: Topic,
    #[serde(default)]
    pub source: FeedSource,
    /// Whether its origin site sends a [`WriterList`].
    #[serde(default)]
    pub lists_writers: bool,
    /// Whether it crosses only to sites that have a reader.
    #[serde(default)]
    pub on_demand: bool,
    /// Whether it is meant for the receiving site alone, which must not relay it.
    #[serde(default)]
    pub is_addressed: bool,
}

/// What numbers the entries of a feed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FeedSource {
    /// A bridge with a log on disk, which has each sample once.
    #[default]
    Disk,
    /// A bridge with a log in memory. It may drop samples, and sends its writers' history again
    /// after a restart.
    Memory,
    /// This bridge, for a plain zenoh program.
    Program,
}

impl FeedMeta {
    /// The description of a new feed, which [`Self::begun_at`] completes.
    pub fn new(site: &str, topic: Topic, source: FeedSource) -> Self {
        Self {
            id: 0,
            created: 0,
            route: vec![site.to_owned()],
            in_order: source != FeedSource::Disk,
            topic,
            source,
            lists_writers: false,
            on_demand: false,
            is_addressed: false,
        }
    }

    /// Gives a new feed its id and its time of creation.
    ///
    /// A feed that does not come from a disk has nowhere to remember a random id. Its id follows
    /// from its description instead, so that a restart continues it.
    pub fn begun_at(mut self, created: i64) -> Self {
        self.id = match self.source {
            FeedSource::Disk => super::random_id(),
            FeedSource::Memory | FeedSource::Program => {
                let mut hasher = DefaultHasher::new();
                hasher.write(&serde_json::to_vec(&self).expect("plain data with string keys"));
                hasher.finish()
            }
        };
        self.created = created;
        self
    }

    pub fn origin(&self) -> &str {
        self.route.first().map_or("", String::as_str)
    }

    /// Whether it is of the same topic and site as another one, and has begun later.
    pub fn follows(&self, other: &Self) -> bool {
        self.created > other.created
            && (self.origin(), &self.topic.name) == (other.origin(), &other.topic.name)
    }

    /// The name of the feed's folder, which is also its key in the peers' state.
    pub fn key(&self) -> String {
        format!("{}-{:016x}", self.origin(), self.id)
    }
}

/// The writers of a feed that are alive at its origin site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriterList {
    /// The id of the origin site's log.
    pub store_id: u64,
    /// Grows with each change, so that a site can tell the newer of two lists.
    pub version: i64,
    pub writers: Vec<ListedWriter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedWriter {
    pub guid: [u8; 16],
    /// The writer's collection point at its own site.
    pub point: String,
}

impl WriterList {
    pub fn point_of(&self, writer: &Guid) -> Option<&str> {
        self.writers.iter().find(|listed| listed.guid == writer.0).map(|listed| &*listed.point)
    }

    /// The list that replaces this one. Its version is at least the time, so that it also exceeds
    /// those from before a restart.
    pub fn followed_by(&self, store_id: u64, writers: Vec<ListedWriter>) -> Arc<Self> {
        let version = tidewire_bus::now_ns().max(self.version.saturating_add(1));
        Arc::new(Self { store_id, version, writers })
    }
}
