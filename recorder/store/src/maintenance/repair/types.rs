//! Recovers types that were lost with the catalog. Columnar blocks cannot be decoded without them.

use std::path::Path;

use tidewire_idl::{Codec, TypeDescriptor};

use super::{Damage, Repair};
use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::index::{Kind, Listing};
use crate::maintenance::verify::shard::check_rows;
use crate::samples::block::decode;
use crate::samples::{Encoding, Plan, SampleFile, Sealed};
use crate::v1::{content, path};

/// Blocks of a topic that a candidate type has to decode.
const SAMPLED_BLOCKS: usize = 32;

impl Repair<'_> {
    pub fn plan_of(&self, series: u32) -> Option<Plan> {
        let topic = self.catalog.series.get(series as usize)?.topic;
        self.catalog.topics.get(topic.0 as usize)?.descriptor.as_ref().and_then(Plan::new)
    }

    /// Gives each topic whose type was lost the only known type that its samples fit.
    pub fn types(&mut self, path: &Path, listing: &Listing) -> Result<Vec<Damage>, StoreError> {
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
            let fits = |ty: &&TypeDescriptor| {
                let Some(plan) = Plan::new(ty) else { return false };
                blocks.iter().all(|Sealed { header, data, .. }| {
                    let rows = decode::rows(header, data, Some(&plan));
                    rows.is_ok_and(|rows| check_rows(header, &rows).is_ok())
                })
            };
            let fitting: Vec<&TypeDescriptor> = self.types.iter().filter(fits).collect();
            // Of types that look alike, the one that the topic is named after.
            let own = |ty: &&&TypeDescriptor| {
                let short = ty.name.rsplit("::").next().unwrap_or_default();
                let topic = topic.name.rsplit('/').next().unwrap_or_default();
                short.eq_ignore_ascii_case(&topic.replace('_', ""))
            };
            let chosen = match fitting[..] {
                [only] => Some(only),
                _ => fitting.iter().find(own).copied(),
            };
            let Some(ty) = chosen else { continue };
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

    /// Some columnar blocks of a topic.
    fn blocks_of(&self, topic: u32, listing: &Listing) -> Result<Vec<Sealed>, StoreError> {
        let of = |series: u32| {
            self.catalog.series.get(series as usize).is_some_and(|series| series.topic.0 == topic)
        };
        let mut found = Vec::new();
        for entry in listing.parts.iter().filter(|entry| entry.kind == Kind::Samples) {
            let Ok(file) = SampleFile::open(self.dir, *entry, true) else { continue };
            let own = file.directory.blocks.iter().enumerate();
            let own = own.filter(|(_, block)| {
                block.header.encoding == Encoding::Columnar && of(block.series)
            });
            found.extend(own.take(SAMPLED_BLOCKS).filter_map(|(at, _)| file.copy(at).ok()));
            if found.len() >= SAMPLED_BLOCKS {
                return Ok(found);
            }
        }
        for key in path::list(self.dir, self.period_ns, true)? {
            let Ok(content) = content(&key.dir(self.dir, self.period_ns)) else { continue };
            let own = content.blocks.into_iter().filter(|(key, _)| of(key.series));
            let own = own.map(|(_, (header, data))| Sealed::of_shard(header, data));
            let fits = |own: &Sealed| {
                own.header.encoding == Encoding::Columnar
                    && crc32fast::hash(&own.data) == own.header.data_crc
            };
            found.extend(own.filter(fits).take(SAMPLED_BLOCKS));
            if found.len() >= SAMPLED_BLOCKS {
                break;
            }
        }
        Ok(found)
    }
}
