//! Reports settings that name a member which the JSON messages lack.
//!
//! A mistyped path for a tag, the time or the quality would otherwise have no visible effect, since
//! rows are stored without it.

use serde_json::Value as Json;

use super::{JsonReader, names};
use crate::mqtt::mapping::QualityRule;
use crate::mqtt::payload::hashing::hash;

/// The value of `time` that selects the arrival time.
const NO_TIME: &str = "none";

impl JsonReader<'_, '_, '_> {
    /// Checks the paths in the topic's settings against a message.
    pub(super) fn report_missing_members(&mut self, document: &Json) {
        let layout = self.layout;
        for tag in &layout.tags {
            let paths = std::slice::from_ref(&tag.path);
            self.report_if_missing(document, paths, "--tag-member, or `tags`");
        }
        if let Some(paths) = &layout.time
            && *paths != [NO_TIME]
        {
            self.report_if_missing(document, paths, "--time-member, or `time`");
        }
        if let QualityRule::Given(codes) = &layout.quality {
            self.report_if_missing(document, &codes.members, "`quality`");
        }
    }

    /// Advises the user to check `setting`, until some message of the table has had one of `paths`.
    /// One message suffices, since a member may be optional.
    fn report_if_missing(&mut self, document: &Json, paths: &[String], setting: &str) {
        let key = hash((&self.route.table, paths));
        if self.observed.found_settings.contains(key) {
            return;
        }
        if paths.iter().any(|path| has_member(document, path)) {
            self.observed.found_settings.insert(key, ());
        } else if let Some(path) = paths.first() {
            self.advise(
                path,
                format_args!("is in no message so far: check {setting} in --mapping"),
            );
        }
    }
}

/// Searches at every depth, since a path may begin at an element of any list.
fn has_member(value: &Json, path: &str) -> bool {
    match value {
        Json::Object(object) => {
            names::member_at(object, path).is_some()
                || object.values().any(|nested| has_member(nested, path))
        }
        Json::Array(elements) => elements.iter().any(|nested| has_member(nested, path)),
        _ => false,
    }
}
