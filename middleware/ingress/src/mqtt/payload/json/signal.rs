//! Reads a JSON list of *signals*: elements that each hold a value and the name of its column.
//!
//! `{"id": "flow", "v": 1.5, "unit": "l"}` becomes the fields `flow` and `flow.unit`. The mapping
//! may also declare an object to be such a list, whose keys are then the names. Throughout, `given`
//! has the members for name and value if the mapping sets them.

use std::collections::HashSet;

use serde_json::Value as Json;

use super::flatten::{RowContext, SortedMembers, as_text};
use super::stamp::ObjectRole;
use super::{InheritedScope, JsonList, JsonReader, Object, names};
use crate::Reject;
use crate::mqtt::mapping::SignalMembers;
use crate::mqtt::payload::Fields;
use crate::mqtt::payload::hashing::hash;
use crate::mqtt::payload::quality::Quality;
use crate::mqtt::payload::signals::Signal;
use crate::mqtt::payload::turns::Turn;

/// A longer id leaves no room for a prefix and a suffix in the name of a field.
const MAX_ID_BYTES: usize = 200;

/// Addresses of Modbus have six digits. A larger number counts events.
const MAX_NUMERIC_ID: u64 = 999_999;

/// A UUID has 32 digits and four hyphens.
const UUID_LENGTH: usize = 36;

/// Returns an id as the name of a column, unless it is empty, too long or no scalar.
pub(super) fn id_as_name(id: &Json) -> Option<String> {
    as_text(id).filter(|id| (1..=MAX_ID_BYTES).contains(&id.len())).map(Into::into)
}

/// Returns the path and the text of the member that names an object, among the `usual` ones. Text
/// is preferred to a number. UUIDs and large numbers do not count.
pub(super) fn find_id<'j>(
    object: &'j Object,
    usual: &'static [&'static str],
) -> Option<(&'j str, String)> {
    let textual =
        names::members(object, usual).filter(|(_, id)| id.as_str().is_some_and(|id| !is_uuid(id)));
    let numeric = names::members(object, usual)
        .filter(|(_, id)| id.as_u64().is_some_and(|id| id <= MAX_NUMERIC_ID));
    textual.chain(numeric).find_map(|(path, id)| Some((path, id_as_name(id)?)))
}

fn is_uuid(id: &str) -> bool {
    id.len() == UUID_LENGTH && id.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
}

/// An element with the name of its signal.
struct NamedElement<'j> {
    name: String,
    /// The members that have been read as name, time, quality or value, and become no further
    /// fields.
    used_paths: Vec<&'j str>,
    element: &'j Json,
}

impl<'j> JsonReader<'j, '_, '_> {
    /// Returns the signals of the scope's series, and collects the other elements as rows.
    /// `taken_names` are the fields beside the list: a signal of such a name gets the list's path
    /// in front.
    pub(super) fn read_signals(
        &mut self,
        list: &JsonList<'j>,
        given: &'j SignalMembers,
        prefix: &str,
        taken_names: &HashSet<&str>,
        scope: &InheritedScope<'j>,
    ) -> Result<Vec<Signal<'j>>, Reject> {
        let mut signals = Vec::new();
        for mut named in self.name_elements(list, given, prefix, scope)? {
            named.name = names::join(prefix, &named.name);
            if taken_names.contains(&*named.name) {
                named.name = names::join(&list.path, &named.name);
            }
            if let Some(signal) = self.read_signal(named, given, &list.quality, scope)? {
                signals.push(signal);
            }
        }
        Ok(signals)
    }

    /// Finds the name of each element. One without a name is collected as a row instead.
    fn name_elements(
        &mut self,
        list: &JsonList<'j>,
        given: &'j SignalMembers,
        prefix: &str,
        scope: &InheritedScope<'j>,
    ) -> Result<Vec<NamedElement<'j>>, Reject> {
        // The keys of an object are the names of its signals, unless it is itself a signal.
        if let Json::Object(object) = list.content
            && given.name.is_none()
        {
            return Ok(self.name_by_keys(&list.path, object));
        }

        let mut named_elements = Vec::new();
        for element in list.elements() {
            if let Some(named) = self.name_element(element, given) {
                named_elements.push(named);
                continue;
            }

            let path = &list.path;
            self.advise(
                path,
                format_args!(
                    "has an element that names no signal, which is kept as a row: see \
                     `lists: {{{path}: {{name: MEMBER, value: MEMBER}}}}` in --mapping"
                ),
            );
            self.read_row(element, prefix, &list.quality, scope)?;
        }
        Ok(named_elements)
    }

    fn name_by_keys(&self, path: &str, object: &'j Object) -> Vec<NamedElement<'j>> {
        let is_whole_message = path.is_empty();
        let time_path =
            if is_whole_message { self.read_time(object).map(|(path, _)| path) } else { None };

        let mut named_elements = Vec::new();
        for (key, element) in object {
            // The time of the message and the tags are no signals, and are in the scope already.
            if Some(key.as_str()) == time_path
                || self.layout.tag_at(&names::join(path, key)).is_some()
            {
                continue;
            }
            let name = self.column_of(key.clone());
            named_elements.push(NamedElement { name, used_paths: Vec::new(), element });
        }
        named_elements
    }

    fn name_element(
        &self,
        element: &'j Json,
        given: &'j SignalMembers,
    ) -> Option<NamedElement<'j>> {
        let object = element.as_object()?;
        let (path, id) = match &given.name {
            Some(path) => {
                let (path, id) = names::member_at(object, path)?;
                (path, id_as_name(id)?)
            }
            None => find_id(object, names::SIGNAL)?,
        };
        let mut named = NamedElement { name: self.column_of(id), used_paths: vec![path], element };

        // Several devices may have a signal of this name.
        if let Some((device_path, device)) = find_id(object, names::DEVICE)
            && device_path != path
            && self.layout.tag_at(device_path).is_none()
        {
            named.name = names::join(&device, &named.name);
            named.used_paths.push(device_path);
        }
        Some(named)
    }

    /// Returns the column that the mapping's `names` give an id, or else the id.
    fn column_of(&self, id: String) -> String {
        self.layout.names.get(&id).cloned().unwrap_or(id)
    }

    /// Returns `None` if the element gives no fields, or is collected as a row of its own.
    fn read_signal(
        &mut self,
        mut named: NamedElement<'j>,
        given: &'j SignalMembers,
        quality: &Quality,
        outer: &InheritedScope<'j>,
    ) -> Result<Option<Signal<'j>>, Reject> {
        let mut time = outer.time;
        if let Json::Object(object) = named.element
            && let Some((time_path, stated_time)) = self.read_time(object)
        {
            time = Some(stated_time);
            named.used_paths.push(time_path);
        }

        let members = match self.flatten_signal(&mut named, given, quality, time) {
            Ok(members) => members,
            Err(reject) => {
                self.rows.reject(reject);
                return Ok(None);
            }
        };

        // With tags it belongs to another series, and with lists it has further rows, so it cannot
        // join the other signals.
        if !members.tags.is_empty() || !members.lists.is_empty() {
            self.collect_row(members, &named.name, InheritedScope { time, ..outer.clone() })?;
            return Ok(None);
        }
        if members.fields.is_empty() {
            return Ok(None);
        }
        Ok(Some(to_signal(&named.name, members.fields, time)))
    }

    /// The value gets the signal's name, and other members follow it as in `flow.unit`.
    fn flatten_signal(
        &mut self,
        named: &mut NamedElement<'j>,
        given: &'j SignalMembers,
        outer: &Quality,
        time: Option<i64>,
    ) -> Result<SortedMembers<'j>, Reject> {
        let mut members = SortedMembers::default();
        let context = RowContext { prefix: &named.name, used_paths: &[], time };
        let Json::Object(object) = named.element else {
            self.add_member("".into(), named.element, outer, &context, &mut members)?;
            return Ok(members);
        };

        let (status_path, quality) = self.read_quality(object, ObjectRole::Signal).unzip();
        let quality = quality.unwrap_or_default().within(outer);
        named.used_paths.extend(status_path);

        // The value is added with an empty path, so that the prefix alone names its field.
        let value = match &given.value {
            Some(path) => names::member_at(object, path),
            None => names::value_member(object),
        };
        if let Some((path, value)) = value {
            named.used_paths.push(path);
            self.add_member("".into(), variant_body(value), &quality, &context, &mut members)?;
        } else if quality != Quality::Good {
            // A failed read has no value, but its status is recorded.
            self.add_member("".into(), &Json::Null, &quality, &context, &mut members)?;
        }

        // Without a value, the other members are what was measured.
        let quality_of_others = if value.is_some() { &Quality::Good } else { &quality };
        let context = RowContext { used_paths: &named.used_paths, ..context };
        for (name, member) in object {
            if !context.used_paths.contains(&name.as_str()) {
                self.add_member(name.into(), member, quality_of_others, &context, &mut members)?;
            }
        }
        Ok(members)
    }
}

/// The reversible encoding of OPC UA wraps a value as `{"Type": 11, "Body": 1.5}`.
fn variant_body(value: &Json) -> &Json {
    match value {
        Json::Object(variant) if variant.len() == 2 && variant.contains_key("Type") => {
            variant.get("Body").unwrap_or(value)
        }
        _ => value,
    }
}

/// Fields such as a message id are moved to the end. They differ with each delivery, and must not
/// make a value that is sent again look new.
fn to_signal<'j>(name: &str, fields: Fields<'j>, time: Option<i64>) -> Signal<'j> {
    let (mut fields, bookkeeping): (Vec<_>, Vec<_>) = fields.into_iter().partition(|(field, _)| {
        field == name || !names::is_among(names::last_name(field), names::BOOKKEEPING)
    });
    let essential_fields = fields.len();
    fields.extend(bookkeeping);
    Signal { name_hash: hash(name), essential_fields, time, fields, turn: Turn::default() }
}
