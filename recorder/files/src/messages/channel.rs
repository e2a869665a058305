//! Describes a topic as a channel of an exported MCAP file, and names the keys of a channel's
//! metadata, from which an import restores the topic.
//!
//! An *offer* is one of the distinct QoS settings among the publishers of a topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use mcap::{Channel, Schema};
use tidewire_qos::{Qos, ros};
use tidewire_store::TopicMeta;
use tidewire_types::ros::type_hash;

use super::earlier::EarlierDefinition;

/// Keys of channel metadata: the recording's topic, type and collection point.
pub const TOPIC_KEY: &str = "dds_topic";
pub const TYPE_KEY: &str = "dds_type";
pub const POINT_KEY: &str = "point";

/// The metadata key, and the column of a ROS 2 bag, for the QoS of a topic's publishers.
pub const QOS_KEY: &str = "offered_qos_profiles";

/// The metadata key for the QoS of a channel's own publishers, if its topic has others. Readers of
/// bags pair a channel with its topic by [`QOS_KEY`], so that is the same in all of them.
pub const CHANNEL_QOS_KEY: &str = "channel_qos_profile";

/// The metadata key of a topic that was recorded from another site. A replay keeps such a topic
/// from bridges.
pub const BRIDGED_KEY: &str = "bridged";

/// The hash of a ROS 2 type.
pub const TYPE_HASH_KEY: &str = "topic_type_hash";

/// The keys that an export derives from the recording.
pub const GENERATED_KEYS: [&str; 7] =
    [TOPIC_KEY, TYPE_KEY, POINT_KEY, QOS_KEY, CHANNEL_QOS_KEY, BRIDGED_KEY, TYPE_HASH_KEY];

/// The samples that share a channel: those of a topic from one collection point, with one of its
/// offers of QoS and one definition.
pub struct ChannelSamples<'a> {
    pub meta: &'a TopicMeta,
    pub point: &'a str,
    pub offers: &'a [Qos],
    pub offer_index: usize,
    /// This is set if the samples have the definition of an earlier ROS 2 release instead of the
    /// topic's.
    pub earlier: Option<&'a EarlierDefinition>,
}

impl ChannelSamples<'_> {
    /// Builds the channel for the unchanged payloads. It has no ID yet.
    pub fn cdr_channel(&self) -> Channel<'static> {
        let schema = match self.earlier {
            Some(earlier) => {
                let descriptor = Some(earlier.descriptor().clone());
                TopicMeta { descriptor, ..self.meta.clone() }.schema()
            }
            None => self.meta.schema(),
        };
        Channel {
            id: 0,
            topic: schema.topic,
            // A type without a definition still has a name, and `ros2 bag` reads no topic without
            // one.
            schema: Some(Arc::new(Schema {
                id: 0,
                name: schema.name,
                encoding: schema.encoding.to_owned(),
                data: schema.text.into_bytes().into(),
            })),
            message_encoding: "cdr".to_owned(),
            metadata: self.metadata(),
        }
    }

    fn metadata(&self) -> BTreeMap<String, String> {
        let mut metadata = BTreeMap::from([
            (TOPIC_KEY.to_owned(), self.meta.name.clone()),
            (TYPE_KEY.to_owned(), self.meta.type_name.clone()),
            (POINT_KEY.to_owned(), self.point.to_owned()),
        ]);
        if !self.offers.is_empty() {
            let profiles: Vec<String> = self.offers.iter().map(ros::profiles).collect();
            metadata.insert(QOS_KEY.to_owned(), profiles.join("\n"));
        }
        if self.offers.len() > 1 {
            metadata
                .insert(CHANNEL_QOS_KEY.to_owned(), ros::profiles(&self.offers[self.offer_index]));
        }
        if self.meta.is_bridged() {
            metadata.insert(BRIDGED_KEY.to_owned(), "true".to_owned());
        }
        if let Some(hash) = self.ros_type_hash() {
            metadata.insert(TYPE_HASH_KEY.to_owned(), hash);
        }
        metadata
    }

    /// Returns the hash that the writers announced, or else computes it from the definition.
    fn ros_type_hash(&self) -> Option<String> {
        // The releases that have an earlier definition announce no hash.
        if let Some(earlier) = self.earlier {
            return type_hash(earlier.descriptor());
        }
        let offers = self.meta.offers();
        let announced = offers.all().iter().find_map(Qos::ros_type_hash).map(str::to_owned);
        announced.or_else(|| type_hash(self.meta.descriptor.as_ref()?))
    }
}
