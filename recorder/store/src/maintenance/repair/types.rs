//! Recovers types that were lost with the catalog. Columnar blocks cannot be decoded without them.
//!
//! The user supplies candidate types. One *fits* a topic if some of the topic's blocks all decode
//! with it.

use std::path::Path;

use tidewire_idl::{Codec, TypeDescriptor};

use super::{Damage, Repair};
use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::index::{FileKind, Listing};
use crate::maintenance::verify::block::check_block_data;
use crate::samples::{Encoding, Plan, SampleFile, Sealed};
use crate::v1::{content, path};

/// Blocks of a topic that a candidate type has to decode.
const SAMPLED_BLOCKS: usize = 32;

impl Repair<'_> {
    /// How the samples of a series are split into columns, if the catalog knows its type.
    pub fn plan_of(&self, series: u32) -> Option<Plan> {
        let topic = self.catalog.series.get(series as usize)?.topic;
        self.catalog.topics.get(topic.0 as usize)?.descriptor.as_ref().and_then(Plan::new)
    }

    /// Gives each topic whose type was lost a candidate that fits. Returns a finding in the catalog
    /// at `path` for each.
    pub fn recover_types(
        &mut self,
        path: &Path,
        listing: &Listing,
    ) -> Result<Vec<Damage>, StoreError> {
        let mut found = Vec::new();
        for id in 0..self.catalog.topics.len() {
            let topic = self.catalog.topics[id].clone();
            if !topic.type_name.is_empty() || topic.descriptor.is_some() {
                continue;
            }
            let blocks = self.blocks_of(id as u32, listing)?;
            if blocks.is_empty() {
                continue;
            }
            let Some(ty) = choose_type(self.types, &topic.name, &blocks) else { continue };

            let what = format!("the type of `{}` is lost; its samples fit {}", topic.name, ty.name);
            found.push(Damage::new(path, 0, what));
            let meta = TopicMeta {
                type_name: ty.name.clone(),
                keyed: Codec::new(ty).is_ok_and(|codec| codec.is_keyed()),
                descriptor: Some(ty.clone()),
                ..TopicMeta::clone(&topic)
            };
            self.catalog.topics[id] = meta.into();
        }
        Ok(found)
    }

    /// Collects about [`SAMPLED_BLOCKS`] intact columnar blocks of a topic.
    fn blocks_of(&self, topic: u32, listing: &Listing) -> Result<Vec<Sealed>, StoreError> {
        let is_of_topic = |series: u32| {
            self.catalog.series.get(series as usize).is_some_and(|series| series.topic.0 == topic)
        };

        let mut found = Vec::new();
        for entry in listing.parts.iter().filter(|entry| entry.kind == FileKind::Samples) {
            let Ok(file) = SampleFile::open(self.dir, *entry, true) else { continue };
            let blocks = &file.directory.blocks;
            let positions = (0..blocks.len()).filter(|&position| {
                let block = &blocks[position];
                block.header.encoding == Encoding::Columnar && is_of_topic(block.series)
            });
            found.extend(
                positions.take(SAMPLED_BLOCKS).filter_map(|position| file.copy(position).ok()),
            );
            if found.len() >= SAMPLED_BLOCKS {
                return Ok(found);
            }
        }

        // Older samples may be in LMDB environments of format 1.
        for key in path::list(self.dir, self.period_ns, true)? {
            let Ok(content) = content(&key.dir(self.dir, self.period_ns)) else { continue };
            let blocks = content.blocks.into_iter().filter(|(key, _)| is_of_topic(key.series));
            let blocks = blocks.map(|(_, (header, data))| Sealed::of_v1_env(header, data));
            let is_usable = |block: &Sealed| {
                block.header.encoding == Encoding::Columnar
                    && crc32fast::hash(&block.data) == block.header.data_crc
            };
            found.extend(blocks.filter(is_usable).take(SAMPLED_BLOCKS));
            if found.len() >= SAMPLED_BLOCKS {
                break;
            }
        }
        Ok(found)
    }
}

/// The only candidate that fits, or among several the one that the topic is named after.
fn choose_type<'t>(
    candidates: &'t [TypeDescriptor],
    topic: &str,
    blocks: &[Sealed],
) -> Option<&'t TypeDescriptor> {
    let fitting: Vec<&TypeDescriptor> = candidates.iter().filter(|ty| fits(ty, blocks)).collect();
    match fitting[..] {
        [only] => Some(only),
        _ => fitting.into_iter().find(|ty| is_named_after(topic, ty)),
    }
}

fn fits(ty: &TypeDescriptor, blocks: &[Sealed]) -> bool {
    let Some(plan) = Plan::new(ty) else { return false };
    blocks.iter().all(|block| check_block_data(&block.header, &block.data, Some(&plan)).is_ok())
}

/// For example, `plant/flow_rate` is named after `sensor::FlowRate`.
fn is_named_after(topic: &str, ty: &TypeDescriptor) -> bool {
    let type_name = ty.name.rsplit("::").next().unwrap_or_default();
    let topic_name = topic.rsplit('/').next().unwrap_or_default();
    type_name.eq_ignore_ascii_case(&topic_name.replace('_', ""))
}
