//! Sorts the members of an object into tags, fields and lists.

use std::borrow::Cow;

use serde_json::Value as Json;
use tidewire_line::MAX_COLUMNS;
use tidewire_types::line::ScalarRef;

use super::{JsonReader, List, Object, Scope, names};
use crate::mqtt::mapping::{ListShape, QualityRule, WHOLE_MESSAGE};
use crate::mqtt::payload::Fields;
use crate::mqtt::payload::collisions::{fingerprint, hash};
use crate::mqtt::payload::quality::Quality;
use crate::mqtt::payload::rows::{MAX_NAME_BYTES, name_too_long};
use crate::{Reason, Reject};

/// Each field is a column, and no device has more signals in one object.
const MAX_FIELDS: usize = 16_384;

/// What an object holds.
#[derive(Default)]
pub(super) struct Members<'j> {
    pub tags: Vec<(&'j str, Cow<'j, str>)>,
    pub fields: Fields<'j>,
    /// The indices of the fields that describe the elements of its lists, too.
    pub labels: Vec<usize>,
    pub lists: Vec<List<'j>>,
}

/// What holds for all members of a row.
pub(super) struct Place<'a> {
    /// It precedes the names of the fields.
    pub prefix: &'a str,
    /// The paths that have been read as time, name or the like.
    pub used: &'a [&'a str],
    pub time: Option<i64>,
}

impl<'j> JsonReader<'j, '_, '_> {
    pub(super) fn add_object(
        &mut self,
        path: &str,
        object: &'j Object,
        outer: &Quality,
        place: &Place<'_>,
        members: &mut Members<'j>,
    ) -> Result<(), Reject> {
        let (status_path, own) = self.quality(object, false).unzip();
        let own = own.unwrap_or_default().within(outer);
        let covers_all = matches!(self.layout.quality, QualityRule::Given(_));
        for (name, value) in object {
            let quality = if own == Quality::Good
                || Some(name.as_str()) == status_path
                || names::is_identity(name)
            {
                &Quality::Good
            } else if covers_all || names::is_among(name, names::VALUE) {
                &own
            } else {
                outer
            };
            let path: Cow<'j, str> =
                if path.is_empty() { name.into() } else { format!("{path}.{name}").into() };
            if !place.used.contains(&&*path) {
                self.add(path, value, quality, place, members)?;
            }
        }
        Ok(())
    }

    /// Adds a member, whose `path` has dots between the names of nested ones.
    pub(super) fn add(
        &mut self,
        path: Cow<'j, str>,
        value: &'j Json,
        quality: &Quality,
        place: &Place<'_>,
        members: &mut Members<'j>,
    ) -> Result<(), Reject> {
        // This is checked early, since nested members repeat the names above them.
        if place.prefix.len() + path.len() > MAX_NAME_BYTES {
            self.rows.reject(name_too_long(&path));
            return Ok(());
        }
        match (self.shape(&path, value, place), value) {
            (ListShape::Skip, _) => {}
            (ListShape::Fields, Json::Object(object)) => {
                self.watch_nested_time(&path, object);
                self.add_object(&path, object, quality, place, members)?;
            }
            (ListShape::Fields, Json::Array(elements)) if elements.len() > MAX_COLUMNS => {
                let name = names::join(place.prefix, &path);
                let text = format!(
                    "`{name}` is left out, since it has more than {MAX_COLUMNS} elements: make it `rows` or `skip` with `lists` in --mapping"
                );
                self.rows.reject(Reject::new(Reason::TooLarge, text));
            }
            (ListShape::Fields, Json::Array(elements)) => {
                for (key, element) in self.keys(&path, elements).iter().zip(elements) {
                    self.add(names::join(&path, key).into(), element, quality, place, members)?;
                }
            }
            (ListShape::Fields, _) => self.add_scalar(path, value, quality, place, members),
            (shape, content) => {
                members.lists.push(List { path, content, shape, quality: quality.clone() });
            }
        }
        if members.fields.len() > MAX_FIELDS || members.tags.len() > MAX_COLUMNS {
            let text =
                format!("an object has more than {MAX_FIELDS} fields: see `lists` in --mapping");
            return Err(Reject::new(Reason::TooLarge, text));
        }
        Ok(())
    }

    /// Reports a value whose own time stays a field, unless the settings say where the time is.
    fn watch_nested_time(&self, path: &str, object: &'j Object) {
        let parent = path.rsplit_once('.').map_or(WHOLE_MESSAGE, |(parent, _)| parent);
        if self.layout.time.is_none()
            && names::members(object, names::VALUE).next().is_some()
            && self.time_members(object).next().is_some()
        {
            self.advise(parent, format_args!(
                "has values such as `{path}` whose own times are kept as fields: to store them at those \
                 times, set `lists: {{{parent}: signals}}` in --mapping"
            ));
        }
    }

    fn add_scalar(
        &mut self,
        path: Cow<'j, str>,
        value: &'j Json,
        quality: &Quality,
        place: &Place<'_>,
        members: &mut Members<'j>,
    ) {
        if let Some(tag) = self.layout.tag_at(&path) {
            return members.tags.extend(text(value).map(|text| (tag, text)));
        }
        let last = names::last_of(&path);
        let is_time = names::is_among(last, names::TIME);
        if value.is_null() && is_time {
            return;
        }
        let describes = value.is_string() || value.is_number() && names::is_identity(last);
        if describes
            && *quality == Quality::Good
            && !is_time
            && !names::is_among(last, names::BOOKKEEPING)
        {
            members.labels.push(members.fields.len());
        }
        let name = match self.short_name(place.prefix, &path) {
            rest if place.prefix.is_empty() && rest.len() == path.len() => path,
            rest => names::join(place.prefix, rest).into(),
        };
        quality.add_fields(name, scalar(value), &mut members.fields, self.rows.stats);
    }

    /// Finds the tags of an object by their paths, which may lead into lists that are skipped or named by ids.
    pub(super) fn tags_of(&self, object: &'j Object) -> Vec<(&'j str, Cow<'j, str>)> {
        let tags = self.layout.tags.iter().filter_map(|member| {
            let (_, value) = names::at(object, &member.path)?;
            Some((member.tag.as_str(), text(value)?))
        });
        tags.collect()
    }

    /// The path without the beginning that the mapping leaves out of names.
    pub(super) fn unwrapped<'p>(&self, path: &'p str) -> &'p str {
        let mut wrappers = self.layout.unwrap.iter();
        let rest =
            wrappers.find_map(|wrapper| path.strip_prefix(wrapper.as_str())?.strip_prefix('.'));
        rest.unwrap_or(path)
    }

    /// Reports a series that seems to hold several devices or signals.
    pub(super) fn watch_identities(&mut self, members: &Members<'j>, scope: &Scope<'j>) {
        for (name, value) in members.labels.iter().map(|at| &members.fields[*at]) {
            if !names::is_identity(name) {
                continue;
            }
            let key = hash((self.rows.topic, &scope.tags, name));
            if self.observed.identities.differs(key, fingerprint(value)) {
                self.advise(name, format_args!(
                    "varies within one series: if it names a device or signal, give --tag-member {name}, or \
                     `tags: [{name}]` in --mapping"
                ));
            }
        }
    }
}

/// A string, number or boolean as text.
pub(super) fn text(value: &Json) -> Option<Cow<'_, str>> {
    match value {
        Json::String(text) => Some(text.into()),
        Json::Number(_) | Json::Bool(_) => Some(value.to_string().into()),
        _ => None,
    }
}

fn scalar(value: &Json) -> Option<ScalarRef<'_>> {
    match value {
        Json::Bool(flag) => Some(ScalarRef::Flag(*flag)),
        Json::String(text) => Some(ScalarRef::Text(text.into())),
        Json::Number(number) => (number.as_i64().map(ScalarRef::Integer))
            .or_else(|| number.as_u64().map(ScalarRef::UnsignedInteger))
            .or_else(|| number.as_f64().map(ScalarRef::Number)),
        _ => None,
    }
}
