//! Reads the elements of a list that each hold a value of the signal that they name.

use std::collections::HashSet;

use serde_json::Value as Json;

use super::flatten::{Members, Place, text};
use super::{JsonReader, List, Object, Scope, names};
use crate::Reject;
use crate::mqtt::mapping::SignalMembers;
use crate::mqtt::payload::collisions::hash;
use crate::mqtt::payload::quality::Quality;
use crate::mqtt::payload::signals::Signal;
use crate::mqtt::payload::turns::Turn;

/// A longer id leaves no room for a prefix and a suffix in the name of a field.
const MAX_ID_BYTES: usize = 200;

/// Addresses of Modbus have six digits. A larger number counts events.
const MAX_NUMERIC_ID: u64 = 999_999;

/// A value as the name of a column.
pub(super) fn name_of(id: &Json) -> Option<String> {
    text(id).filter(|id| (1..=MAX_ID_BYTES).contains(&id.len())).map(Into::into)
}

/// The path and the text of the member that names an object. Text is preferred to a number.
pub(super) fn id_of<'j>(
    object: &'j Object,
    usual: &'static [&'static str],
) -> Option<(&'j str, String)> {
    let textual =
        names::members(object, usual).filter(|(_, id)| id.as_str().is_some_and(|id| !is_uuid(id)));
    let numeric = names::members(object, usual)
        .filter(|(_, id)| id.as_u64().is_some_and(|id| id <= MAX_NUMERIC_ID));
    textual.chain(numeric).find_map(|(path, id)| Some((path, name_of(id)?)))
}

fn is_uuid(id: &str) -> bool {
    id.len() == 36 && id.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
}

/// An element with the name of its signal.
struct Named<'j> {
    name: String,
    /// The paths that the name comes from.
    used: Vec<&'j str>,
    element: &'j Json,
}

impl<'j> JsonReader<'j, '_, '_> {
    /// Returns the signals of the scope's series, and emits all else. `taken` are the fields beside the list.
    pub(super) fn signals(
        &mut self,
        list: &List<'j>,
        given: &'j SignalMembers,
        prefix: &str,
        taken: &HashSet<&str>,
        scope: &Scope<'j>,
    ) -> Result<Vec<Signal<'j>>, Reject> {
        let mut signals = Vec::new();
        for mut named in self.name_elements(list, given, prefix, scope)? {
            named.name = names::join(prefix, &named.name);
            if taken.contains(&*named.name) {
                named.name = names::join(&list.path, &named.name);
            }
            signals.extend(self.signal(named, given, &list.quality, scope)?);
        }
        Ok(signals)
    }

    /// An element without a name is emitted as a row.
    fn name_elements(
        &mut self,
        list: &List<'j>,
        given: &'j SignalMembers,
        prefix: &str,
        scope: &Scope<'j>,
    ) -> Result<Vec<Named<'j>>, Reject> {
        // The keys of an object are the names of its signals, unless it is itself a signal.
        if let Json::Object(object) = list.content
            && given.name.is_none()
        {
            // The time and the tags of the message itself are in the scope.
            let time_path =
                if list.path.is_empty() { self.time(object).map(|(path, _)| path) } else { None };
            let members = object.iter().filter(|(id, _)| {
                Some(id.as_str()) != time_path
                    && self.layout.tag_at(&names::join(&list.path, id)).is_none()
            });
            let named = members.map(|(id, element)| Named {
                name: self.column_of(id.clone()),
                used: Vec::new(),
                element,
            });
            return Ok(named.collect());
        }
        let mut all = Vec::new();
        for element in list.elements() {
            if let Some(named) = self.name_element(element, given) {
                all.push(named);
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
            self.row(element, prefix, &list.quality, scope)?;
        }
        Ok(all)
    }

    fn name_element(&self, element: &'j Json, given: &'j SignalMembers) -> Option<Named<'j>> {
        let object = element.as_object()?;
        let (path, id) = match &given.name {
            Some(path) => (path.as_str(), name_of(names::at(object, path)?.1)?),
            None => id_of(object, names::SIGNAL)?,
        };
        let mut named = Named { name: self.column_of(id), used: vec![path], element };
        // Several devices may have a signal of this name.
        if let Some((device_path, device)) = id_of(object, names::DEVICE)
            && device_path != path
            && self.layout.tag_at(device_path).is_none()
        {
            named.name = names::join(&device, &named.name);
            named.used.push(device_path);
        }
        Some(named)
    }

    fn column_of(&self, id: String) -> String {
        self.layout.names.get(&id).cloned().unwrap_or(id)
    }

    /// Returns `None` if the element has tags or lists of its own, and so is emitted here.
    fn signal(
        &mut self,
        mut named: Named<'j>,
        given: &'j SignalMembers,
        quality: &Quality,
        outer: &Scope<'j>,
    ) -> Result<Option<Signal<'j>>, Reject> {
        let (time_path, time) =
            named.element.as_object().and_then(|object| self.time(object)).unzip();
        let time = time.or(outer.time);
        named.used.extend(time_path);
        let members = match self.flatten_signal(&mut named, given, quality, time) {
            Ok(members) => members,
            Err(reject) => {
                self.rows.reject(reject);
                return Ok(None);
            }
        };
        if !members.tags.is_empty() || !members.lists.is_empty() {
            self.emit(members, &named.name, Scope { time, ..outer.clone() })?;
            return Ok(None);
        }
        if members.fields.is_empty() {
            return Ok(None);
        }
        let (mut fields, bookkeeping): (Vec<_>, Vec<_>) =
            members.fields.into_iter().partition(|(name, _)| {
                *name == named.name || !names::is_among(names::last_of(name), names::BOOKKEEPING)
            });
        let essential = fields.len();
        fields.extend(bookkeeping);
        Ok(Some(Signal {
            name_hash: hash(&named.name),
            essential,
            time,
            fields,
            turn: Turn::default(),
        }))
    }

    /// The value gets the signal's name, and other members follow it as in `flow.unit`.
    fn flatten_signal(
        &mut self,
        named: &mut Named<'j>,
        given: &'j SignalMembers,
        outer: &Quality,
        time: Option<i64>,
    ) -> Result<Members<'j>, Reject> {
        let mut members = Members::default();
        let place = Place { prefix: &named.name, used: &[], time };
        let Json::Object(object) = named.element else {
            self.add("".into(), named.element, outer, &place, &mut members)?;
            return Ok(members);
        };
        let (status_path, quality) = self.quality(object, true).unzip();
        let quality = quality.unwrap_or_default().within(outer);
        named.used.extend(status_path);
        let value = match &given.value {
            Some(path) => names::at(object, path),
            None => names::members(object, names::VALUE).next(),
        };
        if let Some((path, value)) = value {
            named.used.push(path);
            self.add("".into(), variant_body(value), &quality, &place, &mut members)?;
        } else if quality != Quality::Good {
            self.add("".into(), &Json::Null, &quality, &place, &mut members)?;
        }
        // Without a value, the other members are what was measured.
        let of_others = if value.is_some() { &Quality::Good } else { &quality };
        let place = Place { used: &named.used, ..place };
        for (name, member) in object.iter().filter(|(name, _)| !place.used.contains(&name.as_str()))
        {
            self.add(name.into(), member, of_others, &place, &mut members)?;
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
