//! Patterns that turn the levels of a topic into table, tags and field: `plant/{site}/{table}/{field}`.

use std::borrow::Cow;

const TABLE: &str = "table";
const FIELD: &str = "field";

/// The tag with the whole topic, where no pattern matches.
const TOPIC_TAG: &str = "topic";

/// The table of a topic that has only empty levels.
const FALLBACK_TABLE: &str = "mqtt";

#[derive(Clone, Debug, PartialEq, Eq)]
enum Level {
    Literal(String),
    /// `+`, or `{name}`.
    One(Option<String>),
    /// `#`, or `{name#}`: all remaining levels, which may be none.
    Rest(Option<String>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pattern {
    /// From `TABLE=` in front.
    table: Option<String>,
    levels: Vec<Level>,
}

/// Where the rows of a topic go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Route<'a> {
    /// Empty if the pattern names none.
    pub table: Cow<'a, str>,
    pub tags: Vec<(&'a str, &'a str)>,
    /// The name of a bare value, and the prefix of other fields. Empty if the pattern names none.
    pub field: Cow<'a, str>,
}

impl<'a> Route<'a> {
    /// Gives each topic a series of its own.
    pub fn add_topic_tag(&mut self, topic: &'a str) {
        self.tags.push((TOPIC_TAG, topic));
    }

    /// Names the table after the topic's first level, unless it has a name.
    pub fn or_first_level(mut self, topic: &'a str) -> Self {
        if self.table.is_empty() {
            let first = topic.split('/').find(|level| !level.is_empty());
            self.table = first.unwrap_or(FALLBACK_TABLE).into();
        }
        self
    }

    fn put(&mut self, name: &'a str, value: &'a str) {
        let join = |joined: &mut Cow<'a, str>, separator: &str| match joined.is_empty() {
            true => *joined = value.into(),
            false => joined.to_mut().extend([separator, value]),
        };
        match name {
            _ if value.is_empty() => {}
            TABLE => join(&mut self.table, "_"),
            FIELD => join(&mut self.field, "."),
            _ => self.tags.push((name, value)),
        }
    }
}

impl Pattern {
    /// The error is a remedy.
    pub fn parse(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some((table, rest)) if !table.contains(['/', '{']) => {
                Self::with_table(Some(table), rest)
            }
            _ => Self::with_table(None, text),
        }
    }

    /// As [`Self::parse`], with the table apart from the rest.
    pub fn with_table(table: Option<&str>, rest: &str) -> Result<Self, String> {
        let mut parts = table.into_iter().chain([rest]);
        if parts.any(|part| part.is_empty() || part.contains(char::is_control)) {
            return Err("write [TABLE=]LEVEL/LEVEL/…, such as plant/{site}/{table}/{field}".into());
        }
        let (mut levels, mut tags) = (Vec::new(), Vec::new());
        for level in rest.split('/') {
            if matches!(levels.last(), Some(Level::Rest(_))) {
                return Err("`#` and `{NAME#}` must be the last level".into());
            }
            let braced = level.strip_prefix('{').and_then(|level| level.strip_suffix('}'));
            let name = braced.map(|name| name.strip_suffix('#').unwrap_or(name));
            let is_wildcard = matches!(level, "+" | "#");
            if name == Some("")
                || !is_wildcard && name.unwrap_or(level).contains(['{', '}', '+', '#'])
            {
                return Err(format!(
                    "`{level}` is not a level: write text, `+`, `#`, `{{NAME}}` or `{{NAME#}}`"
                ));
            }
            match name {
                Some("time") => return Err("no tag may be called `time`".into()),
                Some(TABLE) if table.is_some() => {
                    return Err("give either `TABLE=` or `{table}`".into());
                }
                Some(tag) if tags.contains(&tag) => {
                    return Err(format!("give the two levels `{tag}` different names"));
                }
                None | Some(TABLE | FIELD) => {}
                Some(tag) => tags.push(tag),
            }
            let name = name.map(str::to_owned);
            levels.push(match level {
                _ if level == "#" || level.ends_with("#}") => Level::Rest(name),
                _ if level == "+" || name.is_some() => Level::One(name),
                _ => Level::Literal(level.to_owned()),
            });
        }
        Ok(Self { table: table.map(str::to_owned), levels })
    }

    /// Whether different topics can have the same route.
    pub fn has_unnamed_level(&self) -> bool {
        self.levels.iter().any(|level| matches!(level, Level::One(None) | Level::Rest(None)))
    }

    /// The topic filter that selects the same topics.
    pub fn filter(&self) -> String {
        let levels = self.levels.iter().map(|level| match level {
            Level::Literal(text) => text.as_str(),
            Level::One(_) => "+",
            Level::Rest(_) => "#",
        });
        levels.collect::<Vec<_>>().join("/")
    }

    /// `None` if the topic does not match.
    pub fn route<'a>(&'a self, topic: &'a str) -> Option<Route<'a>> {
        let table = self.table.as_deref().unwrap_or_default().into();
        let (mut route, mut rest) = (Route { table, ..Route::default() }, Some(topic));
        for level in &self.levels {
            if let Level::Rest(name) = level {
                let value = rest.take().unwrap_or_default();
                name.iter().for_each(|name| route.put(name, value));
                break;
            }
            let remaining = rest?;
            let value = remaining.split_once('/').map_or(remaining, |(value, _)| value);
            rest = remaining.get(value.len() + 1..);
            match level {
                Level::Literal(text) if text != value => return None,
                Level::One(Some(name)) => route.put(name, value),
                _ => {}
            }
        }
        rest.is_none().then_some(route)
    }
}

/// Whether the filter `wide` selects every topic that `narrow` does.
pub(super) fn covers(wide: &str, narrow: &str) -> bool {
    // No wildcard matches the first level of `$SYS/…`.
    if narrow.starts_with('$') && !wide.starts_with('$') {
        return false;
    }
    let mut narrow = narrow.split('/');
    for level in wide.split('/') {
        match (level, narrow.next()) {
            ("#", _) => return true,
            ("+", Some(other)) if other != "#" => {}
            (level, Some(other)) if level == other => {}
            _ => return false,
        }
    }
    narrow.next().is_none()
}

/// Whether some topic is selected by both filters.
pub(super) fn overlap(one: &str, other: &str) -> bool {
    if one.starts_with('$') != other.starts_with('$') {
        return false;
    }
    let mut one = one.split('/');
    let mut other = other.split('/');
    loop {
        match (one.next(), other.next()) {
            (Some("#"), _) | (_, Some("#")) | (None, None) => return true,
            (Some(left), Some(right)) if left == right || left == "+" || right == "+" => {}
            _ => return false,
        }
    }
}

/// The filter of a shared subscription, `$share/GROUP/FILTER`. Any other is returned as it is.
pub(super) fn unshared(filter: &str) -> &str {
    let shared = filter.strip_prefix("$share/").and_then(|rest| rest.split_once('/'));
    shared.map_or(filter, |(_, filter)| filter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_become_table_tags_and_field() {
        for (pattern, topic, expected) in [
            ("p/{site}/{table}/{field}", "p/oslo/pump/flow", r#"pump [("site", "oslo")] flow"#),
            ("{table}/{table}/{field}/{field}", "a/b/c/d", "a_b [] c.d"),
            ("pumps=p/+/{path#}", "p/x/a/b", r#"pumps [("path", "a/b")] "#),
            ("/p/{id}/#", "/p/7", r#"p [("id", "7")] "#),
            ("p/{id}/x=1", "p//x=1", "p [] "),
            ("p/{id}", "p/7/", ""),
            ("p/{id}", "p", ""),
            ("p/{id}", "q/7", ""),
        ] {
            let pattern = Pattern::parse(pattern).unwrap();
            let route = pattern.route(topic).map(|route| route.or_first_level(topic));
            let found = route.map(|it| format!("{} {:?} {}", it.table, it.tags, it.field));
            assert_eq!(found.unwrap_or_default(), expected, "{topic}");
        }
    }

    #[test]
    fn an_invalid_pattern_names_the_remedy() {
        for (pattern, word) in [
            ("", "write [TABLE=]"),
            ("a/#/b", "last level"),
            ("a/x{y}", "`x{y}` is not a level"),
            ("{a}/{a}", "different names"),
            ("t={table}", "either"),
            ("a/{time}", "`time`"),
        ] {
            let error = Pattern::parse(pattern).unwrap_err();
            assert!(error.contains(word), "{error}");
        }
    }
}
