//! Imports ASAM MDF 4, as loggers of vehicles and test beds write it.
//!
//! A file is a tree of linked blocks. A *channel* is one signal, a *group* has channels that are
//! measured together, and a *record* is one sample of a group. Each group becomes a `table`.
//!
//! `group_list`, `channel_list` and `conversion_block` parse the tree. `group`, `channel` and
//! `conversion` then turn records into physical values. `data` reads those piece by piece, so that
//! the size of the file does not matter. Decision 16 explains why no library does this.

mod block;
mod channel;
mod channel_list;
mod clock;
mod conversion;
mod conversion_block;
mod data;
mod error;
mod formula;
mod group;
mod group_list;
mod sort;
mod table;

use std::fs::File;
use std::path::Path;

use tidewire_store::TableName;

use super::error::ReadAbort;
use super::sink::RowSink;
use super::{Options, RowsError, common};
use block::{BlockField, BlockReader, MetadataBlock};
use clock::MeasurementClock;
use error::MdfError;
use group::ChannelGroup;
use group_list::UnfinishedSteps;
use table::UniqueNames;

// A file begins with its identification, which the header block (HD) follows.
const IDENTIFICATION_BYTES: u64 = 64;
const VERSION: BlockField = BlockField { offset: 28, bytes: 2 };
const UNFINISHED_FLAGS: BlockField = BlockField { offset: 60, bytes: 2 };
const VERSION_4_00: u64 = 400;

const HD_DATA_GROUPS_LINK: usize = 0;
const HD_ATTACHMENTS_LINK: usize = 3;
const HD_EVENTS_LINK: usize = 4;

pub fn read(path: &Path, options: &Options, sink: &mut RowSink<'_>) -> Result<(), ReadAbort> {
    let invalid = |error| RowsError::file(path, format!("this MDF file cannot be read: {error}"));
    let file = File::open(path).map_err(RowsError::io("open", path))?;
    let file = MdfFile::open(file).map_err(invalid)?;
    let clock = MeasurementClock::new(path, &file.header, &options.reading, sink)?;
    let mut groups = file.groups().map_err(invalid)?;

    check_tags_exist(path, &options.tags, &groups)?;
    for group in &mut groups {
        clock.check_duration(path, group)?;
    }
    sink.notes.extend(file.notes());

    let tables = table_names(sink.file_table(), &groups);
    for (mut group, table) in groups.into_iter().zip(tables) {
        sink.select_table(TableName::new(&*table))?;
        let records_read = table::import(&mut group, &table, &clock, &options.tags, sink)?;

        // A logger that was switched off is expected to leave its last record incomplete.
        let lacks_only_last = records_read > 0 && records_read + 1 >= group.record_count;
        let is_damage_expected = file.unfinished.is_some() && lacks_only_last;
        if let Some(error) = group.damage
            && !is_damage_expected
        {
            let reason = format!("`{table}` cannot be read past this position: {error}");
            sink.rejects.add(records_read + 1, reason, "")?;
        }
    }
    Ok(())
}

struct MdfFile {
    blocks: BlockReader,
    header: MetadataBlock,
    /// This is set if the logger did not finish the file.
    unfinished: Option<UnfinishedSteps>,
}

impl MdfFile {
    fn open(file: File) -> Result<Self, MdfError> {
        let blocks = BlockReader::new(file)?;
        let identification = blocks.bytes(0, IDENTIFICATION_BYTES)?;
        if VERSION.read(&identification) < VERSION_4_00 {
            return Err(MdfError::OldVersion);
        }
        // An unfinished file begins with `UnFinMF`.
        let unfinished = if identification.starts_with(b"MDF") {
            None
        } else {
            Some(UnfinishedSteps::from_flags(UNFINISHED_FLAGS.read(&identification)))
        };
        let header = blocks.block(IDENTIFICATION_BYTES, b"HD")?;
        Ok(Self { blocks, header, unfinished })
    }

    fn groups(&self) -> Result<Vec<ChannelGroup>, MdfError> {
        let link = self.header.link(HD_DATA_GROUPS_LINK);
        group_list::read(&self.blocks, link, self.unfinished.unwrap_or_default())
    }

    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.unfinished.is_some() {
            let note = "the logger did not finish the file: its records are read as far as they go";
            notes.push(note.to_owned());
        }
        if self.header.link(HD_ATTACHMENTS_LINK) != 0 || self.header.link(HD_EVENTS_LINK) != 0 {
            notes.push("its attachments and events are left out".to_owned());
        }
        notes
    }
}

fn check_tags_exist(
    path: &Path,
    tags: &[String],
    groups: &[ChannelGroup],
) -> Result<(), RowsError> {
    let names = groups.iter().flat_map(|group| &group.channels).map(|channel| &*channel.name);
    for tag in tags {
        if !names.clone().any(|name| name == tag) {
            return Err(common::missing_column(path, "tag", tag, names));
        }
    }
    Ok(())
}

/// Names a table for each group. If there are several, each adds its name or number to the file's.
fn table_names(file_table: String, groups: &[ChannelGroup]) -> Vec<String> {
    if groups.len() == 1 {
        return vec![file_table];
    }
    let mut names = UniqueNames::default();
    let mut tables = Vec::new();
    for (index, group) in groups.iter().enumerate() {
        let suffix = if group.name.trim().is_empty() { &index.to_string() } else { &group.name };
        tables.push(names.claim(&format!("{file_table}_{suffix}")));
    }
    tables
}
