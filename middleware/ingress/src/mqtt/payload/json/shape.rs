//! Tells what a list becomes, and how the fields of its elements are named.

use std::collections::HashSet;

use serde_json::Value as Json;

use super::flatten::{Members, Place};
use super::signal::{id_of, name_of};
use super::{JsonReader, List, Object, names};
use crate::mqtt::mapping::{ListShape, QualityRule, USUAL_SIGNALS};
use crate::mqtt::payload::collisions::hash;
use crate::mqtt::payload::{VALUE_FIELD, time};

/// Ids that number events instead of naming signals would add columns for ever.
const MAX_GUESSED_COLUMNS: usize = 10_000;

const DAY_NANOS: i64 = 86_400_000_000_000;

/// A 32-bit counter reads as a Unix time in any year. Real times lie this close to that of their message.
const CREDIBLE_AGES: std::ops::Range<i64> = -DAY_NANOS..5 * 365 * DAY_NANOS;

pub(super) fn objects(elements: &[Json]) -> impl Iterator<Item = &Object> {
    elements.iter().filter_map(Json::as_object)
}

pub(super) fn is_plain(path: &str) -> bool {
    path.split('.').all(|name| names::is_among(name, names::PLAIN_LIST))
}

impl<'j> JsonReader<'j, '_, '_> {
    /// Whatever is no list has the shape `Fields`.
    pub(super) fn shape(
        &mut self,
        path: &str,
        value: &'j Json,
        place: &Place<'_>,
    ) -> &'j ListShape {
        let has_elements = match value {
            Json::Array(elements) => !elements.is_empty(),
            Json::Object(members) => !members.is_empty(),
            _ => false,
        };
        if !has_elements {
            return &ListShape::Fields;
        }
        if let Some(given) = self.layout.lists.get(path) {
            return given;
        }
        let Json::Array(elements) = value else { return &ListShape::Fields };
        if self.are_signals(path, elements) {
            return &USUAL_SIGNALS;
        }
        let name = names::last_of(path);
        if names::is_among(name, names::RECEIVER_LIST) {
            return &ListShape::Fields;
        }
        if !names::is_among(name, names::PLAIN_LIST)
            && objects(elements).any(|object| self.has_counter(object, place))
        {
            self.advise(path, format_args!(
                "has times far from the message's, and is kept as fields: if they are true, set \
                 `lists: {{{path}: rows}}` in --mapping"
            ));
            return &ListShape::Fields;
        }
        let are_rows = objects(elements)
            .any(|object| self.time_members(object).next().is_some() || self.has_tag(object));
        if are_rows { &ListShape::Rows } else { &ListShape::Fields }
    }

    /// Beside other measured numbers, `v` is one of them, such as a voltage.
    fn has_value(&self, object: &'j Object) -> bool {
        let Some((name, _)) = names::members(object, names::VALUE).next() else { return false };
        let mut numbers =
            object.iter().filter(|(other, value)| *other != name && value.is_number());
        !name.eq_ignore_ascii_case("v") || !numbers.any(|(other, _)| self.is_measured(other))
    }

    /// Whether a member is a reading, and not the time, name or quality of one.
    pub(super) fn is_measured(&self, name: &str) -> bool {
        let usual = [
            names::TIME,
            names::TIME_OF_VALUE,
            names::QUALITY,
            names::BOOKKEEPING,
            names::METADATA,
        ];
        let is_usual =
            names::is_identity(name) || usual.iter().any(|usual| names::is_among(name, usual));
        let is_time = self.layout.time.iter().flatten().any(|path| path == name);
        let is_quality = match &self.layout.quality {
            QualityRule::Given(codes) => codes.members.iter().any(|path| path == name),
            _ => false,
        };
        !(is_usual || is_time || is_quality || self.layout.tag_at(name).is_some())
    }

    fn has_tag(&self, object: &Object) -> bool {
        self.layout.tags.iter().any(|tag| names::at(object, &tag.path).is_some())
    }

    fn has_counter(&self, object: &'j Object, place: &Place<'_>) -> bool {
        let Some((_, value)) = self.time_members(object).next() else { return false };
        let fits_32_bits = value.as_u64().is_some_and(|count| count <= u32::MAX.into());
        if !fits_32_bits || self.has_value(object) {
            return false;
        }
        let now = place.time.unwrap_or(self.rows.now);
        time::parse(value, None, now)
            .is_some_and(|time| !CREDIBLE_AGES.contains(&(now - time.nanos)))
    }

    pub(super) fn are_signals(&mut self, path: &str, elements: &'j [Json]) -> bool {
        let mut ids = Vec::new();
        for object in objects(elements) {
            // With its name as a tag, each signal has a series of its own.
            if names::members(object, names::SIGNAL)
                .any(|(name, _)| self.layout.tag_at(name).is_some())
            {
                return false;
            }
            if self.has_value(object) || self.is_failed_read(object) {
                ids.extend(id_of(object, names::SIGNAL).map(|(_, id)| id));
            }
        }
        !ids.is_empty() && self.may_be_columns(path, &ids)
    }

    fn may_be_columns(&mut self, path: &str, ids: &[String]) -> bool {
        let known = &mut self.observed.guessed_columns;
        let new: HashSet<u64> = ids.iter().map(hash).filter(|id| !known.contains(id)).collect();
        if known.len() + new.len() > MAX_GUESSED_COLUMNS {
            self.advise(path, format_args!(
                "has ids beyond the first {MAX_GUESSED_COLUMNS}, which no longer become columns: set \
                 `lists: {{{path}: signals}}` or `rows` in --mapping"
            ));
            return false;
        }
        known.extend(new);
        true
    }

    /// What tells the elements of a list of fields apart: their ids, since their order may change, or else their positions.
    pub(super) fn keys(&mut self, path: &str, elements: &[Json]) -> Vec<String> {
        let ids: Vec<String> = objects(elements).filter_map(key_of).collect();
        let are_distinct = ids.iter().collect::<HashSet<_>>().len() == elements.len();
        if are_distinct && self.may_be_columns(path, &ids) {
            return ids;
        }
        if objects(elements).next().is_some() && !self.layout.lists.contains_key(path) {
            self.advise(path, format_args!(
                "is kept as fields that are numbered by position: in --mapping, set `lists: {{{path}: fields}}`, \
                 or `rows`, or `{{name: MEMBER, value: MEMBER}}` for signals"
            ));
        }
        (0..elements.len()).map(|position| position.to_string()).collect()
    }

    /// Whether a list has signals whose names need no path, as the mapping or its own name tells.
    pub(super) fn has_plain_signals(&self, list: &List<'j>) -> bool {
        matches!(list.shape, ListShape::Signals(_))
            && (self.layout.lists.contains_key(&*list.path) || is_plain(self.unwrapped(&list.path)))
    }

    /// The part of a list's path that the fields of its elements begin with, after the `outer` prefix.
    pub(super) fn prefix_of<'l>(
        &self,
        list: &'l List<'j>,
        outer: &str,
        members: &Members<'j>,
    ) -> &'l str {
        let path = self.unwrapped(&list.path);
        let has_bare_values = objects(list.elements()).next().is_none();
        if members.lists.len() > 1 || has_bare_values || self.repeats_a_field(list, outer, members)
        {
            return path;
        }
        if self.layout.lists.contains_key(&*list.path) {
            return "";
        }
        // The next message may have another list with the same members, and only the path tells them apart.
        let is_plain = is_plain(path);
        let needs_path = match list.shape {
            ListShape::Signals(_) => !is_plain,
            _ => objects(list.elements()).any(|object| {
                object.contains_key(VALUE_FIELD) || !is_plain && self.has_value(object)
            }),
        };
        if needs_path { path } else { "" }
    }

    /// Whether an element would take the column of a value beside its list.
    fn repeats_a_field(&self, list: &List<'j>, outer: &str, members: &Members<'j>) -> bool {
        let ListShape::Rows = list.shape else { return false };
        let values = members
            .fields
            .iter()
            .enumerate()
            .filter(|(at, _)| members.labels.binary_search(at).is_err());
        let taken: HashSet<&str> = values.map(|(_, (name, _))| &**name).collect();
        let mut own = objects(list.elements()).flat_map(Object::keys).filter(|name| {
            !names::is_among(name, names::BOOKKEEPING) && !names::is_among(name, names::TIME)
        });
        !taken.is_empty() && own.any(|name| taken.contains(&*names::join(outer, name)))
    }
}

fn key_of(object: &Object) -> Option<String> {
    // The Things Stack has the id of a receiver one level down.
    let nested = names::at(object, "gateway_ids.gateway_id").and_then(|(_, id)| name_of(id));
    let own = id_of(object, names::DEVICE).or_else(|| id_of(object, names::SIGNAL));
    nested.or(own.map(|(_, id)| id))
}
