//! Sorts the members of a JSON object that becomes a row into tags, fields and lists.
//!
//! Nested members are flattened into fields that are named by their *path*, such as `motor.rpm` and
//! `axes.0`. Lists that become signals or further rows are only set aside here. Texts and ids are
//! also marked as *labels*, which the rows of those lists repeat.

use std::borrow::Cow;

use serde_json::Value as Json;
use tidewire_line::MAX_COLUMNS;
use tidewire_types::line::ScalarRef;

use super::stamp::ObjectRole;
use super::{InheritedScope, JsonList, JsonReader, Object, names};
use crate::mqtt::mapping::{ListShape, QualityRule, WHOLE_MESSAGE};
use crate::mqtt::payload::hashing::{fingerprint, hash};
use crate::mqtt::payload::quality::Quality;
use crate::mqtt::payload::rows::{MAX_NAME_BYTES, name_too_long};
use crate::mqtt::payload::{Field, Fields};
use crate::{Reason, Reject};

/// Each field is a column, and no device has more signals in one object.
const MAX_FIELDS: usize = 16_384;

/// What an object holds.
#[derive(Default)]
pub(super) struct SortedMembers<'j> {
    pub tags: Vec<(&'j str, Cow<'j, str>)>,
    pub fields: Fields<'j>,
    /// The indices of the labels among the fields, in ascending order.
    pub label_indices: Vec<usize>,
    pub lists: Vec<JsonList<'j>>,
}

impl<'j> SortedMembers<'j> {
    pub fn labels(&self) -> impl Iterator<Item = &Field<'j>> {
        self.label_indices.iter().map(|index| &self.fields[*index])
    }

    pub fn non_labels(&self) -> impl Iterator<Item = &Field<'j>> {
        (0..self.fields.len())
            .filter(|index| self.label_indices.binary_search(index).is_err())
            .map(|index| &self.fields[index])
    }
}

/// What holds for all members of a row.
pub(super) struct RowContext<'a> {
    /// The path that precedes the names of the fields.
    pub prefix: &'a str,
    /// The members that have been read as time, name or the like, and so become no fields.
    pub used_paths: &'a [&'a str],
    /// The time of the row, against which the times in its lists are judged.
    pub time: Option<i64>,
}

impl<'j> JsonReader<'j, '_, '_> {
    /// Adds each member of the object at `path`, with the quality that applies to it.
    pub(super) fn add_object(
        &mut self,
        path: &str,
        object: &'j Object,
        outer_quality: &Quality,
        context: &RowContext<'_>,
        members: &mut SortedMembers<'j>,
    ) -> Result<(), Reject> {
        let (status_path, stated_quality) = self.read_quality(object, ObjectRole::Row).unzip();
        let object_quality = stated_quality.unwrap_or_default().within(outer_quality);
        // A status that the mapping names covers all values. A guessed one covers only the member
        // `value` and its like.
        let covers_all = matches!(self.layout.quality, QualityRule::Given(_));

        for (name, value) in object {
            // The status itself and the ids are no readings, and so are never bad.
            let is_good = object_quality == Quality::Good
                || Some(name.as_str()) == status_path
                || names::is_identity(name);
            let quality = if is_good {
                &Quality::Good
            } else if covers_all || names::is_among(name, names::VALUE) {
                &object_quality
            } else {
                outer_quality
            };

            let member_path: Cow<'j, str> =
                if path.is_empty() { name.into() } else { format!("{path}.{name}").into() };
            if !context.used_paths.contains(&member_path.as_ref()) {
                self.add_member(member_path, value, quality, context, members)?;
            }
        }
        Ok(())
    }

    /// Adds the value at `path`, with all that is nested in it.
    ///
    /// # Errors
    /// The row has too many fields or tags. A member that is merely unfit is noted and left out.
    pub(super) fn add_member(
        &mut self,
        path: Cow<'j, str>,
        value: &'j Json,
        quality: &Quality,
        context: &RowContext<'_>,
        members: &mut SortedMembers<'j>,
    ) -> Result<(), Reject> {
        // This is checked early, since nested members repeat the names above them.
        if context.prefix.len() + path.len() > MAX_NAME_BYTES {
            self.rows.reject(name_too_long(&path));
            return Ok(());
        }

        // Whatever is no list has the shape `Fields`, too.
        match (self.shape_of(&path, value, context), value) {
            (ListShape::Skip, _) => {}
            (ListShape::Fields, Json::Object(object)) => {
                self.report_nested_time(&path, object);
                self.add_object(&path, object, quality, context, members)?;
            }
            (ListShape::Fields, Json::Array(elements)) if elements.len() > MAX_COLUMNS => {
                let name = names::join(context.prefix, &path);
                let text = format!(
                    "`{name}` is left out, since it has more than {MAX_COLUMNS} elements: make it `rows` or `skip` with `lists` in --mapping"
                );
                self.rows.reject(Reject::new(Reason::TooLarge, text));
            }
            (ListShape::Fields, Json::Array(elements)) => {
                for (key, element) in self.element_keys(&path, elements).iter().zip(elements) {
                    self.add_member(
                        names::join(&path, key).into(),
                        element,
                        quality,
                        context,
                        members,
                    )?;
                }
            }
            (ListShape::Fields, _) => self.add_scalar(path, value, quality, context, members),
            (shape @ (ListShape::Signals(_) | ListShape::Rows), content) => {
                members.lists.push(JsonList { path, content, shape, quality: quality.clone() });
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
    fn report_nested_time(&self, path: &str, object: &'j Object) {
        let parent = path.rsplit_once('.').map_or(WHOLE_MESSAGE, |(parent, _)| parent);
        if self.layout.time.is_none()
            && names::value_member(object).is_some()
            && self.has_time_member(object)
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
        context: &RowContext<'_>,
        members: &mut SortedMembers<'j>,
    ) {
        if let Some(tag) = self.layout.tag_at(&path) {
            if let Some(text) = as_text(value) {
                members.tags.push((tag, text));
            }
            return;
        }

        // A null is recorded as a missing reading, which a missing time is not.
        let member_name = names::last_name(&path);
        if value.is_null() && names::is_among(member_name, names::TIME) {
            return;
        }
        if *quality == Quality::Good && is_label(member_name, value) {
            members.label_indices.push(members.fields.len());
        }

        // The path usually is the field's name already, and then needs no copy.
        let short_name = self.short_name(context.prefix, &path);
        let is_unchanged = context.prefix.is_empty() && short_name.len() == path.len();
        let field_name =
            if is_unchanged { path } else { names::join(context.prefix, short_name).into() };
        quality.add_fields(field_name, to_scalar(value), &mut members.fields, self.rows.stats);
    }

    /// Finds the tags of an object by their paths, which may lead into lists that are skipped or
    /// named by ids.
    pub(super) fn tags_of(&self, object: &'j Object) -> Vec<(&'j str, Cow<'j, str>)> {
        let tags = self.layout.tags.iter().filter_map(|member| {
            let (_, value) = names::member_at(object, &member.path)?;
            Some((member.tag.as_str(), as_text(value)?))
        });
        tags.collect()
    }

    /// Reports a series that seems to hold several devices or signals.
    pub(super) fn report_varying_identities(
        &mut self,
        members: &SortedMembers<'j>,
        scope: &InheritedScope<'j>,
    ) {
        for (name, value) in members.labels() {
            if !names::is_identity(name) {
                continue;
            }
            let key = hash((self.rows.topic, &scope.tags, name));
            if self.observed.identities.differs_from_first(key, fingerprint(value)) {
                self.advise(name, format_args!(
                    "varies within one series: if it names a device or signal, give --tag-member {name}, or \
                     `tags: [{name}]` in --mapping"
                ));
            }
        }
    }
}

/// Texts and numeric ids are labels, except those that differ from one message to the next.
fn is_label(name: &str, value: &Json) -> bool {
    let is_text_or_id = value.is_string() || (value.is_number() && names::is_identity(name));
    is_text_or_id && !names::is_among_any(name, &[names::TIME, names::BOOKKEEPING])
}

/// Returns a string, number or boolean as text.
pub(super) fn as_text(value: &Json) -> Option<Cow<'_, str>> {
    match value {
        Json::String(text) => Some(text.into()),
        Json::Number(_) | Json::Bool(_) => Some(value.to_string().into()),
        _ => None,
    }
}

fn to_scalar(value: &Json) -> Option<ScalarRef<'_>> {
    match value {
        Json::Bool(flag) => Some(ScalarRef::Flag(*flag)),
        Json::String(text) => Some(ScalarRef::Text(text.into())),
        Json::Number(number) if number.is_i64() => number.as_i64().map(ScalarRef::Integer),
        Json::Number(number) if number.is_u64() => number.as_u64().map(ScalarRef::UnsignedInteger),
        Json::Number(number) => number.as_f64().map(ScalarRef::Number),
        _ => None,
    }
}
