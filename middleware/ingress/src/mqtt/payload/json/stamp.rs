//! Finds the time and the quality of an object.

use serde_json::Value as Json;

use super::{JsonReader, Object, names};
use crate::mqtt::mapping::QualityRule;
use crate::mqtt::payload::quality::{Quality, status_text};
use crate::mqtt::payload::time::{self, Time};
use crate::mqtt::stats::Count;

impl<'j> JsonReader<'j, '_, '_> {
    /// The members that may hold the time, with their paths.
    pub(super) fn time_members(
        &self,
        object: &'j Object,
    ) -> impl Iterator<Item = (&'j str, &'j Json)> + use<'j> {
        let given = self.layout.time.as_ref();
        let named = given.into_iter().flatten().filter_map(|path| names::at(object, path));
        let of_value = names::members(object, names::TIME_OF_VALUE).filter(|(_, value)| {
            let mut beside =
                names::members(object, names::VALUE).chain(names::members(object, names::QUALITY));
            beside.next().is_some() && time::parse(value, None, 0).is_some()
        });
        let usual = given.is_none().then(|| names::members(object, names::TIME).chain(of_value));
        named.chain(usual.into_iter().flatten()).filter(|(_, value)| !value.is_null())
    }

    /// The path and the value of an object's time.
    pub(super) fn time(&self, object: &'j Object) -> Option<(&'j str, i64)> {
        let topic = self.rows.topic;
        let mut unreadable = None;
        for (path, value) in self.time_members(object) {
            let parsed = time::parse(value, self.layout.zone.as_ref(), self.rows.now);
            let Some(Time { nanos, lacks_zone }) = parsed else {
                unreadable.get_or_insert((path, value));
                continue;
            };
            self.rows.stats.warn(Count::TimesWithoutZone, lacks_zone.into(), || {
                format!(
                    "`{path}` of `{topic}` is {value}, which has no zone and is read as UTC: give --zone, or \
                     `zone` for this topic in --mapping"
                )
            });
            return Some((path, nanos));
        }
        let (path, value) = unreadable?;
        self.rows.stats.warn(Count::UnreadableTimes, 1, || {
            format!(
                "`{path}` of `{topic}` is {value}, which is not an ISO 8601 or Unix time from 1990 to 2100: \
                 it is kept as a field, and the row gets the time of its message or its arrival"
            )
        });
        None
    }

    /// The path of the member with an object's quality, and that quality.
    pub(super) fn quality(
        &self,
        object: &'j Object,
        is_signal: bool,
    ) -> Option<(&'j str, Quality)> {
        let (path, status, quality) = match &self.layout.quality {
            QualityRule::Ignore => return None,
            QualityRule::Given(codes) => {
                let mut members = codes.members.iter().filter_map(|path| names::at(object, path));
                let (path, status) = members.find(|(_, status)| !status.is_null())?;
                (path, status, Quality::of_given(codes, names::last_of(path), status))
            }
            QualityRule::Usual => {
                let (path, status) = usual_status(object)?;
                let quality = Quality::of_member(path, status);
                if !is_signal && names::members(object, names::VALUE).next().is_none() {
                    // It may as well be the quality of the air, or of a part.
                    if matches!(quality, Some(Quality::Bad(_))) {
                        self.advise(path, format_args!(
                            "is {status}: if that marks the values beside it as bad, set `quality: {path}` in --mapping"
                        ));
                    }
                    return None;
                }
                (path, status, quality)
            }
        };
        if quality.is_none() {
            self.advise(
                path,
                format_args!(
                    "is {status}, which is no known quality, so the value counts as uncertain: set \
                 `quality: {{member: {path}, good: […]}}` or `quality: none` in --mapping"
                ),
            );
        }
        Some((path, quality.unwrap_or_else(|| Quality::Uncertain(status_text(status)))))
    }

    /// Whether an element has a bad quality in place of a value.
    pub(super) fn is_failed_read(&self, object: &'j Object) -> bool {
        !has_other_numbers(object)
            && matches!(self.quality(object, true), Some((_, Quality::Bad(_))))
    }
}

fn usual_status(object: &Object) -> Option<(&str, &Json)> {
    names::members(object, names::QUALITY).find(|(name, status)| match status {
        Json::Null => false,
        // For a power meter, `q` beside `v` and `p` is the reactive power.
        Json::Number(_) if name.eq_ignore_ascii_case("q") => !has_other_numbers(object),
        // The state of a machine is an ordinary member.
        _ if name.starts_with(['s', 'S']) => Quality::of_member(name, status).is_some(),
        _ => true,
    })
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
    let mut numbers = object.iter().filter(|(_, value)| value.is_number());
    numbers.any(|(name, _)| !usual.iter().any(|usual| names::is_among(name, usual)))
}
