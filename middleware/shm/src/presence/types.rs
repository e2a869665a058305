//! The types of a participant's writers: lines of `TOPIC_HASH JSON` behind the mapped part of its
//! presence file.
//!
//! Lines are only appended, and the last one of a topic counts. Releases that do not know them map
//! the fixed part alone, so they share a domain with those that do.

use std::collections::HashMap;
use std::fs::File;
use std::os::unix::fs::FileExt;

use tidewire_idl::{TypeDescriptor, TypeHandle};

use super::layout::PresenceFile;
use crate::hash::fnv128;

/// The lines begin where the mapped part of the file ends.
const LINES_OFFSET: u64 = size_of::<PresenceFile>() as u64;

/// What this participant has announced.
#[derive(Default)]
pub(super) struct AnnouncedTypes {
    /// The last type that was written under each [`key`].
    latest: HashMap<String, TypeHandle>,
    /// The bytes of all complete lines.
    len: u64,
}

impl AnnouncedTypes {
    /// Appends a line to our own presence file, unless `ty` is the topic's latest type already.
    pub(super) fn add(&mut self, file: &File, topic: &str, ty: &TypeHandle) -> std::io::Result<()> {
        let key = key(topic, &ty.name);
        if self.latest.get(&key) == Some(ty) {
            return Ok(());
        }

        let line = format!("{key}{}\n", ty.to_json());
        // The next line overwrites one that was written in part.
        file.write_all_at(line.as_bytes(), LINES_OFFSET + self.len)?;
        self.len += line.len() as u64;
        self.latest.insert(key, ty.clone());
        Ok(())
    }
}

/// The type that the owner of `file` has announced last for a topic.
pub(super) fn find(file: &File, topic: &str, type_name: &str) -> Option<TypeDescriptor> {
    let len = file.metadata().ok()?.len().checked_sub(LINES_OFFSET)?;
    let mut bytes = vec![0; usize::try_from(len).ok()?];
    file.read_exact_at(&mut bytes, LINES_OFFSET).ok()?;

    let key = key(topic, type_name);
    let lines = bytes.split_inclusive(|byte| *byte == b'\n');
    // The owner may be writing the last line right now.
    let mut complete = lines.filter(|line| line.ends_with(b"\n"));
    let line = complete.rfind(|line| line.starts_with(key.as_bytes()))?;
    TypeDescriptor::from_json(&line[key.len()..])
}

/// What the lines for a topic and type name begin with: their hash and a space.
fn key(topic: &str, type_name: &str) -> String {
    format!("{:032x} ", fnv128(&[topic.as_bytes(), type_name.as_bytes()]))
}
