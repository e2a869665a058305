//! Converts a JSON payload to rows. See `docs/decisions/0046-mqtt-layouts.md`.
//!
//! An object is a row, and a nested member is a field that is named by its *path*, such as
//! `motor.rpm`. A list has one of three *shapes*:
//!
//! - *Signals*, as in `[{"id": "flow", "v": 1.5}]`: each id becomes a column.
//! - *Rows*, as in `[{"ts": 1777636800, "flow": 1.5}]`: each element is read like a message.
//! - *Fields*, as in `[1, 2]`: the elements stay in the row around them, as `axes.0` and `axes.1`.
//!
//! The texts and ids beside a list are *labels*. They describe its elements, and so are repeated in
//! their rows.
//!
//! The methods of [`JsonReader`] are spread over the files: `flatten` sorts the members of an
//! object, `shape` tells what a list is, `signal` reads signals, `stamp` finds time and quality,
//! `columns` chooses prefixes, and `missing` checks the settings.

mod columns;
mod flatten;
mod missing;
mod names;
mod shape;
mod signal;
mod stamp;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::HashSet;

use serde_json::{Deserializer, Map, Value as Json};
use tidewire_line::non_numbers::json_with_nulls;

use super::hashing::{RecentHashes, hash_fields};
use super::quality::Quality;
use super::revisions::{OwnRow, RowOrigin};
use super::rows::RowEmitter;
use super::signals::{SeriesValues, Signal, emit_message};
use super::{Fields, value_name};
use crate::Reject;
use crate::mqtt::mapping::{ListShape, PayloadLayout};
use crate::mqtt::pattern::Route;
use crate::mqtt::stats::BrokerCounter;
use flatten::{RowContext, SortedMembers};

type Object = Map<String, Json>;

/// What earlier messages have shown of their layouts.
#[derive(Default)]
pub(super) struct ObservedLayouts {
    /// Hashes of the ids that have become columns without a mapping that says so.
    guessed_columns: HashSet<u64>,
    /// The first value of each member that names a device or signal, by series.
    identities: RecentHashes,
    /// The path that each column belongs to whose name leaves that path out, by topic.
    column_owners: RecentHashes,
    /// The lists that have needed their paths to be told from others.
    prefixed_lists: RecentHashes<()>,
    /// The settings whose members a message has had, by table.
    found_settings: RecentHashes<()>,
}

/// Emits the rows of a payload, which may be a sequence of JSON documents. What precedes a mistake
/// is emitted before the error is returned.
pub(super) fn decode(
    text: &str,
    route: &Route<'_>,
    layout: &PayloadLayout,
    observed: &mut ObservedLayouts,
    rows: &mut RowEmitter<'_>,
) -> Result<(), Reject> {
    let mut documents = Vec::new();
    let mut parse_result = parse_documents(text, &mut documents);
    if parse_result.is_err()
        && let Some(repaired) = json_with_nulls(text)
    {
        rows.stats.add_non_number(rows.topic);
        documents.clear();
        parse_result = parse_documents(&repaired, &mut documents);
    }

    let mut reader = JsonReader { route, layout, observed, rows, values: Vec::new() };
    let read_result = documents.iter().try_for_each(|document| reader.read_document(document));
    let values = reader.values;

    rows.reset_charges();
    emit_message(values, &route.table, rows)?;
    read_result?;
    parse_result.map_err(|error| Reject::malformed(format!("not JSON: {error}; see --payload")))
}

fn parse_documents(text: &str, documents: &mut Vec<Json>) -> serde_json::Result<()> {
    for document in Deserializer::from_str(text).into_iter() {
        documents.push(document?);
    }
    Ok(())
}

/// Bundles the fields of an object with the hashes of its labels, by which a later message is found
/// to revise it. Indices beyond the fields are ignored.
fn own_row(fields: Fields<'_>, mut label_indices: Vec<usize>) -> OwnRow<'_> {
    // A text such as `state` is a reading, and does not tell where the row comes from.
    label_indices
        .retain(|index| fields.get(*index).is_some_and(|(name, _)| !names::is_state(name)));

    let labels = label_indices.iter().map(|index| &fields[*index]);
    let ids = labels.clone().filter(|(name, _)| names::is_identity(names::last_name(name)));
    let origin =
        RowOrigin { identity: hash_fields(ids), labels: hash_fields(labels), label_indices };
    OwnRow { fields, origin, ..OwnRow::default() }
}

/// Reads one message. `'j` is the lifetime of the parsed JSON, from which fields borrow.
struct JsonReader<'j, 'r, 'm> {
    route: &'j Route<'j>,
    layout: &'j PayloadLayout,
    observed: &'r mut ObservedLayouts,
    rows: &'r mut RowEmitter<'m>,
    /// What has been read so far. The time of a value in its table depends on the values after it,
    /// so all wait for the end of the message.
    values: Vec<SeriesValues<'j>>,
}

/// What the elements of a list inherit from the objects around it.
#[derive(Clone, Default)]
struct InheritedScope<'j> {
    /// The names and values of the tags, the outermost first.
    tags: Vec<(&'j str, Cow<'j, str>)>,
    /// Texts and ids describe each element. Other values would count several times if they were
    /// repeated.
    labels: Fields<'j>,
    time: Option<i64>,
}

/// A list that becomes signals or rows.
struct JsonList<'j> {
    /// The path from the object that has the list. It is empty if the list is the message.
    path: Cow<'j, str>,
    /// An array, or an object that a mapping calls a list.
    content: &'j Json,
    shape: &'j ListShape,
    /// The quality that the elements inherit.
    quality: Quality,
}

impl<'j> JsonList<'j> {
    /// An object counts as its own single element.
    fn elements(&self) -> &'j [Json] {
        self.content.as_array().map_or(std::slice::from_ref(self.content), Vec::as_slice)
    }
}

impl<'j> JsonReader<'j, '_, '_> {
    fn read_document(&mut self, document: &'j Json) -> Result<(), Reject> {
        self.report_missing_members(document);
        let prefix: &'j str = &self.route.field;
        let shape = self.document_shape(document);
        if matches!(shape, ListShape::Fields) {
            return self.read_row(document, prefix, &Quality::Good, &InheritedScope::default());
        }

        // The document itself is a list, and is read like an object that has nothing else.
        let mut members = SortedMembers::default();
        if !matches!(shape, ListShape::Skip) {
            let list =
                JsonList { path: "".into(), content: document, shape, quality: Quality::Good };
            members.lists.push(list);
        }
        let mut scope = InheritedScope::default();
        if let Json::Object(object) = document {
            scope.time = self.read_time(object).map(|(_, time)| time);
            scope.tags = self.tags_of(object);
        }
        self.collect_row(members, prefix, scope)
    }

    /// Reads a value as a row, and its lists as further ones. `prefix` precedes the names of its
    /// fields.
    fn read_row(
        &mut self,
        value: &'j Json,
        prefix: &str,
        quality: &Quality,
        outer: &InheritedScope<'j>,
    ) -> Result<(), Reject> {
        let mut scope = outer.clone();
        let mut members = SortedMembers::default();
        let flattened = if let Json::Object(object) = value {
            let (time_path, time) = self.read_time(object).unzip();
            scope.time = time.or(outer.time);
            members.tags = self.tags_of(object);
            let context = RowContext { prefix, used_paths: time_path.as_slice(), time: scope.time };
            self.add_object("", object, quality, &context, &mut members)
        } else {
            let prefix = if prefix.is_empty() { value_name(self.route) } else { prefix };
            let context = RowContext { prefix, used_paths: &[], time: scope.time };
            self.add_member("".into(), value, quality, &context, &mut members)
        };

        // An object with too many fields is left out, and the rest of the message goes on.
        if let Err(reject) = flattened {
            self.rows.reject(reject);
            return Ok(());
        }
        self.collect_row(members, prefix, scope)
    }

    /// Reads the lists of a sorted object, and adds its fields and signals to `self.values`.
    fn collect_row(
        &mut self,
        mut members: SortedMembers<'j>,
        prefix: &str,
        mut scope: InheritedScope<'j>,
    ) -> Result<(), Reject> {
        scope.tags.append(&mut members.tags);
        // Tags and labels are copied for each element, so they count towards the message's limit
        // even if it gives no row.
        self.rows.charge_bytes(scope.tags.iter().map(|(_, value)| value.len()).sum())?;
        self.report_varying_identities(&members, &scope);
        self.rows.charge(&scope.labels)?;

        // The row begins with the inherited labels, and the object's fields follow.
        let mut fields = scope.labels.clone();
        let own_label_indices = members.label_indices.iter().map(|index| fields.len() + index);
        let label_indices = (0..fields.len()).chain(own_label_indices).collect();

        if members.lists.is_empty() {
            fields.append(&mut members.fields);
            if fields.is_empty() {
                self.rows.stats.add(BrokerCounter::Ignored, 1);
            }
            return self.add_series(own_row(fields, label_indices), Vec::new(), scope);
        }

        scope.labels.extend(members.labels().cloned());
        let signals = self.read_lists(&members, prefix, &scope)?;

        fields.append(&mut members.fields);
        let has_only_labels = fields.len() == scope.labels.len();
        if has_only_labels {
            // The rows of the elements have the labels, so the object needs no row of its own.
            fields.clear();
        }
        self.add_series(own_row(fields, label_indices), signals, scope)
    }

    /// Collects the elements that are rows, and returns those that are signals.
    fn read_lists(
        &mut self,
        members: &SortedMembers<'j>,
        prefix: &str,
        scope: &InheritedScope<'j>,
    ) -> Result<Vec<Signal<'j>>, Reject> {
        let taken_names = members.fields.iter().map(|(name, _)| &**name).collect();
        let plain_lists = members.lists.iter().filter(|list| self.has_plain_signals(list)).count();

        let mut signals = Vec::new();
        for list in &members.lists {
            // The main list of signals needs no prefix, so they keep their columns when another
            // kind of list comes and goes beside them.
            let is_main_list = plain_lists == 1 && self.has_plain_signals(list);
            let proposed =
                if is_main_list { "" } else { self.proposed_prefix(list, prefix, members) };
            let list_prefix = self.lasting_prefix(list, prefix, proposed, members);
            let prefix = names::join(prefix, list_prefix);

            if let ListShape::Signals(given) = list.shape {
                signals.append(&mut self.read_signals(
                    list,
                    given,
                    &prefix,
                    &taken_names,
                    scope,
                )?);
            } else {
                for element in list.elements() {
                    self.read_row(element, &prefix, &list.quality, scope)?;
                }
            }
        }
        Ok(signals)
    }

    fn add_series(
        &mut self,
        own_row: OwnRow<'j>,
        signals: Vec<Signal<'j>>,
        scope: InheritedScope<'j>,
    ) -> Result<(), Reject> {
        if own_row.fields.is_empty() && signals.is_empty() {
            return Ok(());
        }

        let InheritedScope { mut tags, labels, time } = scope;
        for (name, value) in &tags {
            self.rows.report_replaced_tag(&self.route.table, name, value, &self.route.tags);
        }
        // Among tags with one name the first counts, which is to be the innermost.
        tags.reverse();
        tags.extend(self.route.tags.iter().map(|&(name, value)| (name, value.into())));

        self.rows.charge_bytes(size_of_val(tags.as_slice()))?;
        self.rows.charge(&own_row.fields)?;
        // Signals are kept even if they exceed the limit, so that as many as fit are emitted.
        let charge_result = signals.iter().try_for_each(|signal| self.rows.charge(&signal.fields));
        self.values.push(SeriesValues { tags, own_row, time, labels, signals });
        charge_result
    }

    /// Tells the user which setting would settle what the member at `path` means.
    fn advise(&self, path: &str, advice: std::fmt::Arguments<'_>) {
        let topic = self.rows.topic;
        self.rows
            .stats
            .advise(&self.route.table, path, || format!("`{path}` of `{topic}` {advice}"));
    }
}
