//! Reports the shared memory of a topic's writers, for sizing /dev/shm.
//!
//! A *segment* is the file that holds the samples of one iceoryx2 publisher. It is sparse, so it
//! uses less memory than its size suggests.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use iceoryx2::node::NodeView;
use iceoryx2::prelude::{CallbackProgression, NodeState, PortFactory};
use tidewire_transport::EndpointSpec;

use crate::directory::{DEV_SHM, readable_entries};
use crate::domain::ShmDomain;
use crate::error::ShmError;
use crate::name::from_ascii;
use crate::presence::Channel;
use crate::service::{self, ServiceFactory};
use crate::wire::{Cell, PAD_BYTES};

/// The unit in which `stat` counts a file's blocks.
const STAT_BLOCK_BYTES: u64 = 512;

/// One writer's memory for one kind of reader. See [`ShmDomain::segments`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The name of the writer's participant, truncated if it is long.
    pub participant: String,
    /// Whether it is for RELIABLE readers; else for BEST_EFFORT ones.
    pub reliable: bool,
    /// The capacity in samples.
    pub chunks: usize,
    /// The payload bytes per sample.
    pub chunk_size: usize,
    /// Bytes of address space, including headers: the upper limit of `used`.
    pub reserved: u64,
    /// Bytes of memory in use.
    pub used: u64,
}

impl ShmDomain {
    /// The memory that writers of a topic have on this host now. A writer without readers on this
    /// host has none.
    ///
    /// # Errors
    /// [`ShmError::Incompatible`] or [`ShmError::Backend`] if the topic's services cannot be
    /// opened.
    pub fn segments(&self, spec: &EndpointSpec) -> Result<Vec<Segment>, ShmError> {
        let files = self.segment_files();
        let mut segments = Vec::new();
        for channel in Channel::all() {
            let Some(factory) = service::open_existing(self.node(), spec, channel)? else {
                continue;
            };
            let names = participant_names(&factory);
            factory.dynamic_config().list_publishers(|publisher| {
                let path = files.get(&publisher.publisher_id.value());
                let metadata = path.and_then(|path| std::fs::metadata(path).ok());
                segments.push(Segment {
                    participant: names.get(&publisher.node_id.value()).cloned().unwrap_or_default(),
                    reliable: channel.is_reliable(),
                    chunks: publisher.number_of_samples,
                    chunk_size: publisher.max_slice_len * size_of::<Cell>() - PAD_BYTES,
                    reserved: metadata.as_ref().map_or(0, |file| file.len()),
                    used: metadata.as_ref().map_or(0, |file| STAT_BLOCK_BYTES * file.blocks()),
                });
                CallbackProgression::Continue
            });
        }

        segments.sort_by(|a, b| (&a.participant, !a.reliable).cmp(&(&b.participant, !b.reliable)));
        Ok(segments)
    }

    /// The segments of this domain, by publisher id.
    fn segment_files(&self) -> HashMap<u128, PathBuf> {
        let mut files = HashMap::new();
        for entry in readable_entries(DEV_SHM) {
            if let Some(id) = publisher_id(&entry.file_name(), self.iceoryx_prefix()) {
                files.insert(id, entry.path());
            }
        }
        files
    }
}

/// Reads the id from a segment's name, which iceoryx2 forms as `<prefix><hash>_<id>.data`.
fn publisher_id(file_name: &OsStr, prefix: &str) -> Option<u128> {
    let hash_and_id = file_name.to_str()?.strip_prefix(prefix)?.strip_suffix(".data")?;
    hash_and_id.rsplit('_').next()?.parse().ok()
}

/// The names of the live participants that use a service, by the ids of their iceoryx2 nodes.
fn participant_names(factory: &ServiceFactory) -> HashMap<u128, String> {
    let mut names = HashMap::new();
    let listed = factory.nodes(|state| {
        if let NodeState::Alive(node) = state {
            let name = node.details().as_ref().map(|details| details.name().to_string());
            names.insert(node.id().value(), from_ascii(&name.unwrap_or_default()));
        }
        CallbackProgression::Continue
    });
    if let Err(error) = listed {
        tracing::debug!(?error, "cannot find the owner of a segment");
    }
    names
}
