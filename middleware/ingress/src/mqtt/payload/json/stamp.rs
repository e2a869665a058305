//! Finds the time and the quality of a JSON object.
//!
//! Each is in the members that the topic's settings name, or else in one with a usual name such as
//! `ts` or `quality`. The *status* is the content of that member, and the *quality* is what it
//! means: good, uncertain or bad. Both come with the member's path, so that the caller can tell it
//! from the readings.

use serde_json::Value as Json;

use super::{JsonReader, Object, names};
use crate::mqtt::mapping::QualityRule;
use crate::mqtt::payload::quality::{Quality, status_text};
use crate::mqtt::payload::time;
use crate::mqtt::stats::BrokerCounter;

/// What an object is read as.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ObjectRole {
    /// It is one named value, so any status is that value's.
    Signal,
    /// It is a row or a part of one, where a member such as `quality` may be a reading itself.
    Row,
}

impl<'j> JsonReader<'j, '_, '_> {
    /// Returns the paths and values of the members that may hold the time, the preferred first.
    pub(super) fn time_members(
        &self,
        object: &'j Object,
    ) -> impl Iterator<Item = (&'j str, &'j Json)> + use<'j> {
        let given_paths = self.layout.time.as_deref();
        let given = given_paths
            .unwrap_or_default()
            .iter()
            .filter_map(|path| names::member_at(object, path));
        // The settings replace the usual names, so only one of the two has any members.
        let usual = given_paths.is_none().then(|| usual_time_members(object));
        given.chain(usual.into_iter().flatten()).filter(|(_, value)| !value.is_null())
    }

    pub(super) fn has_time_member(&self, object: &'j Object) -> bool {
        self.time_members(object).next().is_some()
    }

    /// Returns the path of the first readable time, and that time in ns since the Unix epoch.
    pub(super) fn read_time(&self, object: &'j Object) -> Option<(&'j str, i64)> {
        let mut first_unreadable = None;
        for (path, value) in self.time_members(object) {
            if let Some(time) = time::parse(value, self.layout.zone.as_ref(), self.rows.now) {
                if time.lacks_zone {
                    self.report_missing_zone(path, value);
                }
                return Some((path, time.nanos));
            }
            first_unreadable.get_or_insert((path, value));
        }

        if let Some((path, value)) = first_unreadable {
            self.report_unreadable_time(path, value);
        }
        None
    }

    fn report_missing_zone(&self, path: &str, value: &Json) {
        let topic = self.rows.topic;
        self.rows.stats.add_and_warn(BrokerCounter::TimesWithoutZone, 1, || {
            format!(
                "`{path}` of `{topic}` is {value}, which has no zone and is read as UTC: give --zone, or \
                 `zone` for this topic in --mapping"
            )
        });
    }

    fn report_unreadable_time(&self, path: &str, value: &Json) {
        let topic = self.rows.topic;
        self.rows.stats.add_and_warn(BrokerCounter::UnreadableTimes, 1, || {
            format!(
                "`{path}` of `{topic}` is {value}, which is not an ISO 8601 or Unix time from 1990 to 2100: \
                 it is kept as a field, and the row gets the time of its message or its arrival"
            )
        });
    }

    /// Returns the path of an object's status and the quality that it means, if there is one.
    pub(super) fn read_quality(
        &self,
        object: &'j Object,
        role: ObjectRole,
    ) -> Option<(&'j str, Quality)> {
        match &self.layout.quality {
            QualityRule::Ignore => None,
            QualityRule::Given(codes) => {
                let mut members =
                    codes.members.iter().filter_map(|path| names::member_at(object, path));
                let (path, status) = members.find(|(_, status)| !status.is_null())?;
                let quality = Quality::from_mapping(codes, names::last_name(path), status);
                Some((path, self.uncertain_if_unknown(quality, path, status)))
            }
            QualityRule::Usual => self.guess_quality(object, role),
        }
    }

    fn guess_quality(&self, object: &'j Object, role: ObjectRole) -> Option<(&'j str, Quality)> {
        let (path, status) = names::members(object, names::QUALITY)
            .find(|(name, value)| is_status(name, value, object))?;
        let quality = Quality::from_usual_codes(path, status);

        // Without a value beside it, this may as well be the quality of the air, or of a part.
        if role == ObjectRole::Row && names::value_member(object).is_none() {
            if matches!(quality, Some(Quality::Bad(_))) {
                self.advise(path, format_args!(
                    "is {status}: if that marks the values beside it as bad, set `quality: {path}` in --mapping"
                ));
            }
            return None;
        }
        Some((path, self.uncertain_if_unknown(quality, path, status)))
    }

    fn uncertain_if_unknown(&self, quality: Option<Quality>, path: &str, status: &Json) -> Quality {
        if let Some(known) = quality {
            return known;
        }
        self.advise(
            path,
            format_args!(
                "is {status}, which is no known quality, so the value counts as uncertain: set \
                 `quality: {{member: {path}, good: […]}}` or `quality: none` in --mapping"
            ),
        );
        Quality::Uncertain(status_text(status))
    }

    /// Whether an element has a bad quality in place of a value.
    pub(super) fn is_failed_read(&self, object: &'j Object) -> bool {
        !has_other_numbers(object)
            && matches!(self.read_quality(object, ObjectRole::Signal), Some((_, Quality::Bad(_))))
    }
}

fn usual_time_members(object: &Object) -> impl Iterator<Item = (&str, &Json)> {
    let times_of_value = names::members(object, names::TIME_OF_VALUE)
        .filter(|(_, value)| is_time_of_value(value, object));
    names::members(object, names::TIME).chain(times_of_value)
}

/// A member such as `t` may also be a temperature. It is a time only if it reads as one, and stands
/// beside a value or a quality.
fn is_time_of_value(member: &Json, object: &Object) -> bool {
    let is_beside_value = names::value_member(object).is_some()
        || names::members(object, names::QUALITY).next().is_some();
    is_beside_value && time::parse(member, None, 0).is_some()
}

/// Whether a member that has a usual name for the quality really holds a status.
fn is_status(name: &str, value: &Json, object: &Object) -> bool {
    if value.is_null() {
        return false;
    }
    // For a power meter, `q` beside `v` and `p` is the reactive power.
    if value.is_number() && name.eq_ignore_ascii_case("q") {
        return !has_other_numbers(object);
    }
    // These are `status` and its variants. With an unknown code, that is the state of a machine.
    if name.starts_with(['s', 'S']) {
        return Quality::from_usual_codes(name, value).is_some();
    }
    true
}

/// Whether an object has numbers beyond those of one signal's value.
fn has_other_numbers(object: &Object) -> bool {
    let usual = [
        names::VALUE,
        names::QUALITY,
        names::TIME,
        names::TIME_OF_VALUE,
        names::SIGNAL,
        names::DEVICE,
        names::BOOKKEEPING,
    ];
    object.iter().any(|(name, value)| value.is_number() && !names::is_among_any(name, &usual))
}
