//! Writes imported messages to the store as samples, for all file formats.
//!
//! A [`MessageImporter`] spans all files of a bag, and lends a [`FileMessages`] to the reader of
//! each. A message gets its writer from its channel (its stream in the file) and its sequence
//! number from its position. If the recording has a sample with both, the message is *known*, and
//! is skipped.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Display;
use std::path::Path;

use bytes::Bytes;
use tidewire_idl::{InstanceState, Sample, SampleInfo};
use tidewire_store::{Load, Store};

use super::conversion::MessageError;
use super::register::{ChannelInfo, ChannelRegistrar, FileIdentities, RegisteredChannel};
use crate::{Access, FilesError, Import, Imported, LeftOut, PROGRESS_INTERVAL, TopicCount};

/// The times of a message, in ns since the Unix epoch.
#[derive(Clone, Copy)]
pub struct MessageTimes {
    pub published: i64,
    pub logged: i64,
}

pub struct MessageImporter<'a> {
    loader: Load<'a>,
    registrar: ChannelRegistrar<'a>,
    progress: &'a mut dyn FnMut(u64),
    messages_read: u64,
    topics: BTreeMap<String, TopicCount>,
    result: Imported,
}

impl<'a> MessageImporter<'a> {
    /// Begins the import of a file, or of the folder of a bag.
    pub fn new(
        path: &Path,
        store: &'a Store,
        options: &Import,
        access: &Access,
        progress: &'a mut dyn FnMut(u64),
    ) -> Result<Self, FilesError> {
        let registrar = ChannelRegistrar::new(path, store, options, access)?;
        Ok(Self {
            loader: store.load()?,
            registrar,
            progress,
            messages_read: 0,
            topics: BTreeMap::new(),
            result: Imported::default(),
        })
    }

    pub fn recording(&self) -> &Path {
        self.registrar.store.dir()
    }

    pub fn begin_file(&mut self, path: &Path, identities: FileIdentities) -> FileMessages<'_, 'a> {
        let name = path.display().to_string();
        FileMessages { importer: self, name, identities, messages_read: 0, channels: Vec::new() }
    }

    pub fn note_unreadable_file(&mut self, error: &FilesError) {
        let mut why = error.to_string();
        let mut next_cause = error.source();
        while let Some(cause) = next_cause {
            why = format!("{why}: {cause}");
            next_cause = cause.source();
        }
        self.result.left_out.push(LeftOut::remark(why));
    }

    /// Syncs the recording, and returns the result for all files.
    pub fn finish(mut self) -> Result<Imported, FilesError> {
        self.loader.finish()?;
        (self.progress)(self.messages_read);
        self.result.topics = self.topics.into_values().collect();
        self.result.left_out.sort_by(|one, other| one.topic.cmp(&other.topic));
        Ok(self.result)
    }
}

/// Takes the messages of one file, in the file's order.
pub struct FileMessages<'i, 'a> {
    importer: &'i mut MessageImporter<'a>,
    name: String,
    identities: FileIdentities,
    messages_read: u64,
    /// The channels that have had a message, indexed by their IDs.
    channels: Vec<Option<RegisteredChannel>>,
}

impl<'a> FileMessages<'_, 'a> {
    /// The store's bulk loader.
    pub fn loader(&mut self) -> &mut Load<'a> {
        &mut self.importer.loader
    }

    /// Adds the next message. Its `times` are `None` if a recording cannot represent them.
    /// `describe_channel` is called only for the first message of a channel.
    pub fn add<'c>(
        &mut self,
        channel_id: u16,
        times: Option<MessageTimes>,
        data: Bytes,
        describe_channel: impl FnOnce() -> ChannelInfo<'c>,
    ) -> Result<(), FilesError> {
        let importer = &mut *self.importer;
        importer.messages_read += 1;
        if importer.messages_read.is_multiple_of(PROGRESS_INTERVAL) {
            (importer.progress)(importer.messages_read);
            importer.registrar.access.check_cancelled()?;
        }

        let index = usize::from(channel_id);
        if self.channels.len() <= index {
            self.channels.resize_with(index + 1, || None);
        }
        let channel = match &mut self.channels[index] {
            Some(channel) => channel,
            vacant => vacant.insert(importer.registrar.register(
                self.identities,
                channel_id,
                &describe_channel(),
                &data,
                &mut importer.result.left_out,
            )?),
        };

        // Numbers run through the whole file, which keeps the order among its channels. The writers
        // of earlier releases count each channel by itself.
        self.messages_read += 1;
        channel.last_sequence = if channel.writer.is_imported() {
            self.messages_read
        } else {
            channel.last_sequence + 1
        };
        if channel.existing.contains(channel.last_sequence) {
            importer.result.known += 1;
            channel.count.messages += 1;
            return Ok(());
        }

        match make_sample(channel, times, data) {
            Ok(sample) => {
                importer.loader.append(channel.topic_id, sample)?;
                importer.result.messages += 1;
                channel.count.messages += 1;
            }
            Err(reason) => *channel.rejected.entry(reason.to_string()).or_default() += 1,
        }
        Ok(())
    }

    pub fn note_unreadable_rest(&mut self, error: impl Display) {
        self.note(format!("it cannot be read past this position: {error}"));
    }

    /// Reports something of the file that is missing from the recording, or altered.
    pub fn note(&mut self, what: impl Display) {
        self.importer.result.left_out.push(LeftOut::remark(format!("{}: {what}", self.name)));
    }

    /// Adds the file's counts to the result.
    pub fn finish(self) {
        let MessageImporter { registrar, topics, result, .. } = self.importer;
        for channel in self.channels.into_iter().flatten() {
            let topic = &channel.count.name;
            registrar.existing.mark_imported(topic, channel.writer, channel.last_sequence);
            for (why, messages) in channel.rejected {
                result.left_out.push(LeftOut { topic: topic.clone(), messages, why });
            }
            topics
                .entry(topic.clone())
                .and_modify(|total| total.messages += channel.count.messages)
                .or_insert(channel.count);
        }
    }
}

#[inline]
fn make_sample(
    channel: &RegisteredChannel,
    times: Option<MessageTimes>,
    data: Bytes,
) -> Result<Sample, MessageError> {
    let Some(MessageTimes { published, logged }) = times else {
        return Err(MessageError::TimeOutOfRange);
    };
    let payload = channel.conversion.payload(data)?;

    let key_reader = channel.key_reader.as_ref();
    let point_in_key = key_reader.and_then(|reader| reader.point(&payload).ok().flatten());
    let info = SampleInfo {
        // Some writers know only the log time.
        source_time: if published == 0 { logged } else { published },
        reception_time: logged,
        writer: channel.writer,
        sequence: channel.last_sequence,
        key: key_reader.and_then(|reader| reader.key_hash(&payload).ok()).unwrap_or_default(),
        state: InstanceState::Alive,
        point: point_in_key.map_or_else(|| channel.point.clone(), Into::into),
    };
    Ok(Sample { info, payload })
}
