//! Writes samples as MCAP messages, each into a channel whose schema fits its bytes.
//!
//! A topic needs a channel for each of its types, collection points and *offers* (the QoS settings
//! of its publishers). The channel for each such combination is worked out once, and cached as a
//! *route*. Samples that came from an imported file get back what the import has kept of their
//! channel.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;

use mcap::records::MessageHeader;
use mcap::{Channel, McapResult};
use tidewire_idl::{Codec, Guid, Sample};
use tidewire_store::{Offers, TopicMeta};

use super::channel::{ChannelSamples, GENERATED_KEYS, POINT_KEY};
use super::channel_type::find_original;
use super::conversion::{OriginalMessage, is_cdr};
use super::earlier::EarlierDefinition;
use super::extras::{ExtrasReader, McapWriter, add_schema};
use super::mcap::describe_channel;
use super::metadata::BagMetadata;

/// An export in progress.
pub struct McapExporter {
    output: McapOutput,
    routes: HashMap<RouteKey, ChannelRoute>,
    /// For each type, its form in earlier releases of ROS 2, if it had another.
    earlier_definitions: HashMap<*const TopicMeta, Option<EarlierDefinition>>,
}

/// The file that is being written, and what is collected about it.
struct McapOutput {
    writer: McapWriter,
    extras: ExtrasReader,
    summary: BagMetadata,
    notes: BTreeSet<String>,
}

#[derive(PartialEq, Eq, Hash)]
struct RouteKey {
    meta: *const TopicMeta,
    point: Arc<str>,
    offer_index: usize,
    has_earlier_definition: bool,
    /// Only the writer of an imported sample matters: it leads to the channel that the sample came
    /// from.
    imported_writer: Option<Guid>,
}

/// Where samples go. Several routes may lead to one channel.
#[derive(Clone, Copy)]
struct ChannelRoute {
    channel_id: u16,
    summary_entry: usize,
    /// This is set if the messages are written as they were imported, instead of as CDR.
    original: Option<OriginalMessage>,
}

impl McapExporter {
    pub fn new(writer: McapWriter, recording: &Path) -> Self {
        let output = McapOutput {
            writer,
            extras: ExtrasReader::new(recording),
            summary: BagMetadata::default(),
            notes: BTreeSet::new(),
        };
        Self { output, routes: HashMap::new(), earlier_definitions: HashMap::new() }
    }

    /// Writes a sample whose times are not negative. `meta` must outlive the exporter, since its
    /// address identifies it.
    pub fn write(
        &mut self,
        meta: &Arc<TopicMeta>,
        offers: &Offers,
        sample: &Sample,
    ) -> McapResult<()> {
        let route = self.route(meta, offers, sample)?;
        let header = MessageHeader {
            channel_id: route.channel_id,
            sequence: sample.info.sequence as u32,
            log_time: sample.info.reception_time.unsigned_abs(),
            publish_time: sample.info.source_time.unsigned_abs(),
        };
        let original = route.original.and_then(|original| original.extract(&sample.payload));
        self.output.writer.write_to_known_channel(&header, original.unwrap_or(&sample.payload))?;
        self.output.summary.count_message(route.summary_entry, header.log_time);
        Ok(())
    }

    /// Completes the file. Returns its summary, and notes on what differs from the recording.
    pub fn finish(self) -> McapResult<(BagMetadata, BTreeSet<String>)> {
        let McapOutput { mut writer, extras, summary, mut notes } = self.output;
        writer.finish()?;
        notes.extend(extras.damage);
        Ok((summary, notes))
    }

    fn route(
        &mut self,
        meta: &Arc<TopicMeta>,
        offers: &Offers,
        sample: &Sample,
    ) -> McapResult<ChannelRoute> {
        let earlier = self
            .earlier_definitions
            .entry(Arc::as_ptr(meta))
            .or_insert_with(|| EarlierDefinition::of(meta.descriptor.as_ref()?));
        // Each sample is checked, because one channel of a bag may hold the messages of several
        // releases.
        let earlier = earlier.as_ref().filter(|earlier| earlier.describes(&sample.payload));

        let writer = sample.info.writer;
        let key = RouteKey {
            meta: Arc::as_ptr(meta),
            point: sample.info.point.clone(),
            offer_index: offers.index_of(&writer),
            has_earlier_definition: earlier.is_some(),
            imported_writer: writer.is_imported().then_some(writer),
        };
        if let Some(route) = self.routes.get(&key) {
            return Ok(*route);
        }

        let samples = ChannelSamples {
            meta,
            point: &sample.info.point,
            offers: offers.all(),
            offer_index: key.offer_index,
            earlier,
        };
        let imported = match key.imported_writer {
            Some(writer) => self.output.extras.restore(writer, &mut self.output.writer)?,
            None => None,
        };
        let route = self.output.add_route(&samples, imported.as_deref(), &sample.payload)?;
        self.routes.insert(key, route);
        Ok(route)
    }
}

impl McapOutput {
    /// `imported` is the channel that the samples came from, if the import has kept it.
    fn add_route(
        &mut self,
        samples: &ChannelSamples<'_>,
        imported: Option<&Channel<'static>>,
        first_payload: &[u8],
    ) -> McapResult<ChannelRoute> {
        if let Some(imported) = imported
            && let Some(original) = find_original(&describe_channel(imported), samples.meta)
        {
            let mut channel = imported.clone();
            channel.metadata.insert(POINT_KEY.to_owned(), samples.point.to_owned());
            return self.add_channel(&channel, Some(original));
        }

        let mut channel = samples.cdr_channel();
        if let Some(imported) = imported {
            self.inherit_metadata(&mut channel, imported);
        }
        if samples.earlier.is_none() {
            self.check_definition(samples.meta, first_payload);
        }
        self.add_channel(&channel, None)
    }

    /// Gives a CDR channel the metadata of the one that it was imported from, and notes a change of
    /// encoding.
    fn inherit_metadata(&mut self, channel: &mut Channel<'_>, imported: &Channel<'_>) {
        let mut metadata = imported.metadata.clone();
        metadata.retain(|key, _| !GENERATED_KEYS.contains(&key.as_str()));
        channel.metadata.extend(metadata);
        if !is_cdr(&imported.message_encoding) {
            self.notes.insert(format!(
                "{}: its encoding was `{}`, and is now CDR with the same fields",
                channel.topic, imported.message_encoding
            ));
        }
    }

    /// Adds a note if readers will not be able to decode a payload with the exported schema.
    fn check_definition(&mut self, meta: &TopicMeta, payload: &[u8]) {
        let Some(descriptor) = &meta.descriptor else { return };
        if let Err(error) = Codec::in_place(descriptor).and_then(|codec| codec.decode(payload)) {
            self.notes.insert(format!(
                "{}: a message does not fit the definition that it was recorded with ({error}): \
                 readers need the publisher's own definition of {}",
                meta.name, meta.type_name
            ));
        }
    }

    /// Adds a channel, unless the file has an equal one: the writer then returns the ID of that.
    fn add_channel(
        &mut self,
        channel: &Channel<'_>,
        original: Option<OriginalMessage>,
    ) -> McapResult<ChannelRoute> {
        let schema_id = add_schema(&mut self.writer, channel)?;
        let Channel { topic, message_encoding, metadata, .. } = channel;
        let channel_id = self.writer.add_channel(schema_id, topic, message_encoding, metadata)?;
        Ok(ChannelRoute { channel_id, summary_entry: self.summary.entry_for(channel), original })
    }
}
