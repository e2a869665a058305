//! Helpers for rules that work series by series.
//!
//! A series is a combination of tags, and has a small ID within its table. Whatever depends only on
//! tags is worked out once for each series, and cached by that ID.

use tidewire_table::{Series, SeriesRefusal, Table};

/// The names and values of a series' tags.
pub(crate) type Tags = Vec<(String, String)>;

/// For each series, the ID that it has after a rule has changed its tags.
pub(crate) type RetagCache = PerSeries<Result<u32, TagError>>;

/// Why the tags of a series fail a rule. The text is the reason in the quarantine.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum TagError {
    #[error("it has no tag `{tag}` to look up")]
    NothingToLookUp { tag: String },
    #[error("{file} has no {tag} `{value}`")]
    NotInLookupFile { file: String, tag: String, value: String },
    #[error("it has both tags `{old}` and `{new}`")]
    RenameConflict { old: String, new: String },
    #[error("the tag {tag} is `{value}`, not {expected}")]
    WrongType { tag: String, value: String, expected: &'static str },
    #[error("the tag {tag} is not declared")]
    Undeclared { tag: String },
}

/// An optional value for each series of one table.
#[derive(Clone, Debug)]
pub(crate) struct PerSeries<T>(Vec<Option<T>>);

impl<T> Default for PerSeries<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> PerSeries<T> {
    #[inline(always)]
    pub fn slot(&mut self, series: u32) -> &mut Option<T> {
        let index = series as usize;
        if self.0.len() <= index {
            self.0.resize_with(index + 1, || None);
        }
        &mut self.0[index]
    }
}

/// Returns the tags that a series has. `all_series` shows a missing one as empty.
pub(crate) fn present_tags(all_series: &Series, series: u32) -> impl Iterator<Item = (&str, &str)> {
    let names = all_series.tags().enumerate();
    let tags = names.map(move |(index, name)| (&**name, all_series.value(series, index)));
    tags.filter(|(_, value)| !value.is_empty())
}

/// Copies the tags of a series, so that the table is not locked while they are used.
pub(crate) fn read_tags(table: &Table, series: u32) -> Tags {
    let all_series = table.series.read();
    present_tags(&all_series, series).map(|(name, value)| (name.into(), value.into())).collect()
}

pub(crate) fn borrow_tags(tags: &Tags) -> impl Iterator<Item = (&str, &str)> + Clone {
    tags.iter().map(|(name, value)| (name.as_str(), value.as_str()))
}

/// Returns the ID of a series, which is created if it is new and the table has room for it.
pub(crate) fn admit(table: &Table, tags: &Tags) -> Result<u32, SeriesRefusal> {
    table.admit(borrow_tags(tags))?;
    Ok(table.number(borrow_tags(tags)))
}

/// Returns the ID that a series of one table has in another, where it is created if necessary.
pub(crate) fn renumber(from: &Table, series: u32, to: &Table) -> u32 {
    to.number(borrow_tags(&read_tags(from, series)))
}
