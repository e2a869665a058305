//! JSON: an object is a row, and a list becomes signals, rows or fields.
//!
//! `flatten` sorts the members of an object into tags, fields and lists, `shape` tells what a list is, `signal` reads the elements
//! that name a signal, and `stamp` finds time and quality. See `docs/decisions/0046-mqtt-layouts.md`.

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

use super::collisions::{RecentHashes, hash_fields};
use super::quality::Quality;
use super::revisions::{Origin, OwnRow};
use super::rows::Rows;
use super::signals::{SeriesValues, Signal, emit_message};
use super::{Fields, value_name};
use crate::mqtt::mapping::{Layout, ListShape, USUAL_SIGNALS, WHOLE_MESSAGE};
use crate::mqtt::pattern::Route;
use crate::mqtt::stats::Count;
use crate::{Reason, Reject};
use flatten::{Members, Place};

type Object = Map<String, Json>;

/// What earlier messages have shown of their layouts.
#[derive(Default)]
pub(super) struct Observed {
    /// Hashes of the ids that have become columns without a mapping that says so.
    guessed_columns: HashSet<u64>,
    /// The first value of each member that names a device or signal, by series.
    identities: RecentHashes,
    /// The path that each column belongs to whose name leaves that path out, by topic.
    owners: RecentHashes,
    /// The lists that have needed their paths to be told from others.
    prefixed_lists: RecentHashes<()>,
    /// The settings whose members a message has had, by table.
    found_settings: RecentHashes<()>,
}

pub(super) fn decode(
    text: &str,
    route: &Route<'_>,
    layout: &Layout,
    observed: &mut Observed,
    rows: &mut Rows<'_>,
) -> Result<(), Reject> {
    let mut documents: Vec<Json> = Vec::new();
    let mut stream = Deserializer::from_str(text).into_iter();
    let parsed = stream.try_for_each(|document| document.map(|document| documents.push(document)));
    let mut reader = JsonReader { route, layout, observed, rows, values: Vec::new() };
    let read = documents.iter().try_for_each(|document| reader.document(document));
    // What precedes a mistake is kept.
    let values = reader.values;
    rows.reset_charges();
    emit_message(values, &route.table, rows)?;
    read?;
    parsed.map_err(|error| {
        Reject::new(Reason::Malformed, format!("not JSON: {error}; see --payload"))
    })
}

/// `labels` are the indices of the texts and ids among the fields.
fn own_row(fields: Fields<'_>, mut labels: Vec<usize>) -> OwnRow<'_> {
    labels.retain(|at| fields.get(*at).is_some_and(|(name, _)| !names::is_state(name)));
    let all = labels.iter().map(|at| &fields[*at]);
    let ids = all.clone().filter(|(name, _)| names::is_identity(names::last_of(name)));
    let origin =
        Origin { identity: hash_fields(ids), labels: hash_fields(all), label_indices: labels };
    OwnRow { fields, origin, ..OwnRow::default() }
}

struct JsonReader<'j, 'r, 'm> {
    route: &'j Route<'j>,
    layout: &'j Layout,
    observed: &'r mut Observed,
    rows: &'r mut Rows<'m>,
    /// The place of a value depends on those after it, so all wait for the end of the message.
    values: Vec<SeriesValues<'j>>,
}

/// What the elements of a list inherit from the objects around it.
#[derive(Clone, Default)]
struct Scope<'j> {
    tags: Vec<(&'j str, Cow<'j, str>)>,
    /// Texts and ids describe each element. Other values would count several times if they were repeated.
    labels: Fields<'j>,
    time: Option<i64>,
}

/// A list that becomes signals or rows.
struct List<'j> {
    path: Cow<'j, str>,
    /// An array, or an object that a mapping calls a list.
    content: &'j Json,
    shape: &'j ListShape,
    quality: Quality,
}

impl<'j> List<'j> {
    fn elements(&self) -> &'j [Json] {
        self.content.as_array().map_or(std::slice::from_ref(self.content), Vec::as_slice)
    }
}

impl<'j> JsonReader<'j, '_, '_> {
    fn document(&mut self, document: &'j Json) -> Result<(), Reject> {
        self.watch_settings(document);
        let shape = match (self.layout.lists.get(WHOLE_MESSAGE), document) {
            (Some(shape), _) => shape,
            (None, Json::Array(all)) if self.are_signals(WHOLE_MESSAGE, all) => &USUAL_SIGNALS,
            (None, Json::Array(all)) if all.iter().any(Json::is_object) => &ListShape::Rows,
            (None, _) => &ListShape::Fields,
        };
        let prefix: &'j str = &self.route.field;
        let mut members = Members::default();
        match shape {
            ListShape::Fields => {
                return self.row(document, prefix, &Quality::Good, &Scope::default());
            }
            ListShape::Skip => {}
            shape => {
                let list =
                    List { path: "".into(), content: document, shape, quality: Quality::Good };
                members.lists.push(list);
            }
        }
        let mut scope = Scope::default();
        if let Json::Object(object) = document {
            scope.time = self.time(object).map(|(_, time)| time);
            scope.tags = self.tags_of(object);
        }
        self.emit(members, prefix, scope)
    }

    /// Emits a value as a row, and its lists as further ones. `prefix` precedes the names of its fields.
    fn row(
        &mut self,
        value: &'j Json,
        prefix: &str,
        quality: &Quality,
        outer: &Scope<'j>,
    ) -> Result<(), Reject> {
        let mut scope = outer.clone();
        let mut members = Members::default();
        let flattened = if let Json::Object(object) = value {
            let (time_path, time) = self.time(object).unzip();
            scope.time = time.or(outer.time);
            members.tags = self.tags_of(object);
            let place = Place { prefix, used: time_path.as_slice(), time: scope.time };
            self.add_object("", object, quality, &place, &mut members)
        } else {
            let prefix = if prefix.is_empty() { value_name(self.route) } else { prefix };
            let place = Place { prefix, used: &[], time: scope.time };
            self.add("".into(), value, quality, &place, &mut members)
        };
        if let Err(reject) = flattened {
            self.rows.reject(reject);
            return Ok(());
        }
        self.emit(members, prefix, scope)
    }

    fn emit(
        &mut self,
        mut members: Members<'j>,
        prefix: &str,
        mut scope: Scope<'j>,
    ) -> Result<(), Reject> {
        scope.tags.append(&mut members.tags);
        // Each element has the tags and labels copied, even if it gives no row.
        self.rows.charge_bytes(scope.tags.iter().map(|(_, value)| value.len()).sum())?;
        self.watch_identities(&members, &scope);
        self.rows.charge(&scope.labels)?;
        let mut fields = scope.labels.clone();
        let own_labels = members.labels.iter().map(|at| fields.len() + at);
        let labels = (0..fields.len()).chain(own_labels).collect();
        if members.lists.is_empty() {
            fields.append(&mut members.fields);
            self.rows.stats.add(Count::Ignored, fields.is_empty().into());
            return self.add_series(own_row(fields, labels), Vec::new(), scope);
        }
        scope.labels.extend(members.labels.iter().map(|at| members.fields[*at].clone()));
        let signals = self.read_lists(&members, prefix, &scope)?;
        fields.append(&mut members.fields);
        if fields.len() == scope.labels.len() {
            // The rows of the elements have the labels, and there is nothing else.
            fields.clear();
        }
        self.add_series(own_row(fields, labels), signals, scope)
    }

    /// Emits the elements that are rows, and returns those that are signals.
    fn read_lists(
        &mut self,
        members: &Members<'j>,
        prefix: &str,
        scope: &Scope<'j>,
    ) -> Result<Vec<Signal<'j>>, Reject> {
        let mut signals = Vec::new();
        let taken = members.fields.iter().map(|(name, _)| &**name).collect();
        let plain_lists = members.lists.iter().filter(|list| self.has_plain_signals(list)).count();
        for list in &members.lists {
            // Signals keep their columns when another kind of list comes and goes beside them.
            let is_main_list = plain_lists == 1 && self.has_plain_signals(list);
            let own_prefix = if is_main_list { "" } else { self.prefix_of(list, prefix, members) };
            let own_prefix = self.lasting_prefix(list, prefix, own_prefix, members);
            let prefix = names::join(prefix, own_prefix);
            if let ListShape::Signals(given) = list.shape {
                signals.append(&mut self.signals(list, given, &prefix, &taken, scope)?);
                continue;
            }
            for element in list.elements() {
                self.row(element, &prefix, &list.quality, scope)?;
            }
        }
        Ok(signals)
    }

    fn add_series(
        &mut self,
        own: OwnRow<'j>,
        signals: Vec<Signal<'j>>,
        scope: Scope<'j>,
    ) -> Result<(), Reject> {
        if own.fields.is_empty() && signals.is_empty() {
            return Ok(());
        }
        let Scope { mut tags, labels, time } = scope;
        for (name, value) in &tags {
            self.rows.watch_tag(&self.route.table, name, value, &self.route.tags);
        }
        // The innermost tag of a name comes first, and so counts.
        tags.reverse();
        tags.extend(self.route.tags.iter().map(|&(name, value)| (name, value.into())));
        self.rows.charge_bytes(size_of_val(tags.as_slice()))?;
        self.rows.charge(&own.fields)?;
        let charged = signals.iter().try_for_each(|signal| self.rows.charge(&signal.fields));
        self.values.push(SeriesValues { tags, own, time, labels, signals });
        charged
    }

    /// Says which setting settles what the member at `path` means.
    fn advise(&self, path: &str, advice: std::fmt::Arguments<'_>) {
        let topic = self.rows.topic;
        self.rows
            .stats
            .advise(&self.route.table, path, || format!("`{path}` of `{topic}` {advice}"));
    }
}
