//! Tells the *shape* of a JSON list: whether its elements become signals, rows or fields.
//!
//! The mapping decides if it names the list. Otherwise elements with an id and a value are
//! *signals*, which get a column for each id, and elements with a time or a tag are rows. A wrong
//! guess must not lose a value, so anything else stays as fields in the row around the list.

use std::collections::HashSet;

use serde_json::Value as Json;

use super::flatten::RowContext;
use super::signal::{find_id, id_as_name};
use super::{JsonReader, Object, names};
use crate::mqtt::mapping::{ListShape, QualityRule, USUAL_SIGNALS, WHOLE_MESSAGE};
use crate::mqtt::payload::hashing::hash;
use crate::mqtt::payload::time;

/// Ids that number events instead of naming signals would add columns for ever.
const MAX_GUESSED_COLUMNS: usize = 10_000;

const DAY_NANOS: i64 = 86_400_000_000_000;

/// A 32-bit counter reads as a Unix time in any year. Real times lie this close to that of their
/// message.
const CREDIBLE_AGES: std::ops::Range<i64> = -DAY_NANOS..5 * 365 * DAY_NANOS;

pub(super) fn objects(elements: &[Json]) -> impl Iterator<Item = &Object> {
    elements.iter().filter_map(Json::as_object)
}

impl<'j> JsonReader<'j, '_, '_> {
    /// Returns the shape of a whole message. Unlike in a nested list, any objects are rows here,
    /// since no row lies around them.
    pub(super) fn document_shape(&mut self, document: &'j Json) -> &'j ListShape {
        if let Some(given) = self.layout.lists.get(WHOLE_MESSAGE) {
            return given;
        }
        let Json::Array(elements) = document else { return &ListShape::Fields };

        if self.are_signals(WHOLE_MESSAGE, elements) {
            &USUAL_SIGNALS
        } else if elements.iter().any(Json::is_object) {
            &ListShape::Rows
        } else {
            &ListShape::Fields
        }
    }

    /// Returns the shape of the member at `path`. Whatever is no list has the shape `Fields`.
    pub(super) fn shape_of(
        &mut self,
        path: &str,
        value: &'j Json,
        context: &RowContext<'_>,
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
        match value {
            Json::Array(elements) => self.guess_shape(path, elements, context),
            _ => &ListShape::Fields,
        }
    }

    fn guess_shape(
        &mut self,
        path: &str,
        elements: &'j [Json],
        context: &RowContext<'_>,
    ) -> &'j ListShape {
        if self.are_signals(path, elements) {
            return &USUAL_SIGNALS;
        }

        // The next two kinds of list have members that look like the times of rows, but are not.
        let name = names::last_name(path);
        if names::is_among(name, names::RECEIVER_LIST) {
            return &ListShape::Fields;
        }
        if !names::is_among(name, names::PLAIN_LIST)
            && objects(elements).any(|object| self.has_counter_as_time(object, context))
        {
            self.advise(path, format_args!(
                "has times far from the message's, and is kept as fields: if they are true, set \
                 `lists: {{{path}: rows}}` in --mapping"
            ));
            return &ListShape::Fields;
        }

        let are_rows =
            objects(elements).any(|object| self.has_time_member(object) || self.has_tag(object));
        if are_rows { &ListShape::Rows } else { &ListShape::Fields }
    }

    /// Whether an object has a member that looks like the value of a signal.
    pub(super) fn has_value(&self, object: &'j Object) -> bool {
        let Some((value_name, _)) = names::value_member(object) else { return false };
        if !value_name.eq_ignore_ascii_case("v") {
            return true;
        }

        // Beside other measured numbers, `v` is one of them, such as a voltage.
        let has_other_readings = object
            .iter()
            .any(|(name, value)| name != value_name && value.is_number() && self.is_measured(name));
        !has_other_readings
    }

    /// Whether a member is a reading, and not the time, name or quality of one.
    pub(super) fn is_measured(&self, name: &str) -> bool {
        let descriptive = [
            names::TIME,
            names::TIME_OF_VALUE,
            names::QUALITY,
            names::BOOKKEEPING,
            names::METADATA,
        ];
        !names::is_identity(name)
            && !names::is_among_any(name, &descriptive)
            && !self.is_named_in_settings(name)
    }

    /// Whether the settings make a member the time, the quality or a tag.
    fn is_named_in_settings(&self, name: &str) -> bool {
        let is_time = self.layout.time.iter().flatten().any(|path| path == name);
        let is_quality = match &self.layout.quality {
            QualityRule::Given(codes) => codes.members.iter().any(|path| path == name),
            QualityRule::Usual | QualityRule::Ignore => false,
        };
        is_time || is_quality || self.layout.tag_at(name).is_some()
    }

    fn has_tag(&self, object: &Object) -> bool {
        self.layout.tags.iter().any(|tag| names::member_at(object, &tag.path).is_some())
    }

    /// Whether the time of an object is more likely a 32-bit counter.
    fn has_counter_as_time(&self, object: &'j Object, context: &RowContext<'_>) -> bool {
        let Some((_, value)) = self.time_members(object).next() else { return false };
        let fits_32_bits = value.as_u64().is_some_and(|count| count <= u32::MAX.into());
        if !fits_32_bits || self.has_value(object) {
            return false;
        }

        let message_time = context.time.unwrap_or(self.rows.now);
        let Some(time) = time::parse(value, None, message_time) else { return false };
        !CREDIBLE_AGES.contains(&(message_time - time.nanos))
    }

    /// Whether some element is a named value. If so, the ids are admitted as columns.
    fn are_signals(&mut self, path: &str, elements: &'j [Json]) -> bool {
        let mut ids = Vec::new();
        for object in objects(elements) {
            // With its id as a tag, each signal has a series of its own instead of a column.
            let is_id_a_tag = names::members(object, names::SIGNAL)
                .any(|(name, _)| self.layout.tag_at(name).is_some());
            if is_id_a_tag {
                return false;
            }

            let is_reading = self.has_value(object) || self.is_failed_read(object);
            if is_reading && let Some((_, id)) = find_id(object, names::SIGNAL) {
                ids.push(id);
            }
        }
        !ids.is_empty() && self.admit_as_columns(path, &ids)
    }

    /// Counts the new ones among `ids` towards [`MAX_GUESSED_COLUMNS`]. Returns false, and counts
    /// none, if they would exceed it.
    fn admit_as_columns(&mut self, path: &str, ids: &[String]) -> bool {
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

    /// Returns the name of each element in a list of fields. These are their ids if all have
    /// different ones, since their order may change, and otherwise their positions.
    pub(super) fn element_keys(&mut self, path: &str, elements: &[Json]) -> Vec<String> {
        let ids: Vec<String> = objects(elements).filter_map(key_of).collect();
        let are_distinct = ids.iter().collect::<HashSet<_>>().len() == elements.len();
        if are_distinct && self.admit_as_columns(path, &ids) {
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
}

/// Returns the id of the device or signal that an element is about.
fn key_of(object: &Object) -> Option<String> {
    // The Things Stack has the id of a receiver one level down.
    if let Some((_, id)) = names::member_at(object, "gateway_ids.gateway_id")
        && let Some(name) = id_as_name(id)
    {
        return Some(name);
    }

    let (_, id) = find_id(object, names::DEVICE).or_else(|| find_id(object, names::SIGNAL))?;
    Some(id)
}
