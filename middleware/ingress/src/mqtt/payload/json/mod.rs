//! JSON: an object is a row, and a list becomes signals, rows or fields.
//!
//! `flatten` sorts the members of an object into tags, fields and lists, `shape` tells what a list is, `signal` reads the elements
//! that name a signal, and `stamp` finds time and quality. See `docs/decisions/0046-mqtt-layouts.md`.

mod flatten;
mod names;
mod shape;
mod signal;
mod stamp;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::HashSet;

use serde_json::{Deserializer, Map, Value as Json};

use super::collisions::RecentHashes;
use super::quality::Quality;
use super::rows::Rows;
use super::signals::{SeriesValues, Signal};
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
}

pub(super) fn decode(
    text: &str,
    route: &Route<'_>,
    layout: &Layout,
    observed: &mut Observed,
    rows: &mut Rows<'_>,
) -> Result<(), Reject> {
    for document in Deserializer::from_str(text).into_iter() {
        let document: Json = document.map_err(|error| {
            Reject::new(Reason::Malformed, format!("not JSON: {error}; see --payload"))
        })?;
        JsonReader { route, layout, observed, rows }.document(&document)?;
    }
    Ok(())
}

struct JsonReader<'j, 'r, 'm> {
    route: &'j Route<'j>,
    layout: &'j Layout,
    observed: &'r mut Observed,
    rows: &'r mut Rows<'m>,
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
        if members.lists.is_empty() {
            fields.append(&mut members.fields);
            self.rows.stats.add(Count::Ignored, fields.is_empty().into());
            return self.emit_series(fields, Vec::new(), &scope);
        }
        scope.labels.extend(members.labels.iter().map(|at| members.fields[*at].clone()));
        let signals = self.read_lists(&members, prefix, &scope)?;
        fields.append(&mut members.fields);
        if fields.len() == scope.labels.len() {
            // The rows of the elements have the labels, and there is nothing else.
            fields.clear();
        }
        self.emit_series(fields, signals, &scope)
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

    fn emit_series(
        &mut self,
        fields: Fields<'j>,
        signals: Vec<Signal<'j>>,
        scope: &Scope<'j>,
    ) -> Result<(), Reject> {
        // The innermost tag of a name comes first, and so counts.
        let own = scope.tags.iter().rev().map(|(name, value)| (*name, &**value));
        let tags = own.chain(self.route.tags.iter().copied()).collect();
        let values =
            SeriesValues { tags, fields, time: scope.time, labels: &scope.labels, signals };
        values.emit(&self.route.table, self.rows)
    }

    /// Says which setting settles what the member at `path` means.
    fn advise(&self, path: &str, advice: std::fmt::Arguments<'_>) {
        let topic = self.rows.topic;
        self.rows
            .stats
            .advise(&self.route.table, path, || format!("`{path}` of `{topic}` {advice}"));
    }
}
