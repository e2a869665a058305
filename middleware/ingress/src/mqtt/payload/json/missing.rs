//! Reports settings that name a member which the messages lack.

use serde_json::Value as Json;

use super::{JsonReader, names};
use crate::mqtt::mapping::QualityRule;
use crate::mqtt::payload::collisions::hash;

/// The value of `time` that selects the arrival time.
const NO_TIME: &str = "none";

impl JsonReader<'_, '_, '_> {
    pub(super) fn watch_settings(&mut self, document: &Json) {
        let layout = self.layout;
        for tag in &layout.tags {
            let paths = std::slice::from_ref(&tag.path);
            self.watch_setting(document, paths, "--tag-member, or `tags`");
        }
        if let Some(paths) = &layout.time
            && *paths != [NO_TIME]
        {
            self.watch_setting(document, paths, "--time-member, or `time`");
        }
        if let QualityRule::Given(codes) = &layout.quality {
            self.watch_setting(document, &codes.members, "`quality`");
        }
    }

    /// One of the paths in one message of the table suffices, since a member may be optional.
    fn watch_setting(&mut self, document: &Json, paths: &[String], setting: &str) {
        let key = hash((&self.route.table, paths));
        if self.observed.found_settings.get(key).is_some() {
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

/// A path may begin at an element of any list.
fn has_member(value: &Json, path: &str) -> bool {
    match value {
        Json::Object(object) => {
            names::at(object, path).is_some() || object.values().any(|it| has_member(it, path))
        }
        Json::Array(elements) => elements.iter().any(|it| has_member(it, path)),
        _ => false,
    }
}
