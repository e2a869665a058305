//! Patterns that turn the levels of an MQTT topic into table, tags and field.
//!
//! A pattern is a topic filter whose wildcards may have names. `plant/{site}/{table}/{field}` gives
//! the topic `plant/oslo/pump/flow` a *route*: the table `pump`, the tag `site=oslo` and the field
//! `flow`.

use std::borrow::Cow;

// A level with one of these names is no tag.
const TABLE: &str = "table";
const FIELD: &str = "field";

/// The tag that holds the whole topic, where no pattern tells topics apart.
const TOPIC_TAG: &str = "topic";

/// The table of a topic that has only empty levels.
const FALLBACK_TABLE: &str = "mqtt";

/// Neither a literal level nor a name may contain these.
const SYNTAX_CHARACTERS: [char; 4] = ['{', '}', '+', '#'];

/// Why a pattern is invalid. Each message is worded as a remedy.
#[derive(Debug, thiserror::Error)]
pub(super) enum PatternError {
    #[error("write [TABLE=]LEVEL/LEVEL/…, such as plant/{{site}}/{{table}}/{{field}}")]
    EmptyOrUnprintable,
    #[error("`#` and `{{NAME#}}` must be the last level")]
    LevelAfterRest,
    #[error("`{0}` is not a level: write text, `+`, `#`, `{{NAME}}` or `{{NAME#}}`")]
    InvalidLevel(String),
    #[error("no tag may be called `time`")]
    TimeTag,
    #[error("give either `TABLE=` or `{{table}}`")]
    TwoTables,
    #[error("give the two levels `{0}` different names")]
    DuplicateTag(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum PatternLevel {
    Literal(String),
    /// `+` or `{name}` matches one level.
    One(Option<String>),
    /// `#` or `{name#}` matches all remaining levels, which may be none.
    Rest(Option<String>),
}

impl PatternLevel {
    fn parse(text: &str) -> Option<Self> {
        if let Some(braced) = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
            let name = braced.strip_suffix('#').unwrap_or(braced);
            if name.is_empty() || name.contains(SYNTAX_CHARACTERS) {
                return None;
            }
            let name = Some(name.to_owned());
            return Some(if braced.ends_with('#') { Self::Rest(name) } else { Self::One(name) });
        }

        match text {
            "+" => Some(Self::One(None)),
            "#" => Some(Self::Rest(None)),
            literal if !literal.contains(SYNTAX_CHARACTERS) => Some(Self::Literal(literal.into())),
            _ => None,
        }
    }

    fn name(&self) -> Option<&str> {
        match self {
            Self::Literal(_) => None,
            Self::One(name) | Self::Rest(name) => name.as_deref(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TopicPattern {
    /// The table of all matching topics, if it is fixed.
    table: Option<String>,
    levels: Vec<PatternLevel>,
}

impl TopicPattern {
    /// Parses `[TABLE=]LEVEL/LEVEL/…`.
    pub fn parse(text: &str) -> Result<Self, PatternError> {
        match text.split_once('=') {
            // An `=` after the first level, or in a name, belongs to that level.
            Some((table, levels)) if !table.contains(['/', '{']) => {
                Self::with_table(Some(table), levels)
            }
            _ => Self::with_table(None, text),
        }
    }

    /// Parses `LEVEL/LEVEL/…`, for a caller that has the table separately.
    pub fn with_table(table: Option<&str>, levels: &str) -> Result<Self, PatternError> {
        if table.is_some_and(is_empty_or_unprintable) || is_empty_or_unprintable(levels) {
            return Err(PatternError::EmptyOrUnprintable);
        }

        let mut pattern = Self { table: table.map(str::to_owned), levels: Vec::new() };
        for text in levels.split('/') {
            if matches!(pattern.levels.last(), Some(PatternLevel::Rest(_))) {
                return Err(PatternError::LevelAfterRest);
            }
            let level = PatternLevel::parse(text)
                .ok_or_else(|| PatternError::InvalidLevel(text.to_owned()))?;
            if let Some(name) = level.name() {
                pattern.check_new_name(name)?;
            }
            pattern.levels.push(level);
        }
        Ok(pattern)
    }

    fn check_new_name(&self, name: &str) -> Result<(), PatternError> {
        match name {
            "time" => Err(PatternError::TimeTag),
            TABLE if self.table.is_some() => Err(PatternError::TwoTables),
            // These may repeat, and their values are then joined.
            TABLE | FIELD => Ok(()),
            tag if self.levels.iter().any(|level| level.name() == Some(tag)) => {
                Err(PatternError::DuplicateTag(tag.to_owned()))
            }
            _ => Ok(()),
        }
    }

    /// Whether the pattern has a `+` or `#`, so that different topics can have the same route.
    pub fn has_unnamed_level(&self) -> bool {
        self.levels
            .iter()
            .any(|level| matches!(level, PatternLevel::One(None) | PatternLevel::Rest(None)))
    }

    /// Returns the topic filter that selects the same topics.
    pub fn filter(&self) -> String {
        let levels = self.levels.iter().map(|level| match level {
            PatternLevel::Literal(text) => text.as_str(),
            PatternLevel::One(_) => "+",
            PatternLevel::Rest(_) => "#",
        });
        levels.collect::<Vec<_>>().join("/")
    }

    /// Returns `None` if the topic does not match.
    pub fn route<'a>(&'a self, topic: &'a str) -> Option<Route<'a>> {
        let table = self.table.as_deref().unwrap_or_default();
        let mut route = Route { table: table.into(), ..Route::default() };

        let mut remaining = Some(topic);
        for level in &self.levels {
            let value = match level {
                PatternLevel::Rest(_) => remaining.take().unwrap_or_default(),
                PatternLevel::One(_) | PatternLevel::Literal(_) => take_level(&mut remaining)?,
            };
            if matches!(level, PatternLevel::Literal(text) if text != value) {
                return None;
            }
            if let Some(name) = level.name() {
                route.add_level(name, value);
            }
        }
        remaining.is_none().then_some(route)
    }
}

fn is_empty_or_unprintable(text: &str) -> bool {
    text.is_empty() || text.contains(char::is_control)
}

/// Takes the next level off a topic. `None` has no levels left, while `Some("")` has an empty one.
fn take_level<'a>(remaining: &mut Option<&'a str>) -> Option<&'a str> {
    let levels = remaining.take()?;
    let Some((first, rest)) = levels.split_once('/') else { return Some(levels) };
    *remaining = Some(rest);
    Some(first)
}

/// Where the rows of a topic go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Route<'a> {
    /// This is empty if the pattern names no table.
    pub table: Cow<'a, str>,
    /// The name and the value of each tag.
    pub tags: Vec<(&'a str, &'a str)>,
    /// The name of a bare value, and the prefix of other fields. It is empty if the pattern names
    /// no field.
    pub field: Cow<'a, str>,
}

impl<'a> Route<'a> {
    /// Gives each topic a series of its own.
    pub fn add_topic_tag(&mut self, topic: &'a str) {
        self.tags.push((TOPIC_TAG, topic));
    }

    /// Names the table after the topic's first level that is not empty, unless it has a name.
    pub fn or_first_level(mut self, topic: &'a str) -> Self {
        if self.table.is_empty() {
            let first = topic.split('/').find(|level| !level.is_empty());
            self.table = first.unwrap_or(FALLBACK_TABLE).into();
        }
        self
    }

    fn add_level(&mut self, name: &'a str, value: &'a str) {
        if value.is_empty() {
            return;
        }
        match name {
            TABLE => append_part(&mut self.table, "_", value),
            FIELD => append_part(&mut self.field, ".", value),
            tag => self.tags.push((tag, value)),
        }
    }
}

fn append_part<'a>(name: &mut Cow<'a, str>, separator: &str, part: &'a str) {
    if name.is_empty() {
        *name = part.into();
    } else {
        name.to_mut().extend([separator, part]);
    }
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
            let pattern = TopicPattern::parse(pattern).unwrap();
            let route = pattern.route(topic).map(|route| route.or_first_level(topic));
            let found =
                route.map(|route| format!("{} {:?} {}", route.table, route.tags, route.field));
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
            let error = TopicPattern::parse(pattern).unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
    }
}
